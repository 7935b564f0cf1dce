/** Redis commands on collections that cross each other on two nodes. */
import test from "ava";
import { CommandNodes } from "../../support/command-nodes.ts";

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
