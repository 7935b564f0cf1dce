/**
 * The merge laws of numbers and expiry, over random schedules of Redis commands on three nodes. The model knows only which commands each
 * command had seen.
 */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { Double } from "../../../../lib/api/commands/reply.ts";
import { deadlineKey } from "../../../../lib/core/collections/entries.ts";
import { memberJson } from "../../../../lib/core/collections/member-json.ts";
import { show, stored } from "../../../../lib/core/policy/policy.ts";
import { increment, textOf, type Stored } from "../../../../lib/core/policy/stored.ts";
import type { Sibling } from "../../../../lib/core/data/entry.ts";
import { CommandNodes, type Storing } from "../../collections/command-nodes.ts";
import { holds } from "../../../support/property.ts";
import { createSibling } from "../../../support/states.ts";

const NODES = 3;
const RUNS = 120;

interface Action {
  readonly kind: string;
  readonly amount: number;
}

type Step = { readonly at: number; readonly action: Action } | { readonly at: number; readonly from: number };

interface Done extends Action {
  readonly seen: ReadonlySet<Done>;
  readonly atMs: number;
}

function anySchedule(kinds: readonly string[], amount: fc.Arbitrary<number>): fc.Arbitrary<Step[]> {
  const at = fc.nat({ max: NODES - 1 });
  const action = fc.record({ kind: fc.constantFrom(...kinds), amount });
  return fc.array(fc.oneof(fc.record({ at, action }), fc.record({ at, from: at })), { maxLength: 24, size: "max" });
}

/** Returns the actions in the order of time. `perform` returns false for a command that had no effect. */
async function play(nodes: CommandNodes, steps: readonly Step[], perform: (at: number, action: Action) => Promise<boolean>) {
  const known = nodes.nodes.map(() => new Set<Done>());
  const history: Done[] = [];
  for (const step of steps) {
    if ("from" in step) {
      await nodes.send(step.from, step.at);
      for (const done of known[step.from]!) known[step.at]!.add(done);
    } else if (await perform(step.at, step.action)) {
      history.push({ ...step.action, seen: new Set(known[step.at]), atMs: nodes.clock.now().wallMs });
      known[step.at]!.add(history.at(-1)!);
    }
  }
  return history;
}

/** Quarters add up exactly in floating point, so the model needs no decimals. */
const NUMBERS: readonly { name: string; set: string; add: string; get: string; unit: number; storing?: Storing }[] = [
  { name: "SET and INCRBY", set: "SET k", add: "INCRBY k", get: "GET k", unit: 1 },
  { name: "SET and INCRBYFLOAT", set: "SET k", add: "INCRBYFLOAT k", get: "GET k", unit: 0.25 },
  { name: "HSET and HINCRBYFLOAT", set: "HSET k n", add: "HINCRBYFLOAT k n", get: "HGET k n", unit: 0.25 },
  { name: "HSET and HINCRBYFLOAT, stored whole", set: "HSET k n", add: "HINCRBYFLOAT k n", get: "HGET k n", unit: 0.25, storing: "whole" },
  { name: "ZADD and ZINCRBY", set: "ZADD k", add: "ZINCRBY k", get: "ZSCORE k n", unit: 0.25 },
];

for (const { name, set, add, get, unit, storing } of NUMBERS)
  test(`${name}: the number is the latest value that was set plus the increments which that write had not seen`, async (t) => {
    const schedules = anySchedule(["set", "add", "add", "touch"], fc.integer({ min: -99, max: 99 }));
    const property = fc.asyncProperty(schedules, async (steps) => {
      const nodes = await CommandNodes.create(NODES, storing);
      const read = async (at: number): Promise<number> => {
        const reply = (await nodes.run(at, get)) as Double | Buffer | string | null;
        return Number(reply instanceof Double ? reply.text : reply?.toString());
      };
      const member = set.startsWith("ZADD") ? " n" : "";
      const history = await play(nodes, steps, async (at, { kind, amount }) => {
        await nodes.run(at, kind === "touch" ? `EXPIRE k ${1000 + amount}` : `${kind === "set" ? set : add} ${amount * unit}${member}`);
        return kind !== "touch";
      });
      await nodes.converge();
      const last = history.findLast(({ kind }) => kind === "set");
      const unseen = history.filter((done) => done.kind === "add" && last?.seen.has(done) !== true);
      const expected = history.length === 0 ? NaN : unit * unseen.reduce((sum, { amount }) => sum + amount, last?.amount ?? 0);
      for (let at = 0; at < NODES; at++) assert.equal(await read(at), expected);
    });
    await holds(t, property, { numRuns: RUNS });
  });

const changeHash = (n: number): string => (n % 2 === 0 ? `HSET k f${n} v` : `HINCRBY k n ${n}`);

/** For each type, a command that changes the value and leaves the TTL alone. */
const TYPES: readonly (readonly [type: string, storing: Storing, change: (n: number) => string])[] = [
  ["string", "whole", (n) => `APPEND k x${n}`],
  ["counter", "whole", (n) => `INCRBY k ${n}`],
  ["whole hash", "whole", changeHash],
  ["whole set", "whole", (n) => `SADD k m${n}`],
  ["hash", "members", changeHash],
  ["set", "members", (n) => `SADD k m${n}`],
  ["sorted set", "members", (n) => (n % 2 === 0 ? `ZADD k ${n} m${n}` : `ZINCRBY k ${n} n`)],
  ["list", "members", (n) => `RPUSH k e${n}`],
];

for (const [type, storing, change] of TYPES) {
  test(`${type}: only EXPIRE and PERSIST decide whether the key has a TTL`, async (t) => {
    const schedules = anySchedule(["change", "change", "expire", "persist"], fc.integer({ min: 1, max: 9 }));
    const property = fc.asyncProperty(schedules, async (steps) => {
      const nodes = await CommandNodes.create(NODES, storing);
      let changes = 0;
      // A deadline spares a string or a collection that another node has created (test/core/collections/schedule-laws.ts).
      if (storing === "members" || type === "string") await nodes.run(0, change(++changes)).then(() => nodes.converge());
      const history = await play(nodes, steps, async (at, { kind, amount }) => {
        const reply = await nodes.run(at, kind === "change" ? change(++changes) : kind === "expire" ? `EXPIRE k ${amount}00` : "PERSIST k");
        return kind !== "change" && reply === 1;
      });
      await nodes.converge();
      const standing = history.filter((done) => history.every(({ seen }) => !seen.has(done)));
      const shownMs = nodes.value(0)?.expiresAtMs ?? 0;
      assert.equal(new Set(nodes.texts()).size, 1);
      if (standing.every(({ kind }) => kind === "persist")) return assert.equal(shownMs, 0);
      if (standing.some(({ kind }) => kind === "persist")) return;
      const deadlineOf = ({ atMs, amount }: Done): number => atMs + amount * 100_000;
      assert.ok(history.map(deadlineOf).includes(shownMs), `${shownMs} is no deadline that was set`);
      if (history.every(({ kind }) => kind === "expire")) assert.ok(standing.every((done) => deadlineOf(done) <= shownMs));
      await nodes.wait(1_000_000);
      assert.deepEqual(nodes.texts(), [undefined, undefined, undefined]);
    });
    await holds(t, property, { numRuns: RUNS / 2 });
  });

  test(`${type}: an extension made before the deadline wins, though the key has expired on other nodes`, async (t) => {
    // Concurrent changes of a string do not merge.
    const during = anySchedule([type === "string" ? "expire" : "change", "expire"], fc.constant(5));
    const before = anySchedule(["change", "expire"], fc.constant(5));
    const property = fc.asyncProperty(before, during, fc.boolean(), async (first, second, changesAfter) => {
      const nodes = await CommandNodes.create(NODES, storing);
      let changes = 0;
      const perform = async (at: number, { kind }: Action): Promise<boolean> =>
        (await nodes.run(at, kind === "change" ? change(++changes) : "EXPIRE k 5")) !== 0;
      await nodes.run(0, change(++changes));
      await play(nodes, first, perform);
      await nodes.converge();
      await nodes.run(0, "EXPIRE k 5");
      await nodes.converge();
      await nodes.run(2, "EXPIRE k 100");
      const deadlineMs = nodes.value(2)!.expiresAtMs;
      if (changesAfter) await nodes.run(2, change(++changes));
      const extended = nodes.texts()[2];
      await play(
        nodes,
        second.filter((step) => step.at !== 2 && !("from" in step && step.from === 2)),
        perform,
      );
      await nodes.wait(8_000);
      assert.deepEqual(nodes.texts(), [undefined, undefined, extended]);
      await nodes.converge();
      assert.equal(new Set(nodes.texts()).size, 1);
      // The removal waits for the peers, so all changes are kept.
      const inTurn = await runStoring(
        storing,
        Array.from({ length: changes }, (_, n) => change(n + 1)),
        [[]],
      );
      const partsAt = (some: CommandNodes) =>
        storing === "whole"
          ? some
              .texts()[0]!
              .split(/[,{}[\]]/)
              .sort()
          : membersAt(some);
      if (type === "string") assert.equal(nodes.texts()[0], extended);
      else assert.deepEqual(partsAt(nodes), partsAt(inTurn));
      for (let at = 0; at < NODES; at++) assert.equal(nodes.value(at)!.expiresAtMs, deadlineMs);
    });
    await holds(t, property, { numRuns: RUNS / 4 });
  });

  if (storing === "whole") continue;

  test(`${type}: a deadline does not remove what was written after it`, async (t) => {
    const anyBefore = anySchedule(["change", "expire"], fc.constant(5));
    const property = fc.asyncProperty(anyBefore, anySchedule(["change"], fc.constant(0)), async (before, after) => {
      const nodes = await CommandNodes.create(NODES);
      const late: string[] = [];
      let changes = 0;
      await play(
        nodes,
        before,
        async (at, { kind }) => (await nodes.run(at, kind === "change" ? change(2 * ++changes) : "EXPIRE k 5")) !== 0,
      );
      await nodes.run(0, change(2 * ++changes));
      for (let at = 1; at < NODES; at++) await nodes.send(at, 0);
      await nodes.run(0, "EXPIRE k 5");
      await nodes.wait(8_000);
      await play(nodes, after, async (at) => (await nodes.run(at, late[late.push(change(2 * ++changes)) - 1]!)) !== 0);
      await nodes.converge();
      const expected = membersAt(await runPartitioned(late, []));
      for (const waitMs of [0, 4_000_000]) {
        await nodes.wait(waitMs);
        await nodes.converge();
        assert.equal(new Set(nodes.texts()).size, 1);
        // A node that has never seen a deadline adds to the members that it has, but they expire all the same.
        assert.deepEqual(membersAt(nodes), expected);
        assert.equal(nodes.value(0)?.expiresAtMs ?? 0, 0);
      }
      assert.equal(nodes.memberKeys(0).filter((key) => key !== deadlineKey("k")).length, late.length);
    });
    await holds(t, property, { numRuns: RUNS / 4 });
  });
}

/** The first node's members, without the positions of a list. */
function membersAt(nodes: CommandNodes): string[] {
  const { collection } = nodes.value(0) ?? {};
  return Array.from(collection?.members() ?? [], (member) => memberJson(collection!.type, member)).sort();
}

/** Runs `shared` on the first node and replicates it, then each node's own commands without contact, and converges. */
function runPartitioned(shared: readonly string[], ...sides: (readonly string[])[]): Promise<CommandNodes> {
  return runStoring("members", shared, sides);
}

async function runStoring(storing: Storing, shared: readonly string[], sides: readonly (readonly string[])[]): Promise<CommandNodes> {
  const nodes = await CommandNodes.create(sides.length, storing);
  for (const line of shared) await nodes.run(0, line);
  await nodes.converge();
  for (const [at, lines] of sides.entries()) for (const line of lines) await nodes.run(at, line);
  await nodes.converge();
  return nodes;
}

test("an increment made before the old deadline lives as long as the extended counter", async (t) => {
  const nodes = await runPartitioned(["INCRBY k 100", "EXPIRE k 5"], ["INCR k"], ["EXPIRE k 100", "INCRBY k 10"]);
  await nodes.wait(8_000);
  await nodes.converge();
  t.deepEqual(nodes.texts(), ["111", "111"]);
});

test("a counter that expired and started again adds to the one that was extended elsewhere", async (t) => {
  const nodes = await runPartitioned(["INCRBY k 100", "EXPIRE k 5"], [], []);
  await nodes.run(1, "EXPIRE k 100");
  await nodes.wait(8_000);
  t.is(await nodes.run(0, "INCR k"), 1);
  await nodes.converge();
  t.deepEqual(nodes.texts(), ["101", "101"]);
  t.is(await nodes.run(0, "TTL k"), 92);
});

test("a SET that clears the TTL beats an increment that only kept it", async (t) => {
  for (const start of [["SET k 5 EX 60"], ["INCRBY k 5", "EXPIRE k 60"]]) {
    const nodes = await runPartitioned(start, ["SET k 7", "SET k 8"], ["INCR k"]);
    await nodes.wait(100_000);
    t.deepEqual(nodes.texts(), ["9", "9"]);
  }
});

test("concurrent SETs keep their own TTLs, whatever TTLs the key had before", async (t) => {
  const nodes = await runPartitioned(["SET k 1 EX 60", "SET k 2"], ["SET k 3"], ["SET k 4 EX 60"]);
  t.deepEqual(nodes.texts(), ["4", "4"]);
  await nodes.wait(100_000);
  t.deepEqual(nodes.texts(), ["3", "3"]);
});

test("a PERSIST survives a merge with a write that had never seen the TTL", async (t) => {
  for (const [, storing, change] of TYPES) {
    const nodes = await CommandNodes.create(3, storing);
    await nodes.run(0, change(1));
    await nodes.send(0, 2);
    await nodes.run(2, change(2));
    await nodes.run(0, "EXPIRE k 100");
    await nodes.send(0, 1);
    await nodes.run(1, "PERSIST k");
    await nodes.run(0, change(3));
    await nodes.send(1, 2);
    await nodes.send(2, 0);
    await nodes.converge();
    t.is(await nodes.run(0, "TTL k"), -1, change(0));
  }
});

test("an extension keeps all shares of a counter, also after a late EXPIRE of a replaced share", async (t) => {
  const nodes = await CommandNodes.create(3);
  await nodes.run(0, "INCRBY k 1");
  await nodes.run(2, "INCRBY k 2");
  await nodes.send(2, 1);
  await nodes.run(2, "INCRBY k 3");
  await nodes.send(2, 0);
  await nodes.run(1, "EXPIRE k 5");
  await nodes.converge();
  await nodes.run(0, "EXPIRE k 5");
  await nodes.converge();
  await nodes.run(2, "EXPIRE k 100");
  await nodes.wait(8_000);
  await nodes.converge();
  t.deepEqual(nodes.texts(), ["6", "6", "6"]);
});

test("a deletion beats a concurrent extension, for every type", async (t) => {
  for (const [type, storing, change] of TYPES) {
    const nodes = await runStoring(storing, [change(1), "EXPIRE k 5"], [[change(2), "DEL k"], ["EXPIRE k 100"]]);
    t.deepEqual(nodes.texts(), [undefined, undefined], type);
  }
});

test("GETDEL and GETSET leave only a concurrent increment", async (t) => {
  t.deepEqual((await runPartitioned(["INCRBY k 100"], ["GETDEL k"], ["INCR k"])).texts(), ["1", "1"]);
  const twice = await runPartitioned(["INCRBY k 100"], ["INCRBY k 10", "DEL k", "INCR k"], ["INCRBY k 20", "DEL k", "INCR k"]);
  t.deepEqual(twice.texts(), ["2", "2"]);
  t.deepEqual((await runPartitioned(["INCRBY k 100"], ["GETSET k 0"], ["INCR k"])).texts(), ["1", "1"]);
});

test("a number that is set while another node deletes it keeps its value", async (t) => {
  t.deepEqual((await runPartitioned(["INCRBY k 100"], ["DEL k", "INCR k"], ["SET k 5"])).texts(), ["6", "6"]);
  for (const storing of ["members", "whole"] as const)
    t.deepEqual((await runStoring(storing, ["HINCRBY k n 100"], [["HDEL k n"], ["HSET k n 5"]])).texts(), ['{"n":5}', '{"n":5}']);
});

test("setting a field to the value that it has wins over an earlier concurrent write", async (t) => {
  for (const storing of ["members", "whole"] as const)
    t.deepEqual((await runStoring(storing, ["HSET k n 1"], [["HSET k n 2"], ["HSET k n 1"]])).texts(), ['{"n":1}', '{"n":1}']);
});

test("counters stored by earlier versions merge with a SET and with each other", (t) => {
  const [a, b, c] = ["aa", "bb", "cc"].map((pair) => pair.repeat(8)) as [string, string, string];
  let count = 0;
  const next = () => ({ dot: { incarnation: "dddddddd", counter: ++count }, stamp: { ms: 1_000 * count, tick: 0 } });
  const sibling = (content: Stored): Sibling => createSibling(next().dot, content);
  const old = (shares: string) => sibling({ contentType: "application/vnd.concord.counter", value: Buffer.from(`{"shares":{${shares}}}`) });
  const set = (held: Sibling, text: string) =>
    sibling(stored("counter", { contentType: "", value: Buffer.from(text), held: [held], read: undefined, ...next() }));
  const shown = (...siblings: Sibling[]): string => textOf(show("latest", siblings, 0)!);
  const start = old(`"${a}":[2,100],"${a}:1":[1,10]`);
  const counted = old(`"${a}":[3,101],"${a}:1":[1,10],"${b}":[1,2]`);
  t.is(shown(start), "110");
  t.is(shown(counted, sibling(increment([start], next().dot, 5))), "118");
  t.is(shown(set(start, "5"), set(start, "7"), counted), "10");
  t.is(shown(old(`"${a}":[2,1],"${a}:1":[1,5]`), old(`"${c}":[2,1],"${c}:1":[1,7]`)), "9", "only one of two starting numbers counts");
});
