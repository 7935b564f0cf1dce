import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import {
  compareTables,
  decodeTable,
  encodeTable,
  firstTable,
  partitionsOf,
  withCopies,
  withNode,
  withoutNode,
  withReplacedNode,
  type Table,
  type TableNode,
} from "../../../lib/cluster/ring/table.ts";
import { ConcordError } from "../../../lib/core/errors.ts";
import { createRandom } from "../../support/deterministic.ts";
import { holds } from "../../support/property.ts";
import { compared } from "../../support/explained.ts";

const nodeOf = (n: number): TableNode => ({ id: String(n).padStart(8, "0"), address: `http://node-${n}:8080` });
const nodesOf = (count: number): TableNode[] => Array.from({ length: count }, (_, n) => nodeOf(n));
const loadsOf = (table: Table): number[] => table.nodes.map(({ id }) => partitionsOf(table, id).length);

/** The node of each assignment that must be filled by copying. */
function newAssignments(before: Table, after: Table): string[] {
  return after.holders.flatMap((ids, partition) => ids.filter((id) => !before.holders[partition]!.includes(id)));
}

const RUNS = { numRuns: 25 };

const anyEdit = fc.record({ kind: fc.constantFrom("join", "join", "leave", "replace", "copies"), pick: fc.nat(1000) });

/** Tables after any history of edits. */
const anyTable = fc
  .tuple(
    fc.integer({ min: 1, max: 26 }),
    fc.integer({ min: 1, max: 5 }),
    fc.constantFrom(1, 8, 16, 64),
    fc.array(anyEdit, { maxLength: 6 }),
  )
  .map(([nodes, copies, partitions, edits]) =>
    edits.reduce(
      (table, { kind, pick }, step) => {
        const [picked, added] = [table.nodes[pick % table.nodes.length]!.id, nodeOf(100 + step)];
        if (kind === "join") return withNode(table, added);
        if (kind === "replace") return withReplacedNode(table, picked, added);
        if (kind === "copies") return withCopies(table, 1 + (pick % 5));
        return table.nodes.length > 1 ? withoutNode(table, picked) : table;
      },
      firstTable(nodesOf(nodes), copies, partitions),
    ),
  );

test("each partition has its copies on different nodes, and the nodes differ by at most one assignment", async (t) => {
  await holds(
    t,
    fc.property(anyTable, (table) => {
      for (const ids of table.holders) assert.equal(new Set(ids).size, Math.min(table.copies, table.nodes.length));
      const loads = loadsOf(table);
      assert.ok(Math.max(...loads) - Math.min(...loads) <= 1);
      assert.deepEqual(decodeTable(encodeTable(table)), table);
    }),
    RUNS,
  );
});

test("from 3 to 26 nodes, the fullest is at most 10 % above the mean, and a leave moves only the leaver's assignments", (t) => {
  let grown = firstTable(nodesOf(2), 3, 64);
  for (let nodes = 3; nodes <= 26; nodes++) {
    grown = withNode(grown, nodeOf(nodes - 1));
    for (const table of [grown, firstTable(nodesOf(nodes), 3, 64)]) {
      t.true(Math.max(...loadsOf(table)) <= (1.1 * 3 * 64) / nodes, `${nodes} nodes`);
      for (const { id } of nodes > 3 ? [table.nodes[0]!, table.nodes.at(-1)!] : [])
        t.is(newAssignments(table, withoutNode(table, id)).length, partitionsOf(table, id).length, `${id} leaves ${nodes} nodes`);
    }
  }
});

test("a join moves assignments only to the newcomer, and no more than its share", async (t) => {
  await holds(
    t,
    fc.property(anyTable, (table) => {
      const after = withNode(table, nodeOf(999));
      const moved = newAssignments(table, after);
      assert.ok(moved.every((id) => id === nodeOf(999).id));
      assert.equal(moved.length, Math.floor(after.holders.flat().length / after.nodes.length));
    }),
    RUNS,
  );
});

// Fixed histories, because this follows from a heuristic (assignments.ts) and is not proven for every table.
test("with three copies of 64 partitions, a leave after other joins and leaves moves only the leaver's assignments", (t) => {
  const random = createRandom(1);
  for (let nodes = 4; nodes <= 20; nodes += 2) {
    let table = firstTable(nodesOf(nodes), 3, 64);
    for (let step = 0; step < 8; step++) {
      const { id } = table.nodes[random.uint32() % table.nodes.length]!;
      const joins = random.uint32() % 2 === 0 || table.nodes.length === 3;
      const after = joins ? withNode(table, nodeOf(100 + step)) : withoutNode(table, id);
      if (!joins) t.is(newAssignments(table, after).length, partitionsOf(table, id).length);
      table = after;
    }
  }
});

test("a replacement inherits exactly the assignments of the old node", async (t) => {
  await holds(
    t,
    fc.property(anyTable, (table) => {
      const old = table.nodes[0]!.id;
      const after = withReplacedNode(table, old, nodeOf(999));
      assert.deepEqual(partitionsOf(after, nodeOf(999).id), partitionsOf(table, old));
      assert.equal(newAssignments(table, after).length, partitionsOf(table, old).length);
      assert.ok(after.removed.includes(old));
    }),
    RUNS,
  );
});

test("one more copy moves one assignment per partition, and one fewer moves none", (t) => {
  for (let nodes = 4; nodes <= 26; nodes++) {
    const table = firstTable(nodesOf(nodes), 3, 64);
    t.is(newAssignments(table, withCopies(table, 4)).length, 64);
    t.is(newAssignments(table, withCopies(table, 2)).length, 0);
  }
});

test("the higher version wins, and competing edits are ordered alike everywhere", (t) => {
  const table = firstTable(nodesOf(3), 3, 64);
  const [one, other] = [withNode(table, nodeOf(3)), withNode(table, nodeOf(4))];
  t.true(...compared(compareTables(one, table), ">", 0));
  t.is(compareTables(one, other) * compareTables(other, one), -1);
  t.is(compareTables(table, firstTable(nodesOf(3).reverse(), 3, 64)), 0);
  t.is(withNode(one, nodeOf(3)), one);
});

test("changed bytes decode to a usable table or are rejected as malformed", async (t) => {
  const encoded = encodeTable(withoutNode(firstTable(nodesOf(5), 3, 8), nodeOf(1).id));
  await holds(
    t,
    fc.property(fc.nat(encoded.length - 1), fc.nat(255), (at, byte) => {
      try {
        withNode(decodeTable(encoded.with(at, byte)), nodeOf(999));
      } catch (error) {
        assert.ok(error instanceof ConcordError && error.code === "malformed", String(error));
      }
    }),
    RUNS,
  );
});
