/** The client settings of the manual, for the tests and the failover benchmark. Those of redis-py are in list_queue.py. */
import type { Redis } from "ioredis";

export const IOREDIS = {
  failoverDetector: true,
  sentinelCommandTimeout: 2_000,
  connectTimeout: 2_000,
  disconnectTimeout: 50,
  commandTimeout: 10_000,
};

/** For a library that creates its own ioredis clients, which `keepOpen` cannot reach. */
export const BULLMQ = { sentinelCommandTimeout: 2_000, connectTimeout: 2_000, socketTimeout: 15_000 };

export const NODE_REDIS = {
  sentinelClientOptions: { pingInterval: 500, socket: { socketTimeout: 2_000 } },
  nodeClientOptions: { pingInterval: 1_000, socket: { socketTimeout: 10_000 } },
};

/** ioredis ends for good if `+switch-master` arrives while it asks a Sentinel. It emits no such error after `quit` or `disconnect`. */
export function keepOpen(redis: Redis): Redis {
  return redis.on("error", ({ message }) => {
    if (message === "Connection is closed.") redis.once("end", () => void redis.connect().catch(() => undefined));
  });
}
