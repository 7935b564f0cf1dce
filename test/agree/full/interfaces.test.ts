/** Agreed keys in a real etcd answer over HTTP and Redis as ordinary keys do, apart from what needs siblings. */
import test, { type ExecutionContext } from "ava";
import { grpcClient } from "../../api/grpc/support.ts";
import { findMismatches } from "../../api/redis/compare.ts";
import { DIFFERENCES } from "../../api/redis/differences.ts";
import { connectResp } from "../../api/redis/resp-client.ts";
import { useEveryRoute } from "../../api/routing/every-route.ts";
import { send } from "../../support/http.ts";
import { startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { startEtcd } from "../../support/etcd.ts";

async function startBoth(t: ExecutionContext, prefix: string): Promise<readonly [plain: TestNode, agreed: TestNode]> {
  const etcd = await startEtcd();
  t.teardown(() => etcd.stop());
  const agreed = await startTestNode(t, { agree: { endpoints: [etcd.url] }, merge: [{ prefix, policy: "agreed" }] });
  await until("the prefix is active", async () => (await send(agreed.url, "GET", `/v1/kv/${prefix}a`)).status === 404, [agreed]);
  return [await startTestNode(t), agreed];
}

test("every route answers as for ordinary keys, except where a key would get a second value", async (t) => {
  const [plain, agreed] = await startBoth(t, "lock:");
  const [expected, actual] = await Promise.all([useEveryRoute(plain.url, "lock:"), useEveryRoute(agreed.url, "lock:")]);
  const differing = actual.filter((line, at) => line !== expected[at]);
  t.deepEqual(
    differing.map((line) => /^.*?: \d{3}/.exec(line)![0]),
    [
      // A write with an old token is refused, so the key keeps its one value.
      ...["PUT /v1/kv/lock:a: 412", "GET /v1/kv/lock:a: 200", "GET /v1/kv/lock:a?siblings: 200"],
      // Every read is up to date, and a majority stores every write, so r, w and tokens ask for nothing more.
      ...["GET /v1/kv/lock:a?r=2: 200", "GET /v1/kv/lock:a?: 200", "GET /v1/kv/lock:a?: 200"],
      ...[
        "GET /v1/why/lock:a: 200",
        "GET /v1/conflicts?prefix=lock:: 200",
        "HEAD /v1/kv/lock:a?siblings: 200",
        "PUT /v1/kv/lock:b?w=2: 200",
      ],
    ],
  );
  t.is(agreed.kv.status().keys, 0);
});

test("gRPC stores text that looks like JSON as text", async (t) => {
  const [, agreed] = await startBoth(t, "lock:");
  const { call } = grpcClient(t, agreed.port, "kvstore.proto", "kvstore.KvStore");
  await call("Put", { key: "lock:a", value: '"quoted"' });
  t.is((await call("Get", { key: "lock:a" })).versions[0].value, '"quoted"');
  await agreed.command(`SET lock:a '"quoted"'`);
  t.is((await call("Get", { key: "lock:a" })).versions[0].value, '"quoted"');
});

const PROGRAMS = [
  'SET a 1 NX PX 100000000; SET a 2 NX; SET a "quoted" XX KEEPTTL; GET a; TTL a; PERSIST a; TTL a; APPEND a x; GETDEL a; EXISTS a',
  "INCR a; INCRBY a 41; EXPIRE a 100000; DECR a; TTL a; INCRBYFLOAT a 0.5; INCR a; SET b text; INCR b; MGET a b h",
  "HSET h f 1 g two; HINCRBY h f 2; HGET h f; HDEL h g; HLEN h; TYPE h; SADD s x y; SREM s x; SISMEMBER s y; HGET s f; RENAME h b; HGET b f",
  "MSET a 1 b 2; MSETNX b 3 h 4; WATCH a; INCR a; MULTI; INCR b; EXEC; WATCH a; MULTI; INCR a; COPY a h; DEL b; EXEC; DBSIZE; KEYS *",
  "SET a b; SET b 1; EVAL return(redis.call('INCR',redis.call('GET',KEYS[1]))) 1 a; EVAL return(redis.call('DEL','a','b')) 0",
];

test("Redis commands get the same replies as on ordinary keys", async (t) => {
  const [plain, agreed] = await startBoth(t, "");
  const [expected, actual] = [await connectResp(t, plain.port), await connectResp(t, agreed.port)];
  for (const text of PROGRAMS) {
    const commands = text.split("; ").map((line) => line.split(" "));
    const mismatches = await findMismatches(expected, actual, [{ kind: "plain", commands }]);
    const unexplained = mismatches.filter((mismatch) => !DIFFERENCES["error text"]!.explains!(mismatch));
    t.deepEqual(
      unexplained.map(({ words, redis, node }) => [words, redis, node]),
      [],
      text,
    );
  }
});
