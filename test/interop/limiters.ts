/** Rate limiters from npm, unchanged. Two servers use the same keys at once, each through its own node. */
import assert from "node:assert/strict";
import { promisify } from "node:util";
import { Redis } from "ioredis";
import type { RunningNode } from "../../lib/server/serve.ts";
import { waitFor } from "../support/wait.ts";
import { onTwoNodes } from "./applications.ts";
import { load, runChecks, type Section } from "./section.ts";

const LIMIT = 1_000;
const KEYS = 40;
const REQUESTS = 5;

/** Counts one request of the key, and resolves with the number that the window has now. */
type Consume = (key: string) => Promise<number>;

type Constructor<Instance> = new (options: object) => Instance;

const LIMITERS: Readonly<Record<string, (redis: Redis) => Promise<Consume>>> = {
  async "rate-limiter-flexible"(storeClient) {
    type Limiter = { consume(key: string): Promise<{ consumedPoints: number }> };
    const { default: library } = await load<{ default: { RateLimiterRedis: Constructor<Limiter> } }>("rate-limiter-flexible");
    const limiter = new library.RateLimiterRedis({ storeClient, points: LIMIT, duration: 600 });
    return async (key) => (await limiter.consume(key)).consumedPoints;
  },
  async "redis-rate-limiter"(redis) {
    type Limit = (key: string, done: (error: Error | null, rate: { current: number }) => void) => void;
    const { default: library } = await load<{ default: { create(options: object): Limit } }>("redis-rate-limiter");
    const limit = promisify(library.create({ redis, key: (key: string) => key, limit: LIMIT, window: 600 }));
    return async (key) => (await limit(key)).current;
  },
  async "rolling-rate-limiter"(client) {
    type Limiter = { limitWithInfo(key: string): Promise<{ actionsRemaining: number }> };
    const { RedisRateLimiter } = await load<{ RedisRateLimiter: Constructor<Limiter> }>("rolling-rate-limiter");
    const limiter = new RedisRateLimiter({ client, namespace: "rolling:", interval: 600_000, maxInInterval: LIMIT });
    return async (key) => LIMIT - (await limiter.limitWithInfo(key)).actionsRemaining;
  },
};

async function countOnBoth(create: (redis: Redis) => Promise<Consume>, nodes: readonly RunningNode[]): Promise<void> {
  const clients = nodes.map(({ port }) => new Redis(port, "127.0.0.1"));
  try {
    const servers = await Promise.all(clients.map(create));
    const keys = Array.from({ length: KEYS }, (_, at) => `user${at}`);
    for (const key of keys) for (let request = 0; request < REQUESTS; request++) await Promise.all(servers.map((consume) => consume(key)));
    await waitFor("equal hashes", () => nodes[0]!.kv.hash() === nodes[1]!.kv.hash());
    const counts = await Promise.all(keys.map(servers[0]!));
    const wrong = counts.filter((count) => count !== servers.length * REQUESTS + 1);
    assert.equal(wrong.length, 0, `${wrong.length} of ${KEYS} keys have another count, such as ${wrong[0]}`);
  } finally {
    for (const client of clients) client.disconnect();
  }
}

export const section: Section = {
  what: "rate limiters, on two nodes at once",
  debian: {},
  npm: { "rate-limiter-flexible": "^11.10.0", "redis-rate-limiter": "^1.2.0", "rolling-rate-limiter": "^0.4.2" },
  run: (print) =>
    runChecks(
      Object.entries(LIMITERS).map(([name, create]) => ({ name, run: () => onTwoNodes((...nodes) => countOnBoth(create, nodes)) })),
      print,
    ),
};
