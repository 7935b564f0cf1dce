/** A change of the TTL of a string or a field beside other nodes' writes, deletions and expiries. */
import test from "ava";
import { CommandNodes } from "../../core/collections/command-nodes.ts";
import { compared } from "../../support/explained.ts";
import { holds } from "../../support/property.ts";
import { TERM_LAWS } from "./term-laws.ts";

for (const { title, property, numRuns, reached } of TERM_LAWS)
  test.serial(title, async (t) => {
    await holds(t, property, { numRuns });
    for (const count of Object.values(reached)) t.true(...compared(count, ">", 0));
  });

/** `both` runs before a split, and `a` and `b` during it. A number is a wait in seconds. `after`: replies once the split has healed. */
interface Story {
  readonly both: readonly string[];
  readonly b: readonly string[];
  readonly a: readonly (string | number)[];
  readonly after: Readonly<Record<string, string>>;
}

const STORIES: Record<string, Story> = {
  "a longer first TTL beats one that has run out elsewhere": {
    ...{ both: ["SET k v"], b: ["EXPIRE k 500"], a: ["EXPIRE k 2", 5] },
    after: { "GET k": "v" },
  },
  "so it does for a field": {
    ...{ both: ["HSET k f v"], b: ["HEXPIRE k 500 FIELDS 1 f"], a: ["HEXPIRE k 2 FIELDS 1 f", 5] },
    after: { "HGET k f": "v" },
  },
  "an extension applies to a concurrent APPEND that has expired": {
    ...{ both: ["SET k v EX 2"], b: ["EXPIRE k 500"], a: ["APPEND k w", 5] },
    after: { "GET k": "vw", "TTL k": "495" },
  },
  "a logout after the old deadline stays": {
    ...{ both: ["SET k v EX 2"], b: ["EXPIRE k 500"], a: [5, "DEL k"] },
    after: { "EXISTS k": "0" },
  },
  "a SET without a TTL ignores a concurrent EXPIRE": {
    ...{ both: ["SET k v"], b: ["EXPIRE k 2"], a: ["SET k w", 5] },
    after: { "GET k": "w", "TTL k": "-1" },
  },
  "a SET that removes a counter's TTL beats an increment that has copied it": {
    ...{ both: ["INCR k", "EXPIRE k 2"], b: ["INCR k"], a: ["SET k 10", 5] },
    after: { "GET k": "11", "TTL k": "-1" },
  },
  "a counter that two nodes have created expires as a whole": {
    ...{ both: [], b: ["INCR k", "EXPIRE k 8"], a: ["INCR k", "EXPIRE k 2", 5] },
    after: { "GET k": "2", "TTL k": "3" },
  },
  "a text does not take the TTL of a concurrent counter": {
    ...{ both: [], b: ["INCR k", "EXPIRE k 2"], a: ["SET k text", 5] },
    after: { "GET k": "text", "TTL k": "-1" },
  },
  "a HyperLogLog that two nodes have created expires as a whole": {
    ...{ both: [], b: ["PFADD k x", "EXPIRE k 8"], a: ["PFADD k y", "EXPIRE k 2", 5] },
    after: { "PFCOUNT k": "2" },
  },
  "a new field leaves the fields that have expired only here": {
    ...{ both: ["HSET k f v", "HEXPIRE k 2 FIELDS 1 f"], b: ["HEXPIRE k 500 FIELDS 1 f"], a: [5, "HSET k g w"] },
    after: { "HGET k f": "v", "HLEN k": "2" },
  },
  "a hash's later deadline beats a PERSIST with a short TTL after it": {
    ...{ both: ["HSET k f v", "EXPIRE k 4"], b: ["EXPIRE k 500"], a: ["PERSIST k", "EXPIRE k 3", 5] },
    after: { "HGET k f": "v", "TTL k": "495" },
  },
};

for (const [title, { both, a, b, after }] of Object.entries(STORIES))
  test(title, async (t) => {
    const cluster = await CommandNodes.create(2);
    for (const line of both) await cluster.run(0, line);
    await cluster.converge();
    for (const line of b) await cluster.run(1, line);
    for (const step of a) await (typeof step === "number" ? cluster.wait(1_000 * step) : cluster.run(0, step));
    await cluster.converge();
    for (const at of [0, 1]) for (const [line, reply] of Object.entries(after)) t.is(String(await cluster.run(at, line)), reply, line);
  });

test("a term changes the ETag, but no hash and no count, and a hidden key does not count", async (t) => {
  const cluster = await CommandNodes.create(1);
  const { kv } = cluster.nodes[0]!;
  await cluster.run(0, "SET k v");
  const [{ tag }, hash] = [kv.get("k")!, kv.hash()];
  await cluster.run(0, "EXPIRE k 2");
  t.not(kv.get("k")!.tag, tag);
  t.like(kv.status(), { hash, keys: 1, count: 1 });
  await cluster.wait(5_000);
  t.deepEqual([await cluster.run(0, "DBSIZE"), kv.count({ prefix: "k" }).count, kv.why("k").writes.length], [0, 0, 1]);
  await cluster.run(0, "INCR k");
  t.is(await cluster.run(0, "DBSIZE"), 1);
});

test("a receipt does not cover the PERSIST of a value that its writer has not seen", async (t) => {
  const cluster = await CommandNodes.create(1);
  const { kv } = cluster.nodes[0]!;
  const put = async (text: string, token: string, ttlMs?: number) =>
    (await kv.write([{ key: "k", value: Buffer.from(text), token, ttlMs }])).tokens[0]!;
  await cluster.run(0, "SET k 1 EX 100");
  const outdated = kv.get("k")!.token;
  await put("2", outdated);
  await put("4", await put("3", outdated, 5_000), 5_000);
  await cluster.wait(10_000);
  t.true(kv.siblings("k").some(({ value }) => Buffer.from(value).toString() === "2"));
});
