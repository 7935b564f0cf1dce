/** A node that is taking its first copy never reports a key as missing because it has not arrived. */
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import { KeyvConcord } from "../../../lib/client/adapters/keyv.ts";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { grpcClient } from "../../api/grpc/support.ts";
import { connectLines, connectResp, itemsOf } from "../../api/redis/resp-client.ts";
import { startFilling } from "../../support/filling.ts";
import { send } from "../../support/http.ts";
import { longTest } from "../../support/long.ts";
import { startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { freePorts } from "../../support/ports.ts";
import { holds, SEED } from "../../support/property.ts";

async function startSource(t: ExecutionContext, lines: readonly string[], options: Partial<ServeOptions> = {}): Promise<TestNode> {
  const source = await startTestNode(t, options);
  const redis = await connectLines(t, source.port);
  await Promise.all(lines.map(redis));
  return source;
}

test("HTTP, gRPC, the client and its adapters read and decide on keys that have not arrived", async (t) => {
  const source = await startSource(t, ["MSET a 1 b 2 c 3 d 4 e 5 f 6 g 7 h 8 i 9 j 10", "HSET user name Ann age 7"]);
  await new KeyvConcord(source.url).set("cached", '{"value":1}');
  const { node, finish } = await startFilling(t, source);
  const store = connect(node.url);
  t.is(node.kv.status().keys, 0);
  t.deepEqual((await send(node.url, "GET", "/store/key?key=a")).json, { value: 1 });
  t.is((await send(node.url, "POST", "/key", { body: '{"b":0}' })).status, 409);
  t.is(await store.get("c"), 3);
  t.true(await store.delete("d"));
  t.is((await store.increment("e")).value, 6);
  await t.throwsAsync(store.put("f", 0, { ifAbsent: true }), { code: "condition-failed" });
  t.true(await store.touch("g", 60_000));
  t.deepEqual(await store.getMany(["h", "none"]), [8, undefined]);
  t.deepEqual(await store.get("user"), { age: 7, name: "Ann" });
  t.is(await new KeyvConcord(node.url).get("cached"), '{"value":1}');
  t.like(await grpcClient(t, node.port, "kvstore.proto", "kvstore.KvStore").call("Get", { key: "i" }), { versions: [{ value: "9" }] });
  t.truthy(await node.keys.get("j"));
  t.is((await send(node.url, "GET", "/v1/kv/none")).status, 404);
  await finish();
  t.deepEqual([await store.get("d"), await store.get("e"), await store.get("f")], [undefined, 6, 6]);
});

test("Redis commands, pipelines, transactions and scripts see whole keys, also undeclared ones", async (t) => {
  const strings = "MSET taken 1 gone 1 order 1 watched 1 hidden 41 counted 41";
  const source = await startSource(t, [strings, "RPUSH jobs a b", "SADD tags x y", "ZADD rank 1 a 2 b", "XADD log 1-1 f v"]);
  const { node, finish } = await startFilling(t, source);
  const redis = await connectLines(t, node.port);
  const piped = ["SET taken 2 NX", "DEL gone", "DEL order", "SET order 2", "GET order", "BLPOP jobs 1", "ZCARD rank", "XLEN log"];
  t.deepEqual(await Promise.all(piped.map(redis)), ["nil $", ":1", ":1", "+OK", "$2", "[$jobs $a]", ":2", ":1"]);
  const together = await Promise.all(["WATCH watched", "MULTI", "SADD tags x", "INCR watched", "EXEC"].map(redis));
  t.is(together.at(-1), "[:0 :2]");
  t.is(await redis("EVAL return{redis.pcall('GET','hidden'),redis.call('INCR','counted')} 0"), "[$41 :42]");
  await finish();
  t.is(await redis("MGET gone order counted"), "[nil $ $2 $42]");
});

test("a plain write replaces what the source holds, over Redis, HTTP and gRPC", async (t) => {
  const source = await startSource(t, ["INCRBY counter 100", "MSET brief old http old grpc old"]);
  const { node, finish } = await startFilling(t, source);
  const redis = await connectLines(t, node.port);
  await Promise.all(["SET counter 0", "SET brief new PX 1"].map(redis));
  await connect(node.url).put("http", "new");
  await grpcClient(t, node.port, "kvstore.proto", "kvstore.KvStore").call("Put", { key: "grpc", value: "new" });
  await finish();
  await until("the brief value has expired", async () => (await redis("GET brief")) !== "$new");
  t.is(await redis("MGET counter brief"), "[$0 nil $]");
  t.deepEqual([source.kv.siblings("http").length, source.kv.siblings("grpc").length], [1, 1]);
});

test("a collection of any size is fetched whole, and its neighbours are not", async (t) => {
  const source = await startSource(t, ["SET other 1"]);
  const write = await connectResp(t, source.port);
  const sizes = fc.tuple(fc.constantFrom(1, 16, 17, 999, 1_000, 1_001, 2_100), fc.constantFrom(1, 400));
  const { node, finish } = await startFilling(t, source);
  const read = await connectResp(t, node.port);
  let round = 0;
  const property = fc.asyncProperty(sizes, async ([count, bytes]) => {
    const key = `hash${round++}`;
    const changes = Array.from({ length: count }, (_, at) => ({
      kind: "set",
      name: Buffer.from(`f${at}`),
      value: Buffer.alloc(bytes, "v"),
    }));
    const hashAt = (name: string) => ({ key: name, value: undefined, collection: { type: "hash", changes } }) as never;
    await source.kv.write([hashAt(key), hashAt(`${key}!`)], { local: true });
    const fields = await read("HGETALL", key);
    t.is(itemsOf(fields).length, 2 * count);
    t.is(JSON.stringify(fields), JSON.stringify(await write("HGETALL", key)));
    t.is(node.kv.get(`${key}!`), undefined);
  });
  await holds(t, property, { numRuns: 4, examples: [[[2_100, 400]], [[1_000, 1]]] });
  await finish();
});

longTest("listings fail with an error that clients retry, so a client and its mirror use the next node", async (t) => {
  const source = await startSource(t, ["MSET flag/a 1 flag/b 2"]);
  const { node, finish } = await startFilling(t, source);
  const statusOf = async (path: string) => (await send(node.url, "GET", path)).status;
  const inRedis = async (line: string) => (await (await connectLines(t, node.port))(line)).split(" ")[0];
  const paths = ["/store", "/v1/kv", "/v1/count", "/v1/export", "/v1/conflicts"];
  const lines = ["KEYS *", "SCAN 0", "DBSIZE", "FLUSHDB"];
  const both = connect({ nodes: [node.url, source.url] });
  const [moving, waiting] = [both.mirror({ prefix: "flag/" }), connect(node.url).mirror({ prefix: "flag/" })];
  t.teardown(() => [moving, waiting].forEach((mirror) => mirror.close()));
  const [statuses, replies] = await Promise.all([Promise.all(paths.map(statusOf)), Promise.all(lines.map(inRedis))]);
  t.deepEqual([...new Set([...statuses, ...replies])], [503, "-LOADING"]);
  t.is((await connect({ nodes: [node.url, source.url] }).count()).count, 2);
  await moving.ready;
  t.deepEqual([moving.size, waiting.state], [2, "connecting"]);
  await finish();
  await waiting.ready;
  t.is(waiting.size, 2);
});

test("without its source, the node serves what it has, accepts plain writes, and refuses to guess", async (t) => {
  const source = await startSource(t, ["MSET held 1 lacking 2"]);
  const { node } = await startFilling(t, source);
  const [store, redis] = [connect(node.url), await connectLines(t, node.port)];
  t.is(await store.get("held"), 1);
  await source.stop();
  await until("the source is down", () => node.kv.status().peers[0]!.status === "dead", [node]);
  await store.put("new", 3);
  t.deepEqual(await Promise.all(["SET newer 4 EX 60", "MGET held new newer"].map(redis)), ["+OK", "[$1 $3 $4]"]);
  t.is((await send(node.url, "POST", "/replicate", { body: '{"key":"pair","value":5}' })).status, 200);
  t.is(await store.get("pair"), 5);
  t.is((await send(node.url, "GET", "/store/hash")).status, 200);
  await t.throwsAsync(store.get("lacking"), { code: "unavailable", message: /start that node, or forget it/ });
  await t.throwsAsync(store.put("lacking", 0, { ifAbsent: true }), { code: "unavailable" });
  t.regex(await redis("DEL lacking"), /^-LOADING /);
  await t.throwsAsync(grpcClient(t, node.port, "kvstore.proto", "kvstore.KvStore").call("Get", { key: "lacking" }), { code: 14 });
});

test("a mirror keeps its contents through a reset in which the empty node starts first", async (t) => {
  const [port, otherPort] = (await freePorts(2)) as [number, number];
  const before = await startSource(t, ["MSET flag/a 1 flag/b 2"], { port });
  const mirror = connect(before.url).mirror({ prefix: "flag/" });
  t.teardown(() => mirror.close());
  await mirror.ready;
  const sizes = new Set<number>();
  mirror.subscribe(() => sizes.add(mirror.size));
  await before.stop();
  const empty = await startTestNode(t, { port, peers: [`http://localhost:${otherPort}`] });
  await empty.ready;
  t.is(await connect(empty.url).get("flag/a"), undefined);
  await until("the mirror follows the empty node", async () => (await connect(empty.url).put("flag/b", 3), mirror.get("flag/b") === 3));
  t.deepEqual([mirror.get("flag/a"), mirror.state], [1, "reconnecting"]);
  const restored = await startSource(t, ["MSET flag/a 7 x 1 y 2"], { port: otherPort });
  await until("the mirror has reloaded", () => mirror.get("flag/a") === 7 && mirror.state === "live", [empty, restored]);
  t.deepEqual([...sizes], [2]);
});

/** `K` and `L` stand for keys, and `M` for a member. */
const COMMAND_FORMS = [
  ...["SET K M", "SET K M EX 600", "SETEX K 600 M", "MSET K M L M"],
  ...["SET K M NX", "SET K M XX GET", "GET K", "INCR K", "APPEND K M", "DEL K", "EXISTS K L", "TYPE K", "RENAME K L", "PERSIST K"],
  ...["HSET K M 1", "HINCRBY K M 1", "HDEL K M", "HGETALL K", "SADD K M", "SREM K M", "SCARD K", "SMOVE K L M", "SUNIONSTORE K K L"],
  ...[
    "RPUSH K M",
    "LPOP K",
    "LRANGE K 0 -1",
    "LMOVE K L LEFT RIGHT",
    "ZINCRBY K 1 M",
    "ZPOPMIN K",
    "ZRANGE K 0 -1",
    "XADD K M-* f v",
    "XLEN K",
  ],
];

test("random commands get the replies of a complete node, and leave its data on both nodes", async (t) => {
  const anyCommand = fc.tuple(fc.constantFrom(...COMMAND_FORMS), fc.boolean(), fc.constantFrom("1", "2", "3"));
  const anyProgram = fc.array(anyCommand, { minLength: 3, maxLength: 6 });
  const cases = await fc.sample(fc.tuple(anyProgram, anyProgram), { numRuns: 60, seed: SEED });
  const linesOf = (part: 0 | 1): string[] =>
    cases.flatMap((programs, at) =>
      programs[part].map(([form, isFirst, M]) => {
        const names: Record<string, string> = { K: `${isFirst}${at}`, L: `${!isFirst}${at}`, M };
        return form.replace(/\b[KLM]\b/g, (letter) => names[letter]!);
      }),
    );
  const [source, complete] = [await startSource(t, linesOf(0)), await startSource(t, linesOf(0))];
  const { node, finish } = await startFilling(t, source);
  const repliesAt = async ({ port }: TestNode, lines: readonly string[]): Promise<string[]> => {
    const redis = await connectLines(t, port);
    return Promise.all(lines.map(async (line) => `${line}: ${await redis(line)}`));
  };
  t.deepEqual(await repliesAt(node, linesOf(1)), await repliesAt(complete, linesOf(1)));
  await finish();
  const dataOf = ({ kv }: TestNode) =>
    kv.list({ limit: 1_000 }).entries.map(({ key, value }) => `${key} ${Buffer.from(value.value).toString()} ${value.siblings}`);
  t.deepEqual([dataOf(node), dataOf(source)], [dataOf(complete), dataOf(complete)]);
});
