/** Redis commands on collections that cross each other on two nodes. */
import assert from "node:assert/strict";
import { mock } from "node:test";
import test from "ava";
import * as fc from "fast-check";
import { copyOf } from "../../../lib/core/collections/changes.ts";
import { atOnce } from "../../../lib/core/steps.ts";
import { withNamesRead } from "../../../lib/core/collections/difference.ts";
import { idBetween, isListId, suffixOf, wholeListId } from "../../../lib/core/collections/ids.ts";
import { membersInJson } from "../../../lib/core/collections/member-json.ts";
import { emptySource, sourceOf } from "../../../lib/core/collections/source.ts";
import { CollectionView } from "../../../lib/core/collections/view.ts";
import { CommandNodes } from "./command-nodes.ts";
import { createRandom } from "../../support/deterministic.ts";
import { holds } from "../../support/property.ts";
import { compared, satisfying, someOf } from "../../support/explained.ts";

/** A number lets that many milliseconds pass. */
type Lines = readonly (string | number)[];

const SESSION = "HSET k user ann role admin";

const CASES: Record<string, readonly [before: Lines, atA: Lines, atB: Lines, json: unknown, ttl?: number]> = {
  "a logout is not undone": [[SESSION], ["DEL k"], ["HSET k seen now"], { seen: "now" }],
  "FLUSHDB spares a new field": [[SESSION], ["FLUSHDB"], ["HSET k seen now"], { seen: "now" }],
  "FLUSHDB spares an element that was added again": [["SADD k x y"], ["FLUSHDB"], ["SADD k x"], ["x"]],
  "FLUSHDB spares a new score": [["ZADD k 1 x 2 y"], ["FLUSHDB"], ["ZADD k 3 y"], { y: 3 }],
  "FLUSHALL spares a push": [["RPUSH k x y"], ["FLUSHALL"], ["LPUSH k z"], ["z"]],
  "SADD of a present member wins over SREM": [["SADD k x"], ["SREM k x"], ["SADD k x"], ["x"]],
  "HSET wins over SADD on a new key": [[], ["HSET k f v"], ["SADD k x"], { f: "v" }],
  "HSET does not remove a TTL": [["HSET k f v"], ["EXPIRE k 60"], ["HSET k f w"], { f: "w" }, 60],
  "an expiry spares what a node added later without knowing of it": [
    [SESSION],
    ["EXPIRE k 5"],
    [8_000, "HSET k seen now"],
    { seen: "now" },
  ],
  "an expiry spares the key's next life": [["RPUSH k old", "EXPIRE k 5"], ["RPUSH k older"], [8_000, "RPUSH k new"], ["new"]],
  "equal renames give one list": [[], ["RPUSH from a b a", "RENAME from k"], ["RPUSH from a b a", "RENAME from k"], ["a", "b", "a"]],
  "equal sorts give one list": [[], ["SADD s 2 1", "SORT s STORE k"], ["SADD s 1 2", "SORT s STORE k"], [1, 2]],
  "pushes go to the ends of a list that was written whole": [
    ["RPUSH from b c", "RENAME from k"],
    ["RPUSH k d"],
    ["LPUSH k a"],
    ["a", "b", "c", "d"],
  ],
  "a deadline spares a set that was created after a deletion": [["SADD k old"], ["DEL k", "SADD k new"], ["EXPIRE k 5", 8_000], ["new"]],
  "a new set does not show the TTL of the deleted one": [["SADD k old"], ["DEL k", "SADD k new"], ["EXPIRE k 5"], ["new"]],
  "a deadline takes its author's later member, and spares the new set": [
    ["SADD k old"],
    ["DEL k", "SADD k new"],
    ["SADD k late", "EXPIRE k 5", 8_000],
    ["new"],
  ],
  "a new set keeps its own later deadline": [
    ["SADD k old"],
    ["DEL k", "SADD k new", "EXPIRE k 100"],
    ["EXPIRE k 5", "PERSIST k", "EXPIRE k 5"],
    ["new"],
    100,
  ],
  "a deadline spares a counter that was started after a deletion": [["INCRBY k 7"], ["DEL k", "INCR k"], ["EXPIRE k 5", 8_000], 1],
  "the TTL of a hidden list spares the hash": [[], ["HSET k f v"], ["RPUSH k a", "EXPIRE k 5", 8_000], { f: "v" }],
  "an expiry covers what was added before its time": [[SESSION], ["EXPIRE k 5"], ["HSET k seen now", 8_000], undefined, -2],
};

async function cross(before: Lines, atA: Lines, atB: Lines): Promise<CommandNodes> {
  const nodes = await CommandNodes.create(2);
  const run = async (at: number, lines: Lines): Promise<void> => {
    for (const line of lines) await (typeof line === "number" ? nodes.wait(line) : nodes.run(at, line));
  };
  await run(0, before);
  await nodes.converge();
  await run(0, atA);
  await run(1, atB);
  await nodes.converge();
  return nodes;
}

for (const [title, [before, atA, atB, json, ttl = -1]] of Object.entries(CASES))
  test(title, async (t) => {
    const nodes = await cross(before, atA, atB);
    t.deepEqual(nodes.texts(), [JSON.stringify(json), JSON.stringify(json)]);
    t.deepEqual([await nodes.run(0, "TTL k"), await nodes.run(1, "TTL k")], [ttl, ttl]);
  });

test("a new TTL does not bring back the members that expired beside a later one", async (t) => {
  const nodes = await cross(["ZADD k 1 old"], ["EXPIRE k 5"], [8_000, "ZADD k 2 new"]);
  t.deepEqual([await nodes.run(0, "ZCARD k"), await nodes.run(0, "ZCOUNT k 0 9"), await nodes.run(0, "EXPIRE k 60")], [1, 1, 1]);
  await nodes.converge();
  t.deepEqual([...nodes.texts(), await nodes.run(1, "TTL k")], ['{"new":2}', '{"new":2}', 60]);
});

test("a small hash or set keeps the order of writing, on every node, in a script and in a copy", async (t) => {
  const nodes = await cross(["HSET k z 1 a 2"], ["HSET k m 3"], []);
  const read = async (at: number, line: string): Promise<string> => String(await nodes.run(at, line));
  await nodes.run(0, "COPY k copy");
  await nodes.run(0, "SADD s z a m");
  const script = "redis.call('HSET','k','b',4);return(redis.call('HKEYS','k'))";
  t.deepEqual([await read(1, "HKEYS k"), await read(0, "HKEYS copy"), await read(0, "SSCAN s 0")], ["z,a,m", "z,a,m", "0,z,a,m"]);
  t.deepEqual([await read(1, "HVALS k"), await read(1, `EVAL ${script} 1 k`)], ["1,2,3", "z,a,m,b"]);
});

test("concurrent increments past the limit show their sum, and a write of a number makes them count again", async (t) => {
  const half = 9_007_199_254_740_000;
  for (const [add, set, json] of [
    ["INCRBY k", "SET k", "18014398509480000"],
    ["HINCRBY k n", "HSET k n", '{"n":18014398509480000}'],
  ]) {
    const nodes = await cross([], [`${add} ${half}`], [`${add} ${half}`]);
    t.deepEqual(nodes.texts(), [json, json]);
    await t.throwsAsync(nodes.run(0, `${add} 1`), { message: /would overflow/ });
    await nodes.run(0, `${set} 1`);
    t.is(await nodes.run(0, `${add} 1`), 2);
  }
  const scores = await cross([], [`ZINCRBY k ${half} n`], [`ZINCRBY k ${half} n`]);
  t.is(scores.texts()[0], '{"n":18014398509480000}');
});

test("a gap in a list takes 1,500 insertions in any order", (t) => {
  const random = createRandom(1);
  const orders = [() => true, () => false, (at: number) => at % 2 === 0, () => random.uint32() % 2 === 0];
  for (const goesLeft of orders) {
    let [left, right] = [wholeListId(0, Buffer.from("a")), wholeListId(1, Buffer.from("b"))];
    for (let at = 0; at < 1_500; at++) {
      const id = idBetween(left, right, suffixOf(random.uint32()));
      t.true(...compared(left, "<", id));
      t.true(...compared(id, "<", right));
      t.true(...satisfying(id, isListId));
      [left, right] = goesLeft(at) ? [left, id] : [id, right];
    }
  }
});

test("a collection that is too large to rename is refused with advice for its type", (t) => {
  const huge = new CollectionView({ ...emptySource("set"), count: 500_000 });
  t.throws(() => atOnce(copyOf(huge, 0)), {
    code: "too-large",
    message: /read it in pages with SSCAN, and write each page to the new key/,
  });
});

for (const [shown, expire] of [
  ["SET k v", "PEXPIRE k 500"],
  ["INCR k", "PEXPIRE k 500"],
  ["HSET k f v", "PEXPIRE k 500"],
  ["HSET k f v", "HPEXPIRE k 500 FIELDS 1 f"],
] as const)
  test(`a list behind ${shown} is a conflict, and does not appear after ${expire}`, async (t) => {
    const nodes = await cross([], [shown], ["RPUSH k a b"]);
    const conflicts = () =>
      nodes.nodes.flatMap(({ kv }) => kv.conflicts({ limit: 9 }).entries.map(({ key, value }) => [key, value.siblings]));
    t.deepEqual(conflicts().join(" "), "k,2 k,2");
    t.is(nodes.nodes[0]!.kv.siblings("k")[1]?.collection?.type, "list");
    await nodes.run(0, expire);
    await nodes.converge();
    await nodes.wait(1_000);
    t.deepEqual([...nodes.texts(), ...conflicts()], [undefined, undefined]);
  });

test("a write with the token of a conflict of types resolves it, and the chosen value keeps its type", async (t) => {
  for (const shown of ["SET k v", "HSET k f v"])
    for (const chosen of [0, 1]) {
      const nodes = await cross([], [shown], ["RPUSH k a b"]);
      const { kv } = nodes.nodes[0]!;
      const { value, contentType, collection, token } = kv.siblings("k")[chosen]!;
      await kv.write([{ key: "k", value, contentType, token }]);
      await nodes.converge();
      t.deepEqual([nodes.value(1)?.siblings, nodes.value(1)?.collection?.type], [1, collection?.type]);
      t.is(nodes.texts()[1], Buffer.from(value).toString());
    }
});

const LONG = "x".repeat(100);

/** The client reads the key after `before`, and writes the JSON with that token at each `PUT`. */
const PUTS: Record<string, readonly [before: string[], json: unknown, after: string[], result: unknown]> = {
  "a repeated PUT adds its element once": [["RPUSH k a b c"], ["x", "a", "b", "c"], ["PUT", "PUT"], ["x", "a", "b", "c"]],
  "a repeated PUT moves and inserts once": [["RPUSH k a b c"], ["c", "y", "a", "y"], ["PUT", "PUT"], ["c", "y", "a", "y"]],
  "a repeated PUT replaces a long element once": [[`RPUSH k ${LONG} b`], ["b", "c"], ["PUT", "PUT"], ["b", "c"]],
  "a repeated PUT does not bring back its popped element": [["RPUSH k a"], ["x", "a"], ["PUT", "LPOP k", "PUT"], ["a"]],
  "a PUT does not bring back a popped element": [["RPUSH k a b c"], ["a", "b", "c", "d"], ["LPOP k", "PUT"], ["b", "c", "d"]],
  "a PUT does not move a popped element": [["RPUSH k a b"], ["b", "a"], ["LPOP k", "PUT"], ["b"]],
  "a PUT does not bring back an emptied list": [["RPUSH k a"], ["a", "b"], ["LPOP k", "PUT"], ["b"]],
  "a PUT leaves an element that was changed since": [["RPUSH k a b"], ["a", "b", "c"], ["LSET k 0 z", "PUT"], ["z", "b", "c"]],
  "a PUT adds an element that was popped before the read": [["RPUSH k a b", "LPOP k"], ["a", "b"], ["PUT"], ["a", "b"]],
  "a PUT adds a member that was removed before the read": [["SADD k a b", "SREM k a"], ["b", "a"], ["PUT"], ["b", "a"]],
  "a PUT does not bring back a deleted hash": [["HSET k a 1"], { a: 1, b: 2 }, ["DEL k", "PUT"], { b: 2 }],
};

async function putAfter(before: readonly string[], json: unknown, after: readonly string[]): Promise<CommandNodes> {
  const nodes = await CommandNodes.create(1);
  for (const line of before) await nodes.run(0, line);
  const put = { key: "k", value: Buffer.from(JSON.stringify(json)), token: nodes.value(0)!.token };
  for (const line of after) await (line === "PUT" ? nodes.nodes[0]!.kv.write([put]) : nodes.run(0, line));
  return nodes;
}

for (const [title, [before, json, after, result]] of Object.entries(PUTS))
  test(title, async (t) => {
    const nodes = await putAfter(before, json, after);
    t.is(nodes.texts()[0], JSON.stringify(result));
    t.not(nodes.value(0)!.collection, undefined);
  });

test("a PUT is refused if it might bring back an element that the node no longer remembers", async (t) => {
  const put = putAfter([`RPUSH k ${LONG} b`], [LONG, "b", "c"], ["LPOP k", "PUT"]);
  await t.throwsAsync(put, { code: "condition-failed", message: /read it again/ });
});

test("any PUT of a list with a fresh token gives that list, also when it is repeated", async (t) => {
  const anyList = fc.array(fc.constantFrom("a", "b", "c"), { minLength: 1, maxLength: 8 });
  const property = fc.asyncProperty(anyList, fc.array(anyList, { maxLength: 4 }), async (first, later) => {
    const nodes = await CommandNodes.create(1);
    await nodes.run(0, `RPUSH k ${first.join(" ")}`);
    for (const list of later) {
      const put = { key: "k", value: Buffer.from(JSON.stringify(list)), token: nodes.value(0)!.token };
      for (let times = 0; times < 2; times++) {
        await nodes.nodes[0]!.kv.write([put]);
        assert.equal(nodes.texts()[0], JSON.stringify(list));
      }
    }
  });
  await holds(t, property, { numRuns: 60 });
});

test("a PUT without a TTL outranks a concurrent deadline", async (t) => {
  const nodes = await cross(["HSET k a 1"], [], []);
  await nodes.nodes[0]!.kv.write([{ key: "k", value: Buffer.from('{"a":1,"b":2}') }]);
  await nodes.run(1, "EXPIRE k 5");
  await nodes.converge();
  await nodes.wait(8_000);
  t.deepEqual(nodes.texts(), ['{"a":1,"b":2}', '{"a":1,"b":2}']);
});

test("an edit of a set or a hash is refused for another type, and names it", async (t) => {
  for (const [line, json, parts, message] of [
    ["RPUSH k a a", '["a","a","y"]', "union", /holds a list/],
    ["ZADD k 1 a", '{"a":1,"y":2}', "fields", /holds a sorted set/],
  ] as const) {
    const nodes = await cross([line], [], []);
    const [before] = nodes.texts();
    for (const changedParts of [[1], undefined]) {
      const edit = { key: "k", value: Buffer.from(json), parts, changedParts, token: nodes.value(0)!.token };
      await t.throwsAsync(nodes.nodes[0]!.kv.write([edit]), { code: "invalid", message });
    }
    t.is(nodes.texts()[0], before);
  }
});

test.serial("no stream id is a key of a Map or Set, where all ids that end in -0 would collide", async (t) => {
  const nodes = await CommandNodes.create(1);
  for (const id of ["1-0", "2-0", "3-0"]) await nodes.run(0, `XADD from ${id} f v`);
  const spies = [mock.method(Map.prototype, "set"), mock.method(Set.prototype, "add")];
  t.teardown(() => mock.restoreAll());
  await nodes.run(0, "RENAME from k");
  t.is(await nodes.run(0, "XDEL k 2-0 1-0 2"), 2);
  const members = membersInJson("stream", nodes.texts()[0]!)!;
  t.deepEqual(withNamesRead(sourceOf("stream", members), { members, since: undefined }), members);
  t.false(
    ...someOf(spies, (spy) => spy.mock.calls.some((call) => typeof call.arguments[0] === "bigint" && call.arguments[0] >= 2n ** 64n)),
  );
});
