/**
 * Redis clients, and libraries built on them, against a node. redis-cli sends the same commands to a node and to Redis, and the replies
 * must match.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import type { Redis } from "ioredis";
import type * as NodeRedisModule from "redis";
import type { RunningNode } from "../../lib/server/serve.ts";
import { freePort } from "../support/ports.ts";
import { load, runChecks, runProgram, startServer, type Check, type Section } from "./section.ts";

export const section: Section = {
  what: "Redis clients",
  debian: {
    "redis-tools": ["redis-cli", "--version"],
    "redis-server": ["redis-server", "--version"],
    "python3-redis": ["/usr/bin/python3", "-c", "import redis"],
  },
  npm: {
    ioredis: "^5.11.1",
    redis: "^5.12.5",
    "express-session": "^1.19.0",
    "connect-redis": "^9.0.0",
    cacheable: "^2.5.0",
    "cache-manager": "^7.2.9",
    "@keyv/redis": "^5.1.6",
    "rate-limiter-flexible": "^11.4.0",
  },
  async run(print) {
    const node = await startServer();
    try {
      return await runChecks(checksOn(node), print);
    } finally {
      await node.stop();
    }
  },
};

function checksOn(node: RunningNode): Check[] {
  const url = `redis://127.0.0.1:${node.port}`;
  return [
    { name: "redis-cli: the same replies as Redis", run: () => compareWithRedis(node.port) },
    { name: "Python's redis", run: () => runProgram("/usr/bin/python3", ["-c", PYTHON, String(node.port)]).then(() => undefined) },
    { name: "ioredis: pipelines, transactions, scripts, scan streams", run: () => withIoredis(url, useIoredis) },
    { name: "node-redis: RESP2, RESP3 and pub/sub", run: () => useNodeRedis(url) },
    { name: "connect-redis: express sessions", run: () => useSessions(url) },
    { name: "cacheable and cache-manager, through @keyv/redis", run: () => useCaches(url) },
    { name: "rate-limiter-flexible: with a Lua script", run: () => withIoredis(url, useRateLimiter) },
  ];
}

/**
 * Commands with deterministic replies. Sets are unordered, so their elements are checked one by one. Only the last field of the hash
 * changes, because Concord moves a changed field to the end and Redis does not.
 */
const SAID = `
SET a 1
GET a
GET none
INCR a
INCRBY a 41
DECR a
APPEND a 0
STRLEN a
SET t text EX 100 NX
SET t other NX
TTL t
PERSIST t
TTL t
GETRANGE t 1 2
SETRANGE t 4 ure
GETDEL t
MSET x 1 y 2 z 3
MGET x y none z
EXISTS x y none
DEL x none
TYPE y
INCRBYFLOAT f 10.5
INCRBYFLOAT f 0.1
HSET h name Ann age 7
HSET h age 8
HGET h age
HINCRBY h age 2
HINCRBYFLOAT h age 0.5
HMGET h name none
HGETALL h
HLEN h
HDEL h name none
HEXISTS h name
TYPE h
SADD s a
SADD s a b
SCARD s
SISMEMBER s b
SREM s b none
SMEMBERS s
TYPE s
RENAME s r
EXISTS s r
COPY r q
RENAME none other
INCR h
HGET r x
MULTI
SET m 1
INCR m
GET m
EXEC
EVAL "return {KEYS[1], ARGV[1], redis.call('get', KEYS[1])}" 1 m arg
EVAL "return redis.call('incr', KEYS[1]) * 10" 1 m
EXPIRE m -1
GET m
SELECT 0
PING
PING hello
ECHO hello
PUBLISH nobody hears
WAIT 0 10
`;

async function compareWithRedis(port: number): Promise<void> {
  const redisPort = await freePort();
  const redis = spawn("redis-server", ["--port", String(redisPort), "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"], {
    stdio: "ignore",
  });
  const ask = (to: number, lines: string): Promise<string> =>
    runProgram("redis-cli", ["-h", "127.0.0.1", "-p", String(to)], { input: lines });
  try {
    for (let tries = 0; tries < 100 && (await ask(redisPort, "PING\n")) !== "PONG\n"; tries++) await sleep(50);
    const lines = SAID.trim().split("\n");
    const [ours, theirs] = [await ask(port, SAID), await ask(redisPort, SAID)].map((text) => text.split("\n"));
    const other = theirs!.findIndex((line, i) => line !== ours![i]);
    assert.equal(ours![other], theirs![other], `after ${lines.length} commands, line ${other + 1} of the replies`);
  } finally {
    redis.kill();
  }
}

const PYTHON = `
import redis, sys
r = redis.Redis(port=int(sys.argv[1]), decode_responses=True)
assert r.set("py", "größe", ex=100) and r.get("py") == "größe" and 0 < r.ttl("py") <= 100
assert r.hset("py:h", mapping={"a": 1, "b": "two"}) == 2 and r.hgetall("py:h") == {"a": "1", "b": "two"}
assert r.sadd("py:s", "x", "y") == 2 and r.smembers("py:s") == {"x", "y"}
with r.pipeline() as pipe:
    assert pipe.incr("py:n").incrbyfloat("py:f", 0.1).execute() == [1, 0.1]
assert sorted(r.scan_iter("py*")) == ["py", "py:f", "py:h", "py:n", "py:s"]
with r.lock("py:lock", timeout=5):
    assert not r.lock("py:lock", timeout=5).acquire(blocking=False)
p = r.pubsub(); p.subscribe("news")
assert p.get_message(timeout=5)["type"] == "subscribe"
assert r.publish("news", "hi") == 1 and p.get_message(timeout=5)["data"] == "hi"
`;

async function withIoredis(url: string, use: (client: Redis) => Promise<void>): Promise<void> {
  const { Redis: Client } = await load<{ readonly Redis: typeof Redis }>("ioredis");
  const client = new Client(url);
  try {
    await use(client);
  } finally {
    client.disconnect();
  }
}

async function useIoredis(client: Redis): Promise<void> {
  const answers = await client.pipeline().set("io", "1").incr("io").hincrby("io:h", "n", 5).exec();
  assert.deepEqual(answers, [
    [null, "OK"],
    [null, 2],
    [null, 5],
  ]);
  assert.deepEqual(await client.multi().get("io").del("io").exec(), [
    [null, "2"],
    [null, 1],
  ]);
  client.defineCommand("double", { numberOfKeys: 1, lua: "return redis.call('incrby', KEYS[1], redis.call('get', KEYS[1]))" });
  await client.set("io:d", 21);
  assert.equal(await (client as Redis & { double(key: string): Promise<number> }).double("io:d"), 42);
  const keys: string[] = [];
  for await (const some of client.scanStream({ match: "io:*" })) keys.push(...(some as string[]));
  assert.deepEqual(keys.toSorted(), ["io:d", "io:h"]);
}

type NodeRedis = typeof NodeRedisModule;

async function useNodeRedis(url: string): Promise<void> {
  const { createClient } = await load<NodeRedis>("redis");
  for (const RESP of [2, 3] as const) {
    const [client, listener] = [createClient({ url, RESP }), createClient({ url, RESP })];
    for (const one of [client, listener]) await one.on("error", () => undefined).connect();
    assert.equal(await client.set("nr", "1", { expiration: { type: "EX", value: 10 } }), "OK");
    assert.equal(await client.incrByFloat("nr", 0.5).then(String), "1.5");
    const received = new Promise<string>((resolve) => void listener.subscribe("nr", resolve).then(() => client.publish("nr", "told")));
    assert.equal(await received, "told");
    await listener.unsubscribe("nr");
    for (const one of [client, listener]) await one.close();
  }
}

interface SessionStore {
  set(id: string, session: object, done: (error?: unknown) => void): void;
  get(id: string, done: (error: unknown, session?: object) => void): void;
  destroy(id: string, done: (error?: unknown) => void): void;
}

async function useSessions(url: string): Promise<void> {
  const { createClient } = await load<NodeRedis>("redis");
  const { RedisStore } = await load<{ readonly RedisStore: new (options: object) => SessionStore }>("connect-redis");
  const client = createClient({ url });
  await client.on("error", () => undefined).connect();
  const store = new RedisStore({ client, prefix: "session:" });
  const session = { user: "ann", cookie: { originalMaxAge: 60_000 } };
  await new Promise((resolve) => store.set("1", session, resolve));
  const read = (): Promise<unknown> => new Promise((resolve) => store.get("1", (error, found) => resolve(error ?? found)));
  assert.deepEqual(await read(), session);
  assert.ok((await client.ttl("session:1")) > 0);
  await new Promise((resolve) => store.destroy("1", resolve));
  assert.ok(!(await read()));
  await client.close();
}

interface Cache {
  set(key: string, value: unknown, ttlMs?: number): Promise<unknown>;
  get(key: string): Promise<unknown>;
  delete?(key: string): Promise<unknown>;
  del?(key: string): Promise<unknown>;
}

async function useCaches(url: string): Promise<void> {
  const { default: KeyvRedis } = await load<{ readonly default: new (url: string) => { disconnect(): Promise<void> } }>("@keyv/redis");
  const { Cacheable } = await load<{ readonly Cacheable: new (options: object) => Cache }>("cacheable");
  const { createCache } = await load<{ readonly createCache: (options: object) => Cache }>("cache-manager");
  const { Keyv } = await load<{ readonly Keyv: new (options: object) => unknown }>("keyv");
  const stores = [new KeyvRedis(url), new KeyvRedis(url), new KeyvRedis(url)] as const;
  const value = { name: "Ann", list: [1, 2] };
  const [writer, reader] = [new Cacheable({ secondary: stores[0], nonBlocking: false }), new Cacheable({ secondary: stores[1] })];
  await writer.set("cached", value, 60_000);
  assert.deepEqual(await reader.get("cached"), value, "another process finds it");
  const managed = createCache({ stores: [new Keyv({ store: stores[2] })] });
  await managed.set("managed", value, 60_000);
  assert.deepEqual(await managed.get("managed"), value);
  await managed.del?.("managed");
  assert.ok((await managed.get("managed")) === undefined);
  for (const store of stores) await store.disconnect();
}

interface Limiter {
  consume(key: string, points?: number): Promise<{ readonly remainingPoints: number }>;
}

async function useRateLimiter(client: Redis): Promise<void> {
  const { RateLimiterRedis } = await load<{ readonly RateLimiterRedis: new (options: object) => Limiter }>("rate-limiter-flexible");
  const limiter = new RateLimiterRedis({ storeClient: client, points: 5, duration: 60, keyPrefix: "limit" });
  const left = await Promise.all(Array.from({ length: 5 }, () => limiter.consume("ann").then(({ remainingPoints }) => remainingPoints)));
  assert.deepEqual(left.toSorted(), [0, 1, 2, 3, 4]);
  await assert.rejects(limiter.consume("ann"), (refused: { readonly msBeforeNext: number }) => refused.msBeforeNext > 0);
}
