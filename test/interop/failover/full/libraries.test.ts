/** Queues on ioredis and node-redis, which run in this process. */
import test from "ava";
import { Redis } from "ioredis";
import { createSentinel } from "redis";
import type { Teardown } from "../../../support/teardown.ts";
import { keepDoing, keepSending, throughFailover, type Ledger, type Queue } from "../scenario.ts";
import { IOREDIS, keepOpen, NODE_REDIS } from "../settings.ts";

type Send = (...words: [command: string, ...args: string[]]) => Promise<unknown>;

/** Redis's reliable queue. A job stays in `working` until it is done, so the worker finds it there if the reply to BLMOVE was lost. */
function runListQueue(t: Teardown, ledger: Ledger, producer: Send, worker: Send): void {
  keepSending(t, ledger, (job) => producer("LPUSH", "jobs", String(job)));
  keepDoing(t, ledger, async () => {
    const job = (await worker("LINDEX", "working", "0")) ?? (await worker("BLMOVE", "jobs", "working", "RIGHT", "LEFT", "1"));
    if (typeof job !== "string") return;
    ledger.done.add(Number(job));
    await worker("LREM", "working", "1", job);
  });
}

const onIoredis: Queue = async (t, { name, sentinels }, ledger) => {
  const open = (): Send => {
    const client = keepOpen(new Redis({ name, sentinels, ...IOREDIS })).on("error", ledger.note);
    t.teardown(() => client.disconnect());
    return (command, ...args) => client.call(command, ...args);
  };
  runListQueue(t, ledger, open(), open());
};

const onNodeRedis: Queue = async (t, { name, sentinels }, ledger) => {
  const open = async (RESP: 2 | 3): Promise<Send> => {
    const client = createSentinel({ name, sentinelRootNodes: [...sentinels], RESP, ...NODE_REDIS }).on("error", ledger.note);
    await client.connect();
    t.teardown(() => client.destroy());
    return (...words) => client.sendCommand(false, words);
  };
  runListQueue(t, ledger, await open(2), await open(3));
};

test("ioredis with Sentinels: every acknowledged job runs when the primary is killed", (t) => throughFailover(t, onIoredis));

test("node-redis with Sentinels, in RESP2 and RESP3: every acknowledged job runs when the primary is killed", (t) =>
  throughFailover(t, onNodeRedis));
