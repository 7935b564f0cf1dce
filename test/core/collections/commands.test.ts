/** Redis commands on collections that cross each other on two nodes. */
import test from "ava";
import { copyOf } from "../../../lib/core/collections/changes.ts";
import { idBetween, isListId, suffixOf, wholeListId } from "../../../lib/core/collections/ids.ts";
import { emptySource } from "../../../lib/core/collections/source.ts";
import { CollectionView } from "../../../lib/core/collections/view.ts";
import { CommandNodes } from "../../support/command-nodes.ts";
import { createRandom } from "../../support/deterministic.ts";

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
      t.true(left < id && id < right && isListId(id));
      [left, right] = goesLeft(at) ? [left, id] : [id, right];
    }
  }
});

test("a collection that is too large to rename is refused with advice for its type", (t) => {
  const huge = new CollectionView({ ...emptySource("set"), count: 500_000 });
  t.throws(() => copyOf(huge, 0), { code: "too-large", message: /read it in pages with SSCAN, and write each page to the new key/ });
});
