/** The layout table with zones, and rings whose nodes have or get zones. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import {
  decodeTable,
  encodeTable,
  firstTable,
  partitionsOf,
  withCopies,
  withNode,
  withoutNode,
  withZones,
  type Table,
  type TableNode,
  type Zones,
} from "../../../lib/cluster/ring/table.ts";
import { holds } from "../../support/property.ts";
import { keys, listing, VirtualRing } from "./virtual-ring.ts";
import { everyOf } from "../../support/explained.ts";

type Holders = Table["holders"];

const nodeOf = (n: number): TableNode => ({ id: String(n).padStart(8, "0"), address: `http://node-${n}:8080` });
const nodesOf = (count: number): TableNode[] => Array.from({ length: count }, (_, n) => nodeOf(n));

/** One character for each node. A dash stands for no zone. */
function zonesOf(letters: Iterable<string>): Zones {
  return new Map([...letters].flatMap((letter, n) => (letter === "-" ? [] : [[nodeOf(n).id, letter]])));
}

function moved(before: Holders, after: Holders): string[] {
  return after.flatMap((ids, partition) => ids.filter((id) => !before[partition]!.includes(id)));
}

/** No zone that has a node to spare has two copies fewer than another. */
function isSpread(ids: readonly string[], { nodes }: Table, zones: Zones): boolean {
  const inZoneOf = (id: string): number => ids.filter((other) => (zones.get(other) ?? other) === (zones.get(id) ?? id)).length;
  const most = Math.max(...ids.map(inZoneOf));
  return nodes.every(({ id }) => ids.includes(id) || inZoneOf(id) >= most - 1);
}

function checkTable(table: Table, zones: Zones): void {
  for (const ids of table.holders) {
    assert.equal(new Set(ids).size, Math.min(table.copies, table.nodes.length));
    assert.ok(isSpread(ids, table, zones));
  }
  for (const zone of new Set(zones.values())) {
    const loads = table.nodes.filter(({ id }) => zones.get(id) === zone).map(({ id }) => partitionsOf(table, id).length);
    assert.ok(Math.max(...loads) - Math.min(...loads) <= 1);
  }
  assert.deepEqual(decodeTable(encodeTable(table)), table);
  assert.equal(withZones(table, zones), table);
}

const anyLetters = (minLength: number, maxLength: number) =>
  fc
    .constantFrom("ab", "abc", "aaabbc", "abcde", "ab-")
    .chain((some) => fc.array(fc.constantFrom(...some), { minLength, maxLength, size: "max" }));

test("up to 100 nodes: after any edit the copies are in different zones, a zone's nodes are even, and the table is stable", async (t) => {
  const anyEdit = fc.record({ kind: fc.constantFrom("join", "leave", "copies", "leave without zones"), pick: fc.nat(1_000) });
  const property = fc.property(
    anyLetters(5, 104),
    fc.integer({ min: 1, max: 5 }),
    fc.constantFrom(1, 8, 64, 256),
    fc.array(anyEdit, { maxLength: 4 }),
    (letters, copies, partitions, edits) => {
      const zones = zonesOf(letters);
      let table = firstTable(nodesOf(letters.length - 4), copies, partitions, zones);
      checkTable(table, zones);
      for (const [step, { kind, pick }] of edits.entries()) {
        const { id } = table.nodes[pick % table.nodes.length]!;
        if (kind === "copies") table = withCopies(table, 1 + (pick % 5), zones);
        else if (kind === "join" || table.nodes.length === 1) table = withNode(table, nodeOf(letters.length - 1 - step), zones);
        else table = kind === "leave" ? withoutNode(table, id, zones) : withZones(withoutNode(table, id), zones);
        checkTable(table, zones);
      }
    },
  );
  await holds(t, property, { numRuns: 25 });
});

function choices(ids: readonly string[], count: number): string[][] {
  return count === 0 ? [[]] : ids.flatMap((id, at) => choices(ids.slice(at + 1), count - 1).map((rest) => [id, ...rest]));
}

test("no table that suits the zones is more even, or as even with fewer moves", async (t) => {
  const property = fc.property(anyLetters(2, 6), anyLetters(6, 6), fc.integer({ min: 1, max: 4 }), (letters, former, copies) => {
    const zones = zonesOf(letters);
    const table = firstTable(nodesOf(letters.length), copies, 4, zonesOf(former));
    const ids = table.nodes.map(({ id }) => id);
    const costOf = (holders: Holders): number => {
      const squares = ids.map((id) => holders.filter((some) => some.includes(id)).length ** 2);
      return 100 * squares.reduce((sum, square) => sum + square) + moved(table.holders, holders).length;
    };
    const allowed = choices(ids, Math.min(copies, ids.length)).filter((some) => isSpread(some, table, zones));
    const best = (holders: Holders): number =>
      holders.length === table.partitions ? costOf(holders) : Math.min(...allowed.map((some) => best([...holders, some])));
    // Without a shared zone, the table comes from the heuristic that table.test.ts covers.
    fc.pre(new Set(zones.values()).size < zones.size && allowed.length <= 12);
    assert.equal(costOf(withZones(table, zones).holders), best([]));
  });
  await holds(t, property, { numRuns: 40 });
});

test("in three zones with three copies, a join and a leave move only that node's share, within its zone", (t) => {
  for (const count of [6, 7, 20, 59, 100]) {
    const zones = zonesOf("abc".repeat(34));
    const table = firstTable(nodesOf(count), 3, 256, zones);
    const [joined, left] = [withNode(table, nodeOf(count), zones), withoutNode(table, nodeOf(0).id, zones)];
    t.deepEqual(new Set(moved(table.holders, joined.holders)), new Set([nodeOf(count).id]));
    t.is(moved(table.holders, left.holders).length, partitionsOf(table, nodeOf(0).id).length);
    t.true(...everyOf(moved(table.holders, left.holders), (id) => zones.get(id) === "a"));
  }
});

test("zones that no two nodes share change nothing", (t) => {
  const table = firstTable(nodesOf(5), 3, 64);
  t.deepEqual(firstTable(nodesOf(5), 3, 64, zonesOf("ab-c-")), table);
  t.is(withZones(table, zonesOf("abcde")), table);
});

/** Four nodes without zones. Those that restart afterwards are in the zones a, a, b and b. */
async function ringBeforeZones(): Promise<VirtualRing> {
  const nodes = listing(4).map((node, at) => ({ ...node, zone: { name: "aabb"[at]!, fromMs: 2_000 } }));
  const cluster = new VirtualRing(nodes, { partitions: 16, zonesAfterMs: 60_000 });
  await cluster.start("n1", "n2", "n3", "n4");
  await cluster.settle();
  await cluster.write(keys(40));
  return cluster;
}

async function restart(cluster: VirtualRing, names: readonly string[]): Promise<void> {
  for (const name of names) {
    cluster.machine(name).crash();
    await cluster.start(name);
    await cluster.pass(5_000);
  }
}

test("a ring that gets its zones in a rolling restart changes its table once", async (t) => {
  const cluster = await ringBeforeZones();
  const before = cluster.ring("n1").table!;
  await restart(cluster, ["n1", "n2", "n3"]);
  t.is(cluster.ring("n1").table!.hash, before.hash);
  t.true(cluster.view("n4").waitsForZones);
  await restart(cluster, ["n4"]);
  t.is(cluster.ring("n1").table!.version, before.version + 1);
  await cluster.settle();
});

test("if some nodes get no zone, the copies follow the others' zones after the wait", async (t) => {
  const cluster = await ringBeforeZones();
  const before = cluster.ring("n1").table!;
  await restart(cluster, ["n1", "n2"]);
  await cluster.settle();
  t.is(cluster.ring("n3").table!.version, before.version + 1);
  t.is(cluster.ring("n3").zones.size, 2);
});
