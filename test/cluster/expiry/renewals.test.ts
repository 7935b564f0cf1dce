/** A write to an expired collection hides its members until the sweep has its proof. */
import test from "ava";
import { deadlineKey } from "../../../lib/core/collections/entries.ts";
import { ORDER, RENEWED, TOTALS, UNTRIMMED } from "../../../lib/core/collections/rows.ts";
import { membersPrefix } from "../../../lib/core/data/reserved-keys.ts";
import type { KvEvent } from "../../../lib/core/interface/kv.ts";
import { CommandNodes } from "../../core/collections/command-nodes.ts";
import { restarted, rowKeys } from "../../core/collections/support.ts";
import { compared } from "../../support/explained.ts";
import { listing, SETTINGS } from "../../support/virtual-cluster.ts";
import { DAY_MS, MINUTE_MS, PRIMARY, RING, SessionCluster, sessions, setField } from "./sessions.ts";

/** The key has expired at node 0. Node 1 has run `concurrent` before that. */
async function expiredBeside(creation: readonly string[], concurrent = "EXPIRE k 1000"): Promise<CommandNodes> {
  const cluster = await CommandNodes.create(2);
  for (const line of [...creation, "EXPIRE k 5"]) await cluster.run(0, line);
  await cluster.converge();
  await cluster.run(1, concurrent);
  cluster.clock.advance(6_000);
  return cluster;
}

const plain = (reply: unknown): unknown =>
  Buffer.isBuffer(reply) ? String(reply) : typeof reply === "object" ? Array.from(reply as [], plain) : reply;
const read = async (cluster: CommandNodes, line: string, at = 0) => String(plain(await cluster.run(at, line)));

for (const [creation, writes, reading, alone, together] of [
  ["HSET k a 1 b 2", ["HSET k b 3 c 4"], "HGETALL k", "b,3,c,4", "a,1,b,3,c,4"],
  ["HINCRBY k n 5", ["HINCRBY k n 1", "HINCRBY k n 1"], "HGET k n", "2", "7"],
  ["HSET k n 5", ["HINCRBY k n 1"], "HGET k n", "1", "6"],
  ["ZINCRBY k 5 a", ["ZADD k 3 b", "ZINCRBY k 1 a"], "ZRANGE k 0 -1", "a,b", "b,a"],
  ["RPUSH k a b", ["RPUSH k c", "LPUSH k z"], "LRANGE k 0 -1", "z,c", "z,a,b,c"],
  ["RPUSH k a b", ["RPUSH k c", "LPOP k", "RPUSH k d"], "LRANGE k 0 -1", "d", "a,b,d"],
  ["SADD k a b", ["SADD k b", "SREM k b"], "SMEMBERS k", "", "a"],
  ["XADD k 1-1 f a", ["XADD k 2-1 f b"], "XLEN k", "1", "2"],
] as const)
  for (const isExtended of [true, false])
    test.serial(`${creation}; then ${writes.join(", ")} ${isExtended ? "beside" : "without"} an extension`, async (t) => {
      const cluster = await expiredBeside([creation], isExtended ? "PERSIST k" : "TTL k");
      for (const line of writes) await cluster.run(0, line);
      t.is(await read(cluster, reading), alone);
      await cluster.converge();
      for (const at of [0, 1]) t.is(await read(cluster, reading, at), isExtended ? together : alone);
      const rebuilt = await restarted(cluster.nodes[1]!, (row) => row !== TOTALS);
      await cluster.wait(1_000);
      for (const rows of [ORDER, RENEWED]) t.deepEqual(rowKeys(cluster.nodes[1]!, rows), rowKeys(rebuilt, rows));
    });

for (const line of ["DEL k", "SET k v", "SUNIONSTORE k nothing"])
  test.serial(`${line} deletes what a renewal hides`, async (t) => {
    const cluster = await expiredBeside(["SADD k a b"]);
    for (const one of ["SADD k c", line]) await cluster.run(0, one);
    t.deepEqual(cluster.memberKeys(0), []);
  });

test.serial("a transaction that empties a renewed key and fills it again ends its TTL, and keeps what is hidden", async (t) => {
  const cluster = await expiredBeside(["RPUSH k a"]);
  for (const line of ["RPUSH k b", "EXPIRE k 100"]) await cluster.run(0, line);
  t.deepEqual(plain(await cluster.runTogether(0, ["LPOP k", "EXISTS k", "RPUSH k c", "TTL k"])), ["b", 0, 1, -1]);
  t.deepEqual([await read(cluster, "LRANGE k 0 -1"), await cluster.run(0, "TTL k")], ["c", -1]);
  await cluster.converge();
  t.is(await read(cluster, "LRANGE k 0 -1"), "a,c");
});

test.serial("a TTL does not void a renewal whose collection was emptied and concurrently added to", async (t) => {
  const cluster = await expiredBeside(["SADD k old"], "TTL k");
  await cluster.run(0, "SADD k a");
  await cluster.converge();
  await cluster.run(0, "SREM k a");
  await cluster.run(1, "SADD k b");
  await cluster.converge();
  await cluster.run(0, "EXPIRE k 100");
  t.is(await read(cluster, "SMEMBERS k"), "b");
});

test.serial("a key keeps its three oldest renewals", async (t) => {
  const cluster = await expiredBeside(["HSET k first 1"]);
  for (let window = 0; window < 6; window++) {
    await cluster.runTogether(0, [`HINCRBY k n${window} 1`, "EXPIRE k 1"]);
    cluster.clock.advance(1_500);
  }
  t.deepEqual(
    cluster.memberKeys(0).map((key) => key.slice(membersPrefix("k").length)),
    ["hfirst", "hn0", "hn1", "hn5", "t"],
  );
});

for (const [add, member, reading] of [
  ["ZADD", (at: number) => `${at} m${at}`, ["ZRANGE k 0 -1", "ZRANK k m9000", "ZCOUNT k 0 +inf"]],
  ["RPUSH", (at: number) => `m${at}`, ["LRANGE k 0 -1", "LINDEX k 0"]],
] as const)
  test.serial(`after ${add}, neither the renewal nor later reads pass the hidden members`, async (t) => {
    const cluster = await CommandNodes.create(1);
    await cluster.run(0, `${add} k ${Array.from({ length: 3_000 }, (_, at) => member(at)).join(" ")}`);
    await cluster.run(0, "EXPIRE k 1");
    cluster.clock.advance(2_000);
    const { storage, node, kv } = cluster.nodes[0]!;
    let rows = 0;
    const range = storage.range.bind(storage);
    storage.range = (...given) => {
      const page = range(...given);
      rows += page.rows.length;
      return page;
    };
    await kv.write([{ key: "k", value: undefined, collection: { type: add === "ZADD" ? "zset" : "list", changes: [changeOf(add)] } }]);
    t.true(...compared(rows, "<", 50));
    await cluster.wait(1_000);
    t.deepEqual([rowKeys(cluster.nodes[0]!, UNTRIMMED), node.replica.store.collections.summaryOf("k")!.renewed!.values], [[], 3_000]);
    cluster.memberKeys = () => [];
    rows = 0;
    for (const line of reading) t.regex(await read(cluster, line), /^(m9000|0|1)$/);
    t.true(...compared(rows, "<", 50));
  });

function changeOf(command: "ZADD" | "RPUSH") {
  const name = Buffer.from("m9000");
  return command === "ZADD" ? ({ kind: "set", name, score: 9_000 } as const) : ({ kind: "push", end: "right", value: name } as const);
}

const CARTS = sessions(4, "cart");
const fieldsOf = (cluster: SessionCluster): string[] => [
  ...new Set(cluster.running.flatMap(({ name }) => cluster.at(name, CARTS).map((key) => cluster.fieldsAt(name, key).join()))),
];
const storedValuesOf = (cluster: SessionCluster, key: string): number[] =>
  cluster.running.flatMap(({ stores }) =>
    stores
      .filter(({ collections }) => collections.has(key))
      .map(({ collections }) => [...collections.entriesUnder(membersPrefix(key))].flatMap(([, values]) => values).length),
  );

for (const [name, mode] of Object.entries({ "the default mode": {}, "a ring": RING, "a primary": PRIMARY }))
  for (const isExtended of [true, false])
    test(`${name}: a cart that is written after its deadline ${isExtended ? "keeps its items if it was extended" : "frees its old items"}`, async (t) => {
      const cluster = await SessionCluster.started(listing(2), mode);
      const [writer, other] = cluster.machine("n1").running!.node.primary?.route === "forward" ? ["n2", "n1"] : ["n1", "n2"];
      await cluster.create(writer, CARTS, MINUTE_MS);
      const heal = cluster.isolate(other);
      await cluster.pass(20_000);
      if (isExtended) await cluster.extend(other, CARTS, DAY_MS);
      await cluster.pass(MINUTE_MS);
      await cluster.run(
        writer,
        CARTS.map((key) => setField(key, "new")),
      );
      heal();
      await cluster.pass(MINUTE_MS);
      t.deepEqual(fieldsOf(cluster), [isExtended ? "new,old" : "new"]);
      if (!isExtended) t.deepEqual(storedValuesOf(cluster, CARTS[0]!), [2, 2]);
    });

test("the removal of many hidden members changes no ETag, and tells no watcher", async (t) => {
  const cluster = await SessionCluster.started(listing(2), { settings: { ...SETTINGS, pushKeysMax: 10_000 } });
  const key = CARTS[0]!;
  const changes = Array.from(
    { length: 1_100 },
    (_, at) => ({ kind: "set", name: Buffer.from(`f${at}`), value: Buffer.from("1") }) as const,
  );
  await cluster.run("n1", [{ key, value: undefined, ttlMs: 20_000, collection: { type: "hash", changes } }]);
  await cluster.pass(20_000);
  await cluster.run("n1", [setField(key, "new")]);
  const events: KvEvent[] = [];
  for (const { name } of cluster.running) cluster.kv(name).watch(key, (event) => events.push(event));
  const { tag } = cluster.kv("n2").get(key)!;
  t.is(cluster.machine("n2").store!.read(deadlineKey(key)).length, 2);
  await cluster.pass(40_000);
  t.deepEqual([storedValuesOf(cluster, key), cluster.kv("n2").get(key)!.tag, events.length], [[2, 2], tag, 0]);
});

test("a dead member holds back only the windows of a limiter that it may have seen", async (t) => {
  const cluster = await SessionCluster.started(listing(3));
  const key = CARTS[0]!;
  await cluster.create("n1", [key], 5_000);
  cluster.stop("n3");
  for (let window = 0; window < 20; window++) {
    await cluster.pass(6_000);
    await cluster.run("n1", [setField(key, `w${window}`, 5_000)]);
  }
  await cluster.pass(MINUTE_MS);
  t.deepEqual([storedValuesOf(cluster, key), cluster.heldAt("n1"), cluster.kv("n1").count({ prefix: key }).count], [[6, 6], { n3: 3 }, 0]);
});
