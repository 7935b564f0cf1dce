/** Third-party Redis clients over real sockets, and their interplay with HTTP. */
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { createClient } from "redis";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { send } from "../../support/http.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { compared, including } from "../../support/explained.ts";

const MERGE = [{ prefix: "max:", policy: "max" }] as const;

function connectIoredis(
  t: ExecutionContext,
  { port }: Pick<TestNode, "port">,
  options: { readonly password?: string; readonly protocol?: 2 } = {},
): Redis {
  const client = new Redis({ port, host: "127.0.0.1", ...options });
  t.teardown(() => client.disconnect());
  return client;
}

async function startWithIoredis(
  t: ExecutionContext,
  options: Partial<ServeOptions> = {},
): Promise<{ readonly node: TestNode; readonly redis: Redis }> {
  const node = await startTestNode(t, { merge: MERGE, ...options });
  return { node, redis: connectIoredis(t, node) };
}

test("ioredis: strings, with every SET option", async (t) => {
  const { redis } = await startWithIoredis(t);
  t.is(await redis.set("a", "1st"), "OK");
  t.is(await redis.set("a", "2nd", "NX"), null);
  t.is(await redis.set("b", "2nd", "XX"), null);
  t.is(await redis.set("a", "2nd", "GET"), "1st");
  t.is(await redis.set("a", "3rd", "EX", 100), "OK");
  t.is(await redis.set("a", "4th", "KEEPTTL"), "OK");
  t.true(...compared(await redis.ttl("a"), ">", 90));
  t.is(await redis.set("a", "5th", "PX", 100_000, "XX"), "OK");
  t.is(await redis.set("a", "6th"), "OK");
  t.is(await redis.ttl("a"), -1);
  t.is(await redis.getset("a", "7th"), "6th");
  t.is(await redis.append("a", "!"), 4);
  t.is(await redis.strlen("a"), 4);
  t.deepEqual(await redis.mget("a", "none"), ["7th!", null]);
  t.is(await redis.getdel("a"), "7th!");
  t.is(await redis.exists("a"), 0);
  t.is(await redis.msetnx("x", "1", "y", "2"), 1);
  t.is(await redis.msetnx("x", "3", "z", "4"), 0);
  t.deepEqual(await redis.mget("x", "y", "z"), ["1", "2", null]);
  t.is(await redis.getrange("x", 0, -1), "1");
  await t.throwsAsync(redis.call("SET", "a", "b", "EX", "0"), { message: /invalid expire time/ });
  await t.throwsAsync(redis.call("SET", "a"), { message: /wrong number of arguments for 'set' command: SET key value/ });
});

test("ioredis: values are bytes, and HTTP reads and writes the same ones", async (t) => {
  const { node, redis } = await startWithIoredis(t);
  const bytes = Buffer.from([0, 13, 10, 255, 36]);
  const large = "ü".repeat(200_000);
  await redis.set("bytes", bytes);
  await redis.set("large", large);
  await redis.set("text", 'say "hi"');
  t.deepEqual(await redis.getBuffer("bytes"), bytes);
  t.is(await redis.get("large"), large);
  t.like((await send(node.url, "GET", "/store/key?key=text")).json, { value: 'say "hi"' });
  t.is((await send(node.url, "GET", "/v1/kv/text")).text, 'say "hi"');
  await send(node.url, "POST", "/store", { body: '{"key":"json","value":{"a":[1.50]}}' });
  await send(node.url, "POST", "/store", { body: '{"key":"letters","value":"grüße \\n"}' });
  t.deepEqual(await redis.mget("json", "letters"), ['{"a":[1.50]}', "grüße \n"]);
});

test("ioredis: concurrent increments each return a distinct number", async (t) => {
  const { node, redis } = await startWithIoredis(t);
  const other = connectIoredis(t, node);
  await redis.set("n", "10");
  const replies = await Promise.all(Array.from({ length: 100 }, (_, i) => (i % 2 === 0 ? redis : other).incr("n")));
  t.deepEqual(
    replies.toSorted((a, b) => a - b),
    Array.from({ length: 100 }, (_, i) => 11 + i),
  );
  t.is(await redis.decrby("n", 10), 100);
  t.is((await send(node.url, "GET", "/v1/kv/n")).text, "100");
  await redis.set("n", "text");
  await t.throwsAsync(redis.incr("n"), { message: /^ERR value is not an integer or out of range/ });
  const visits = await Promise.all(Array.from({ length: 100 }, (_, i) => (i % 2 === 0 ? redis : other).hincrby("h", `f${i % 4}`, 1)));
  t.deepEqual(
    visits.toSorted((a, b) => a - b),
    Array.from({ length: 100 }, (_, i) => 1 + Math.floor(i / 4)),
  );
  await t.throwsAsync(redis.incr("h"), { message: /^WRONGTYPE/ });
  await redis.set("price", "10.50");
  t.deepEqual(await Promise.all([redis.incrbyfloat("price", 0.1), redis.incrbyfloat("price", "2.0e2")]), ["10.6", "210.6"]);
  t.is(await redis.get("price"), "210.6");
  await t.throwsAsync(redis.incr("price"), { message: /^ERR value is not an integer/ });
  await t.throwsAsync(redis.incrbyfloat("price", "much"), { message: /^ERR value is not a valid float/ });
  t.is(await redis.hincrbyfloat("h", "f0", "-.5"), "24.5");
  await t.throwsAsync(redis.hincrby("h", "f0", 1), { message: "ERR hash value is not an integer" });
  const together = await redis
    .multi()
    .hincrby("h", "f1", 5)
    .hincrby("h", "f1", 1)
    .hincrbyfloat("h", "new", "0.1")
    .hget("h", "f1")
    .incrbyfloat("price", "0.4")
    .exec();
  t.deepEqual(
    together!.map(([, answer]) => answer),
    [30, 31, "0.1", "31", "211"],
  );
  t.deepEqual(await redis.hmget("h", "f1", "new"), ["31", "0.1"]);
});

test("ioredis: a pipeline runs in order and reads its own writes", async (t) => {
  const { redis } = await startWithIoredis(t);
  const pipeline = redis.pipeline();
  for (let i = 0; i < 300; i++) pipeline.set("k", `v${i}`).get("k").incr("n").set("k", `w${i}`, "GET").del("k");
  const answers = (await pipeline.exec())!.map(([error, answer]) => error ?? answer);
  t.deepEqual(answers, Array.from({ length: 300 }, (_, i) => ["OK", `v${i}`, i + 1, `v${i}`, 1]).flat());
});

test("ioredis: concurrent changes of one key all take effect", async (t) => {
  const { node, redis } = await startWithIoredis(t);
  const other = connectIoredis(t, node);
  await Promise.all(Array.from({ length: 30 }, (_, i) => (i % 2 === 0 ? redis : other).append("log", String(i % 10))));
  t.is(await redis.strlen("log"), 30);
  const added = await Promise.all(Array.from({ length: 30 }, (_, i) => (i % 2 === 0 ? redis : other).sadd("s:a", `e${i % 15}`)));
  t.is(
    added.reduce((sum, one) => sum + one, 0),
    15,
  );
});

test("ioredis: key expiry and listing", async (t) => {
  const { redis } = await startWithIoredis(t);
  await redis.mset(Object.fromEntries(Array.from({ length: 25 }, (_, i) => [`k${i}`, `${i}`])));
  t.is(await redis.expire("k0", 100), 1);
  t.is(await redis.expire("k0", 50, "GT"), 0);
  t.true(...compared(await redis.pttl("k0"), ">", 90_000));
  t.true(...compared(Math.abs((await redis.expiretime("k0")) - Date.now() / 1000 - 100), "<", 30));
  t.is(await redis.persist("k0"), 1);
  t.is(await redis.persist("k0"), 0);
  t.deepEqual([await redis.ttl("k0"), await redis.ttl("none")], [-1, -2]);
  t.is(await redis.expire("k1", -1), 1);
  await redis.set("k2", "soon", "PX", 30);
  await until("k2 expires", async () => (await redis.get("k2")) === null);
  const seen: string[] = [];
  for await (const keys of redis.scanStream({ match: "k1?", count: 4 })) seen.push(...(keys as string[]));
  t.deepEqual(
    seen,
    Array.from({ length: 10 }, (_, i) => `k1${i}`),
  );
  t.is((await redis.keys("k*")).length, 23);
  t.regex((await redis.randomkey()) ?? "", /^k\d+$/);
  t.is(await redis.del("k3", "k4", "none"), 2);
  t.is(await redis.flushdb(), "OK");
  t.deepEqual(await redis.keys("*"), []);
});

test("ioredis: hashes and sets, and how they appear over HTTP", async (t) => {
  const { node, redis } = await startWithIoredis(t);
  t.is(await redis.hset("h:a", { name: "Ann", age: 30 }), 2);
  t.is(await redis.hset("h:a", "age", 31, "town", "Bern"), 1);
  t.deepEqual(await redis.hgetall("h:a"), { name: "Ann", age: "31", town: "Bern" });
  t.deepEqual((await send(node.url, "GET", "/v1/kv/h:a")).json, { name: "Ann", age: 31, town: "Bern" });
  t.deepEqual(await redis.hmget("h:a", "age", "none"), ["31", null]);
  t.deepEqual(((await redis.hrandfield("h:a", 5)) as string[]).toSorted(), ["age", "name", "town"]);
  t.is(await redis.hincrby("h:a", "age", 1), 32);
  await t.throwsAsync(redis.hincrby("h:a", "name", 1), { message: "ERR hash value is not an integer" });
  t.is(await redis.hdel("h:a", "name", "age", "town"), 3);
  t.is(await redis.exists("h:a"), 0);
  t.is(await redis.sadd("s:a", "x", "y", "x"), 2);
  t.deepEqual(await redis.smembers("s:a"), ["x", "y"]);
  t.deepEqual((await send(node.url, "GET", "/v1/kv/s:a")).json, ["x", "y"]);
  t.deepEqual([await redis.type("s:a"), await redis.type("h:a")], ["set", "none"]);
  await redis.sadd("s:b", "y", "z");
  t.is(await redis.sintercard(2, "s:a", "s:b"), 1);
  t.deepEqual(
    [await redis.sunion("s:a", "s:b"), await redis.sinter("s:a", "s:b"), await redis.sdiff("s:a", "s:b")],
    [["x", "y", "z"], ["y"], ["x"]],
  );
  t.true(...including(["x", "y"], (await redis.spop("s:a"))!));
  t.is(await redis.scard("s:a"), 1);
  await t.throwsAsync(redis.hset("max:a", "a", 1), { message: /merge policy of this key is max, so its value must be a number/ });
  await redis.set("h:a", "text");
  t.is(await redis.type("h:a"), "string");
  await t.throwsAsync(redis.hget("s:a", "x"), { message: /^WRONGTYPE/ });
  await t.throwsAsync(redis.geopos("x", "a"), { message: /GEOPOS is not supported: .*geo commands/ });
});

test("ioredis: commands that read some keys and write another", async (t) => {
  const { node, redis } = await startWithIoredis(t);
  await redis.set("a", "1", "EX", 100);
  t.deepEqual([await redis.copy("a", "b"), await redis.copy("a", "b")], [1, 0]);
  t.true(...compared(await redis.ttl("b"), ">", 50));
  await redis.hset("h", "f", "1");
  t.is(await redis.rename("h", "g"), "OK");
  t.deepEqual([await redis.hgetall("g"), await redis.exists("h"), node.kv.get("g")?.rule], [{ f: "1" }, 0, "fields"]);
  t.is(await redis.renamenx("a", "b"), 0);
  await t.throwsAsync(redis.rename("none", "b"), { message: "ERR no such key" });
  await redis.sadd("s1", "x", "y");
  t.deepEqual([await redis.smove("s1", "s2", "x"), await redis.smove("s1", "s2", "x")], [1, 0]);
  t.is(await redis.sunionstore("s3", "s1", "s2"), 2);
  t.is(await redis.sinterstore("s3", "s1", "s2"), 0);
  t.is(await redis.exists("s3"), 0);
  await redis.set("r", "Hello World");
  t.is(await redis.setrange("r", 6, "Redis"), 11);
  t.is(await redis.get("r"), "Hello Redis");
});

test("ioredis: a transaction reads its own writes and commits as one write", async (t) => {
  const { node, redis } = await startWithIoredis(t);
  await redis.set("a", "1");
  const seen: string[] = [];
  node.kv.watch("", ({ kind, key }) => seen.push(`${kind} ${key}`));
  const answers = await redis
    .multi()
    .incr("a")
    .incrby("a", 5)
    .expire("a", 100)
    .get("a")
    .ttl("a")
    .set("b", "x")
    .append("b", "y")
    .hset("h", { f: "1" })
    .hgetall("h")
    .lpush("a")
    .exec()
    .catch((error: Error) => error.message);
  t.is(answers, "EXECABORT Transaction discarded because of previous errors.");
  t.is(await redis.get("a"), "1");
  const done = await redis
    .multi()
    .incr("a")
    .incrby("a", 5)
    .expire("a", 100)
    .get("a")
    .ttl("a")
    .set("b", "x")
    .append("b", "y")
    .incr("b")
    .del("b", "none")
    .hset("h", { f: "1" })
    .hgetall("h")
    .exec();
  const failed = done!.findIndex(([error]) => error !== null);
  t.deepEqual(
    done!.map(([error, answer]) => (error === null ? answer : "error")),
    [2, 7, 1, "7", 100, "OK", 2, "error", 1, 1, { f: "1" }],
  );
  t.regex(done![failed]![0]!.message, /^ERR value is not an integer/);
  t.deepEqual([await redis.get("a"), await redis.exists("b"), await redis.hget("h", "f")], ["7", 0, "1"]);
  t.true(...compared(await redis.ttl("a"), ">", 50));
  t.deepEqual(seen, ["put a", "put h"]);
  t.is(node.kv.get("a")?.rule, "counter", "increments go on adding up with those of other nodes");
});

test("ioredis: conflicting transactions all take effect, and one with WATCH aborts", async (t) => {
  const { node, redis } = await startWithIoredis(t);
  const other = connectIoredis(t, node);
  const replies = await Promise.all(
    Array.from({ length: 20 }, (_, i) => (i % 2 === 0 ? redis : other).multi().incr("n").append("log", "x").get("n").exec()),
  );
  const numbers = replies.map((answers) => answers!.map(([, answer]) => answer));
  t.deepEqual(
    numbers.toSorted((a, b) => Number(a[0]) - Number(b[0])),
    Array.from({ length: 20 }, (_, i) => [i + 1, i + 1, String(i + 1)]),
  );
  await redis.watch("n");
  await other.incr("n");
  t.is(await redis.multi().set("late", "x").exec(), null);
  t.is(await redis.exists("late"), 0);
  await redis.watch("n");
  t.deepEqual(await redis.multi().set("late", "x").exec(), [[null, "OK"]]);
  await t.throwsAsync(redis.call("EXEC"), { message: "ERR EXEC without MULTI" });
});

test("ioredis: each script is one batch and reads its own writes", async (t) => {
  const { node, redis } = await startWithIoredis(t);
  const other = connectIoredis(t, node);
  t.deepEqual(await redis.eval("return {KEYS[1], ARGV[1], 3.7, 'x', true, false, 9}", 1, "k", "a"), ["k", "a", 3, "x", 1, null, 9]);
  const take = `
    local left = tonumber(redis.call('get', KEYS[1]) or ARGV[1]) -- a comment's quote
    if left < 1 then return redis.error_reply('ERR none left') end
    redis.call('set', KEYS[1], left - 1, 'EX', 100)
    redis.call('hincrby', KEYS[2], 'taken', 1)
    return {left - 1, redis.call('ttl', KEYS[1]), redis.call('hget', KEYS[2], 'taken')}`;
  const all = await Promise.allSettled(
    Array.from({ length: 12 }, (_, i) => (i % 2 === 0 ? redis : other).eval(take, 2, "left", "h", "10")),
  );
  const replies = all.flatMap((one) => (one.status === "fulfilled" ? [(one.value as number[])[0]!] : []));
  t.deepEqual(
    replies.toSorted((a, b) => b - a),
    [9, 8, 7, 6, 5, 4, 3, 2, 1, 0],
  );
  t.deepEqual([await redis.get("left"), await redis.hget("h", "taken")], ["0", "10"]);
  const sha = (await redis.script("LOAD", "return 2 ^ 40 + 100000 * 100000 + ARGV[1]")) as string;
  t.is(await redis.evalsha(sha, 0, "1"), 2 ** 40 + 1e10 + 1);
  t.deepEqual(await redis.script("EXISTS", sha, "0".repeat(40)), [1, 0]);
  t.is(await redis.script("FLUSH"), "OK");
  await t.throwsAsync(redis.evalsha(sha, 0), { message: /^NOSCRIPT/ });
  await redis.set("text", "x");
  await t.throwsAsync(redis.eval("return redis.call('incr', KEYS[1])", 1, "text"), { message: /^ERR value is not an integer/ });
  t.is(await redis.eval("local r = redis.pcall('incr', KEYS[1]) return r.err and 'refused'", 1, "text"), "refused");
  await t.throwsAsync(redis.call("EVAL_RO", "return redis.call('set', 'a', 'b')", "0"), { message: /not allowed from read-only scripts/ });
});

test("two nodes: published messages reach the subscribers on both, in order", async (t) => {
  const nodes = await startCluster(t, 2);
  await Promise.all(nodes.map(({ ready }) => ready));
  const [one, other] = nodes.map((node) => connectIoredis(t, node)) as [Redis, Redis];
  const received = { one: [] as string[], other: [] as string[] };
  // Only RESP2 limits the commands of a subscriber.
  const listener = connectIoredis(t, nodes[0]!, { protocol: 2 }).on(
    "message",
    (channel, message) => void received.one.push(`${channel} ${message}`),
  );
  const far = createClient({ url: `redis://127.0.0.1:${nodes[1]!.port}`, RESP: 3 });
  far.on("error", (error) => t.log(String(error)));
  await far.connect();
  t.teardown(() => far.destroy());
  // A command that is sent before the client is ready fails with a separate error.
  await listener.ping();
  t.is(await listener.subscribe("news", "other"), 2);
  await far.pSubscribe("n*s", (message, channel) => void received.other.push(`${channel} ${message}`));
  let tried = 0;
  t.is(await far.get("none"), null, "in version 3 a client that listens may do anything else");
  await until(
    "each knows what the other can read",
    async () => (tried += 1 + (await one.publish("n-s", "?"))) > 0 && received.other.length > 0,
    nodes,
  );
  await until("the second node reaches the first", async () => (await other.pubsub("NUMSUB", "news"))[1] === 1, nodes);
  t.deepEqual([await one.publish("news", "0"), await other.publish("news", "1")], [1, 1], "each counts its own");
  for (let i = 2; i < 300; i++) void one.publish("news", String(i));
  await until("all has come", () => received.one.length >= 300 && received.other.at(-1) === "news 299", nodes);
  t.true(...compared(received.other.length, "<=", 300 + tried));
  received.other = received.other.filter((line) => line !== "n-s ?");
  const sent = Array.from({ length: 300 }, (_, i) => `news ${i}`);
  for (const name of ["one", "other"] as const) {
    t.deepEqual(received[name].toSorted(), sent.toSorted());
    const fromOne = received[name].filter((line) => line !== "news 1");
    t.deepEqual(fromOne, sent.toSpliced(1, 1));
  }
  t.deepEqual(await one.pubsub("CHANNELS", "ne*"), ["news"]);
  t.deepEqual(await one.pubsub("NUMSUB", "news", "none"), ["news", 1, "none", 0]);
  t.is(Number(await other.pubsub("NUMPAT")), 1);
  t.deepEqual(await one.multi().set("a", "1").publish("news", "together").exec(), [
    [null, "OK"],
    [null, 1],
  ]);
  await until("the message is published at the commit", () => received.one.at(-1) === "news together", nodes);
  await t.throwsAsync(listener.call("GET", "a"), { message: /Can't execute 'get'|subscriber mode/ });
  t.is(await listener.unsubscribe(), 0);
  t.is(await listener.get("a"), "1");
});

test("ioredis: keyspace notifications, including changes from another node", async (t) => {
  const listen = async (node: TestNode): Promise<string[]> => {
    const received: string[] = [];
    const listener = connectIoredis(t, node);
    listener.on(
      "pmessage",
      (_pattern, channel: string, message: string) => void received.push(`${channel.replace("__:", " ")} ${message}`),
    );
    await listener.ping();
    await listener.psubscribe("__key*__:*");
    return received;
  };
  const { node, redis } = await startWithIoredis(t);
  const received = await listen(node);
  await redis.set("quiet", "1");
  t.deepEqual(await redis.config("GET", "notify-keyspace-events"), ["notify-keyspace-events", ""]);
  t.is(await redis.config("SET", "notify-keyspace-events", "KEA"), "OK");
  t.deepEqual(await redis.config("GET", "notify-keyspace-events"), ["notify-keyspace-events", "AKE"]);
  await t.throwsAsync(redis.config("SET", "notify-keyspace-events", "Q"), { message: /, not Q$/ });
  await t.throwsAsync(redis.config("SET", "maxmemory", "1"), { message: /other settings are flags; see concord help serve/ });
  await redis.set("a", "1", "PX", 20);
  await until("it expires", () => received.includes("__keyevent@0 expired a"), [node]);
  await redis.sadd("s", "x");
  await redis.del("s");
  await until("all events have arrived", () => received.includes("__keyevent@0 del s"));
  // The key may expire before its write is reported.
  const since = received.slice(received.indexOf("__keyspace@0 a expired"));
  t.deepEqual(since, [
    ...["__keyspace@0 a expired", "__keyevent@0 expired a"],
    ...["__keyspace@0 s sadd", "__keyevent@0 sadd s", "__keyspace@0 s del", "__keyevent@0 del s"],
  ]);

  const nodes = await startCluster(t, 2);
  await Promise.all(nodes.map(({ ready }) => ready));
  const [here, there] = nodes.map((one) => connectIoredis(t, one)) as [Redis, Redis];
  const alsoReceived = await listen(nodes[0]!);
  await here.config("SET", "notify-keyspace-events", "Eh");
  await there.hset("h", "a", "1");
  await until("the other node's change is reported", () => alsoReceived.length === 1, nodes);
  t.deepEqual(alsoReceived, ["__keyevent@0 hset h"]);
});

test("node-redis: RESP2 and RESP3", async (t) => {
  const { port } = await startTestNode(t, { merge: MERGE });
  for (const RESP of [2, 3] as const) {
    const client = createClient({ url: `redis://127.0.0.1:${port}`, RESP, name: "test" });
    client.on("error", (error) => t.log(String(error)));
    await client.connect();
    t.teardown(() => client.destroy());
    t.is(await client.ping(), "PONG");
    t.is(await client.set("a", "b", { expiration: { type: "EX", value: 600 } }), "OK");
    t.is(await client.get("a"), "b");
    t.is(await client.get("none"), null);
    await client.hSet("h:a", { a: "1", b: "two" });
    t.deepEqual({ ...(await client.hGetAll("h:a")) }, { a: "1", b: "two" });
    await client.sAdd("s:a", ["1", "2"]);
    t.deepEqual([...(await client.sMembers("s:a"))], ["1", "2"]);
    t.deepEqual(await client.hRandFieldCountWithValues("h:a", 1).then(([one]) => ["a", "b"].includes(one!.field)), true);
    t.is(await client.clientGetName(), "test");
    t.deepEqual({ ...(await client.configGet("appendonly")) }, { appendonly: "no" });
    const keys: string[] = [];
    for await (const some of client.scanIterator({ COUNT: 1 })) keys.push(...some);
    t.deepEqual(keys, ["a", "h:a", "s:a"]);
  }
});

test("two nodes: writes made before they met end up on both, and WAIT counts the copies", async (t) => {
  const nodes = await startCluster(t, 2, { merge: MERGE });
  await Promise.all(nodes.map(({ ready }) => ready));
  const [one, other] = nodes.map((node) => connectIoredis(t, node)) as [Redis, Redis];
  await Promise.all([one.hset("h:a", "a", 1), other.hset("h:a", "b", 2), one.sadd("s:a", "a"), other.sadd("s:a", "b")]);
  await Promise.all([one.incrby("n", 2), other.incrby("n", 3), one.incrbyfloat("x", "0.1"), other.incrbyfloat("x", "0.2")]);
  await Promise.all([one.hincrby("h:n", "n", 2), other.hincrby("h:n", "n", 3)]);
  for (const redis of [one, other]) {
    await until("both changes are here", async () => (await redis.hlen("h:a")) + (await redis.scard("s:a")) === 4, nodes);
    await until("both increments are here", async () => (await redis.get("n")) === "5", nodes);
    await until("both fractions are here", async () => (await redis.get("x")) === "0.3", nodes);
    await until("both increments of the field are here", async () => (await redis.hget("h:n", "n")) === "5", nodes);
  }
  await one.set("last", "word");
  // The first writes were not pushed, so only a ping can confirm them.
  await until("the other node has all writes", async () => (await one.wait(1, 20)) === 1, nodes);
  t.is(await other.get("last"), "word");
  t.is(await one.wait(5, 10), 1, "nothing was written since, and there is one other node");
});
