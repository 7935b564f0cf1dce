/** Job queues on three nodes with `--primary`. Each works through the death of the primary, and must run every acknowledged job. */
import { PYTHON } from "./applications/programs.ts";
import { onBullBehindHaproxy, onIoredis, onNodeRedis } from "./failover/libraries.ts";
import { onCelery, onRedisPy, onSidekiq } from "./failover/programs.ts";
import { throughFailover, type Queue } from "./failover/scenario.ts";
import { runChecks, type Section } from "./section.ts";

const QUEUES: Readonly<Record<string, Queue>> = {
  "ioredis, with Sentinels": onIoredis,
  "node-redis, with Sentinels, in RESP2 and RESP3": onNodeRedis,
  "redis-py, with Sentinels": onRedisPy,
  "Celery, with Sentinels": onCelery,
  "Sidekiq, with Sentinels": onSidekiq,
  "Bull, behind a round-robin HAProxy": onBullBehindHaproxy,
};

export const section: Section = {
  what: "job queues, while the primary of three nodes is killed",
  debian: {
    "python3-redis": [PYTHON, "-c", "import redis"],
    "python3-celery": [PYTHON, "-c", "import celery"],
    "ruby-sidekiq": ["ruby", "-e", "require 'sidekiq/version'"],
    haproxy: ["haproxy", "-v"],
  },
  npm: { bull: "^4.16.5" },
  run: (print) =>
    runChecks(
      Object.entries(QUEUES).map(([name, queue]) => ({ name, run: () => throughFailover(queue) })),
      print,
    ),
};
