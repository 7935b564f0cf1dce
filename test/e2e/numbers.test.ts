/** Concurrent resets, increments and TTL changes on two node processes, through Redis and HTTP. */
import test from "ava";
import { Redis } from "ioredis";
import type { Connection } from "../../lib/client/sdk/connect.ts";
import { connect } from "../support/patience.ts";
import { sameHash, startProcessCluster } from "../support/process-clusters.ts";
import { waitFor } from "../support/wait.ts";

async function startPair(t: Parameters<typeof startProcessCluster>[0]) {
  const cluster = await startProcessCluster(t, { count: 2, proxied: true });
  const redis = cluster.nodes.map(({ url }) => new Redis(Number(new URL(url).port), "127.0.0.1")) as [Redis, Redis];
  t.teardown(() => redis.forEach((client) => client.disconnect()));
  /** Waits until the condition holds on both nodes: a merge may be followed by a write that aligns deadlines. */
  const expect = async (what: string, holds: (client: Redis) => Promise<boolean>): Promise<void> => {
    await waitFor(what, async () => (await Promise.all(redis.map(holds))).every(Boolean), { nodes: cluster.nodes });
  };
  return { cluster, nodes: cluster.nodes, redis, expect };
}

test.serial("concurrent resets do not add up, and a limiter's key expires, with and without a network cut", async (t) => {
  const { cluster, nodes, redis, expect } = await startPair(t);
  const [a, b] = redis;
  const [httpA, httpB] = nodes.map(({ url }) => connect(url)) as [Connection, Connection];
  const limit = async (client: Redis, key: string): Promise<void> => {
    for (let request = 0; request < 3; request++) if ((await client.incr(key)) === 1) await client.expire(key, 600);
  };
  const rounds = Array.from({ length: 20 }, (_, i) => i);
  for (const key of ["cut", "http", "float", "taken", ...rounds.map((i) => `reset${i}`)]) await a.incrby(key, 100);
  await a.hincrby("hash", "n", 100);
  await a.incr("limit");
  await sameHash(nodes);
  for (const i of rounds) await Promise.all(redis.flatMap((client) => [client.set(`reset${i}`, 0), limit(client, `limit${i}`)]));

  cluster.cut();
  await Promise.all([a.set("cut", 5), httpA.put("http", 5), a.set("float", "0.5"), a.hset("hash", "n", 5), a.getset("taken", 0)]);
  await Promise.all([a.expire("limit", 600), b.incr("limit"), b.incr("taken"), b.incrbyfloat("float", "0.25")]);
  // The second node's resets must be the later ones, even if its cluster time lags a little.
  const nowAt = async (client: Redis): Promise<number> => (await client.time()).reduce((s, us) => Number(s) + Number(us) / 1e6);
  const resetAt = await nowAt(a);
  await waitFor("the second node's time to pass the resets", async () => (await nowAt(b)) > resetAt + 0.01);
  await Promise.all([b.set("cut", 7), httpB.put("http", 7), b.hset("hash", "n", 7)]);
  await Promise.all([httpA.increment("http", 1), a.hincrby("hash", "n", 1)]);
  cluster.heal();
  await sameHash(nodes);

  await expect("the merged numbers", async (client) => {
    const found = [...(await client.mget("cut", "http", "float", "taken", "limit")), await client.hget("hash", "n")];
    return found.join() === "7,8,0.75,1,2,8";
  });
  for (const i of rounds) t.deepEqual([await a.get(`reset${i}`), await b.get(`reset${i}`), await a.get(`limit${i}`)], ["0", "0", "6"]);
  for (const key of ["limit", ...rounds.map((i) => `limit${i}`)])
    await expect(`${key} to have a TTL`, async (client) => (await client.ttl(key)) > 0);
});

test.serial("an extension survives a cut that outlasts the old deadline, for every type", async (t) => {
  const { cluster, nodes, redis, expect } = await startPair(t);
  const [a, b] = redis;
  const keys = ["string", "counter", "hash", "set"];
  await Promise.all([a.set("string", "s"), a.incrby("counter", 100), a.hset("hash", "f", "v"), a.sadd("set", "m")]);
  await Promise.all(keys.map((key) => a.expire(key, 8)));
  // The store hash does not cover deadlines, so wait for the TTLs themselves.
  await expect("both nodes to have the TTLs", async (client) =>
    (await Promise.all(keys.map((key) => client.ttl(key)))).every((s) => s > 0),
  );
  cluster.cut();
  for (const key of keys) t.is(await b.expire(key, 1_000), 1);
  // While a peer is down, expired values are hidden but stay stored.
  const hasExpired = async () => (await nodes[0]!.status())?.keys === 0 && (await a.exists(...keys)) === 0;
  await waitFor("the first node to hide the keys", hasExpired, { nodes });
  cluster.heal();
  await expect("the keys to be back with the longer TTL", async (client) =>
    (await Promise.all(keys.map((key) => client.ttl(key)))).every((seconds) => seconds > 8),
  );
  t.deepEqual([await a.mget("string", "counter"), await a.hgetall("hash"), await a.smembers("set")], [["s", "100"], { f: "v" }, ["m"]]);
});

test.serial("a job that collects a counter with GETDEL gets each increment of two nodes once", async (t) => {
  const { cluster, nodes, redis, expect } = await startPair(t);
  const [a, b] = redis;
  await a.set("probe", 1);
  await expect("the cluster level, at which EXPIRE adds a term", async (client) => {
    await client.expire("probe", 600);
    return /^concord_values [2-9]/m.test(await (await fetch(`${nodes[0]!.url}/metrics`)).text());
  });
  let collected = 0;
  for (let round = 0; round < 500; round++) {
    const [taken] = await Promise.all([round % 5 === 0 ? a.getdel("views") : null, a.incr("views"), b.incr("views")]);
    collected += Number(taken);
  }
  await sameHash(nodes);
  t.is(collected + Number(await a.getdel("views")), 1_000);

  await a.incrby("cut", 100);
  await sameHash(nodes);
  cluster.cut();
  await Promise.all([a.del("cut"), b.incr("cut")]);
  cluster.heal();
  await expect("only the concurrent increment", async (client) => (await client.get("cut")) === "1");
});
