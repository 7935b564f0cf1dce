/** INFO, SLOWLOG, LATENCY, WAIT, and what the databases keep apart besides their keys. */
import test from "ava";
import { Redis } from "ioredis";
import { keyToBytes } from "../../../lib/core/data/layout.ts";
import { partitionOf } from "../../../lib/core/partitions/slots.ts";
import { startCluster, startTestNode, until } from "../../support/nodes.ts";
import { ringReport, startRing } from "../../support/rings.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { connectLines } from "./resp-client.ts";
import { compared } from "../../support/explained.ts";

test("INFO counts keys, expiries and commands", async (t) => {
  const send = await connectLines(t, (await startTestNode(t)).port);
  const lines = ["SET a 1", "SET b 1 EX 1000", "HSET h f 1 g 2", "INCR h", "GET", "SELECT 7", "RPUSH l x y", "EXPIRE l 1000"];
  for (const line of lines) await send(line);
  const info = await send("INFO all");
  t.regex(info, /^db0:keys=3,expires=1,avg_ttl=\d{6,7}\r\ndb7:keys=1,expires=1,/m);
  t.regex(info, /^cmdstat_set:calls=2,usec=[1-9]\d*,usec_per_call=[\d.]+,rejected_calls=0,failed_calls=0\r$/m);
  t.regex(info, /^cmdstat_incr:calls=1,.*failed_calls=1\r$/m);
  t.regex(info, /^cmdstat_get:calls=0,.*rejected_calls=1,/m);
  t.regex(info, /^used_memory:\d{7,}\r$/m);
  t.regex(await send("INFO clients"), /^\$# Clients\r\nconnected_clients:1\r\n[^#]*$/);
  t.regex(await send("LATENCY HISTOGRAM set"), /^\[\$set \[\$calls :2 \$histogram_usec \[.* :2\]\]\]$/);
  t.regex(await send("CLIENT LIST"), /^\$id=1 addr=127\.0\.0\.1:\d+ name= db=7 /);
  t.is(await send("CONFIG SET maxmemory-policy noeviction"), "+OK");
  t.regex(await send("CONFIG SET maxmemory-policy allkeys-lru"), /^-ERR CONFIG SET takes/);
});

test("INFO tells nodes apart by their run_id, which Nchan requires", async (t) => {
  const clients = await Promise.all([0, 1].map(async () => connectLines(t, (await startTestNode(t)).port)));
  const ids = await Promise.all([...clients, ...clients].map(async (send) => /^run_id:([0-9a-f]{40})\r$/m.exec(await send("INFO"))![1]));
  t.deepEqual([new Set(ids).size, ids[0]], [2, ids[2]]);
});

test("INFO counts the expiries of a large database in the background", async (t) => {
  const { port, kv } = await startTestNode(t);
  const value = Buffer.from("1");
  await kv.write(Array.from({ length: 1_200 }, (_, i) => ({ key: `k${1_000 + i}`, value, ttlMs: i < 1_100 ? undefined : 1e7 })));
  const send = await connectLines(t, port);
  await until("the pass has ended", async () => (await send("INFO keyspace")).includes("db0:keys=1200,expires=100,"));
  t.regex(await send("INFO keyspace"), /avg_ttl=\d{7,8}\r/);
});

test("the slow log has data commands, and never a token", async (t) => {
  const send = await connectLines(t, (await startTestNode(t)).port);
  for (const line of ["CONFIG SET slowlog-log-slower-than 0", "AUTH name secret", `SET a ${"x".repeat(200)}`]) await send(line);
  t.regex(await send("SLOWLOG GET"), /^\[\[:0 :\d+ :\d+ \[\$SET \$a \$x{128}\] \$127\S+ \$\]\]$/);
  t.deepEqual([await send("SLOWLOG RESET"), await send("SLOWLOG LEN")], ["+OK", ":0"]);
});

test("keyspace events name the database, and HTTP's lists show only database 0", async (t) => {
  const { port, kv } = await startTestNode(t);
  const send = await connectLines(t, port);
  const listener = new Redis({ port, host: "127.0.0.1" });
  t.teardown(() => listener.disconnect());
  const events: string[] = [];
  listener.on("pmessage", (_, channel, message) => events.push(`${channel} ${message}`));
  await listener.psubscribe("__keyspace@*");
  for (const line of ["CONFIG SET notify-keyspace-events KA", "SET k 1", "SELECT 12", "ZADD k 1 m", "FLUSHDB", "SET other 1"])
    await send(line);
  await until("all events have arrived", () => events.length >= 4);
  t.deepEqual(events, ["__keyspace@0__:k set", "__keyspace@12__:k zadd", "__keyspace@12__:k del", "__keyspace@12__:other set"]);
  t.deepEqual(
    kv.list({ limit: 10 }).entries.map(({ key }) => key),
    ["k"],
  );
});

test("HSCAN returns every field once, in pages, while others are deleted", async (t) => {
  const redis = new Redis({ port: (await startTestNode(t)).port, host: "127.0.0.1" });
  t.teardown(() => redis.disconnect());
  const names = Array.from({ length: 300 }, (_, i) => (i % 10 === 0 ? "long".repeat(200) : "f") + i);
  await redis.hset("h", Object.fromEntries(names.map((name) => [name, 1])));
  const pages: string[][] = [];
  for await (const page of redis.hscanStream("h", { count: 50 })) {
    pages.push((page as string[]).filter((_, i) => i % 2 === 0));
    if (pages.length === 1) await redis.hdel("h", ...pages[0]!);
  }
  t.true(...compared(pages.length, ">=", 6));
  t.deepEqual(pages.flat().sort(), names.sort());
});

test("WAIT returns once a peer has any number of writes, and WAITAOF counts only peers with a disk", async (t) => {
  const nodes = await startCluster(t, 2);
  await until("the nodes have met", () => nodes.every(({ kv }) => kv.status().peers.some(({ inSync }) => inSync === true)), nodes);
  const send = await connectLines(t, nodes[0]!.port);
  const replies = await Promise.all([...Array.from({ length: 500 }, (_, i) => `SET k${i} 1`), "DEL k0", "WAIT 1 0"].map(send));
  t.deepEqual([replies.at(-1), nodes[1]!.kv.status().keys], [":1", 499]);
  t.deepEqual(
    [await send("WAIT 2 20"), await send("WAITAOF 0 1 20"), await send("WAIT 1 -1")],
    [":1", "[:0 :0]", "-ERR timeout is negative"],
  );
  t.regex(await send("WAITAOF 1 0 0"), /^-ERR .*--data/);
  const durable = await startTestNode(t, { folder: await temporaryFolder(t), peers: nodes.map(({ url }) => url) });
  const all = [...nodes, durable];
  await until("all have met", () => nodes[0]!.kv.status().peers.filter(({ inSync }) => inSync === true).length === 2, all);
  t.deepEqual([await send("SET last 1"), await send("WAITAOF 0 1 0")], ["+OK", "[:0 :1]"]);
  t.truthy(durable.kv.get("last"));
});

test("on a ring, WAITAOF counts a key's holders with a disk, whichever other members run in memory", async (t) => {
  const folders = [await temporaryFolder(t), await temporaryFolder(t)];
  const nodes = await startRing(t, 3, (at) => (at < 2 ? { folder: folders[at] } : {}));
  const { partitions } = await ringReport(nodes[0]!);
  const isInMemory = (key: string): boolean =>
    partitions[partitionOf(keyToBytes(key), partitions.length)]!.copies.some(({ node }) => node === nodes[2]!.name);
  const keys = Array.from({ length: 100 }, (_, at) => `k${at}`);
  const onDisks = keys.find((key) => !isInMemory(key))!;
  for (const { port } of nodes) {
    const send = await connectLines(t, port);
    await send(`SET ${onDisks} 1`);
    t.regex(await send("WAITAOF 0 1 0"), / :1]$/);
  }
});

test("what valkey-cli sends for --memkeys works, and MEMORY USAGE counts a list's few large elements", async (t) => {
  const redis = new Redis((await startTestNode(t)).port, "127.0.0.1");
  t.teardown(() => redis.disconnect());
  t.deepEqual([await redis.readonly(), await redis.readwrite()], ["OK", "OK"]);
  await redis.rpush("list", ...Array.from({ length: 100 }, (_, at) => (at % 30 === 29 ? "v".repeat(300_000) : "v")));
  t.is(Math.floor((await redis.memory("USAGE", "list", "SAMPLES", 0))! / 10_000), 90);
});
