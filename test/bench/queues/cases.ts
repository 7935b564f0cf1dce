/** The workloads of the queue benchmark. Each runs `count` jobs, and resolves with the time that each one took. */
import { createPostgresBackend, Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import type { Teardown } from "../../support/teardown.ts";
import type { Server } from "../servers.ts";
import { poolOf } from "./postgres.ts";

export interface Case {
  readonly title: string;
  readonly count: number;
  readonly needsRedis: boolean;
  /** Connects, and resolves with the part that is measured. */
  prepare(t: Teardown, server: Server, count: number): Promise<() => Promise<number[]>>;
}

const RATE_LIMITER = `local count = redis.call("INCR", KEYS[1])
if count == 1 then redis.call("PEXPIRE", KEYS[1], ARGV[1]) end
return { count, redis.call("PTTL", KEYS[1]) }`;

export const CASES = {
  add: adding("BullMQ, add, 50 at a time", 2_000, 50),
  process: processing("BullMQ, process, 50 at a time", 2_000, 50),
  "add-one": adding("BullMQ, add, one at a time", 400, 1),
  "process-one": processing("BullMQ, process, one at a time", 400, 1),
  limiter: withClients("a rate limiter's script, 50 clients", 5_000, 50, async ([first]) => {
    const sha1 = (await first!.script("LOAD", RATE_LIMITER)) as string;
    return (redis, job) => redis.evalsha(sha1, 1, `limit:${job % 100}`, 60_000);
  }),
  pop: withClients("LPUSH and BRPOP, 50 clients", 5_000, 50, async () => async (redis, job) => {
    await redis.lpush("list", job);
    await redis.brpop("list", 0);
  }),
  exec: withClients("EXEC, 20 clients on the same keys", 2_000, 20, async ([first]) => {
    await first!.del("queue:default");
    return (redis, job) => redis.multi().sadd("queues", "default").lpush("queue:default", job).exec();
  }),
} as const satisfies Record<string, Case>;

function adding(title: string, count: number, concurrency: number): Case {
  const prepare: Case["prepare"] = async (t, server, jobs) => {
    const queue = await openQueue(t, server, concurrency);
    return () => inParallel(jobs, concurrency, (job) => queue.add("job", { job }, { removeOnComplete: true }));
  };
  return { title, count, needsRedis: false, prepare };
}

/** A job's time runs from its start in the worker until its completion is stored. */
function processing(title: string, count: number, concurrency: number): Case {
  const prepare: Case["prepare"] = async (t, server, jobs) => {
    const queue = await openQueue(t, server, 50);
    await inParallel(jobs, 50, (job) => queue.add("job", { job }, { removeOnComplete: true }));
    const [connection, backend] = connectionTo(t, server, concurrency);
    const worker = new Worker(queue.name, async () => performance.now(), { connection, concurrency, autorun: false }, backend);
    t.teardown(() => worker.close());
    await worker.waitUntilReady();
    const times: number[] = [];
    return () =>
      new Promise((resolve, reject) => {
        worker.on("completed", (_, startedMs: number) => times.push(performance.now() - startedMs) === jobs && resolve(times));
        worker.on("error", reject).run().catch(reject);
      });
  };
  return { title, count, needsRedis: false, prepare };
}

/** Resolves with a function that adds and completes a number of jobs. At most 200 are in the queue at a time. */
export async function throughOneQueue(t: Teardown, server: Server): Promise<(jobs: number) => Promise<unknown>> {
  const queue = await openQueue(t, server, 50);
  const [connection, backend] = connectionTo(t, server, 50);
  const worker = new Worker(queue.name, async () => undefined, { connection, concurrency: 50 }, backend);
  t.teardown(() => worker.close());
  const waiting: (() => void)[] = [];
  worker.on("completed", () => waiting.shift()?.());
  const step = (job: number) =>
    Promise.all([new Promise<void>((resolve) => waiting.push(resolve)), queue.add("job", { job }, { removeOnComplete: true })]);
  return (jobs) => inParallel(jobs, 200, step);
}

/** A node sends one event of a key for each commit that changes it, and syncs its log once for that commit. */
export async function commitsPerExec(t: Teardown, server: Server): Promise<number> {
  const listener = new Redis(addressOf(server));
  t.teardown(() => listener.disconnect());
  const work = await CASES.exec.prepare(t, server, CASES.exec.count);
  await listener.config("SET", "notify-keyspace-events", "KA");
  await listener.subscribe("__keyspace@0__:queue:default");
  let commits = 0;
  listener.on("message", () => commits++);
  await work();
  await listener.ping();
  return commits / CASES.exec.count;
}

let queues = 0;

async function openQueue(t: Teardown, server: Server, concurrency: number) {
  const [connection, backend] = connectionTo(t, server, concurrency);
  const queue = new Queue(`bench${++queues}`, { connection }, backend);
  t.teardown(() => queue.close());
  await queue.waitUntilReady();
  return queue;
}

function connectionTo(t: Teardown, server: Server, concurrency: number): [connection: never, backend: never] {
  if (!server.url.startsWith("postgres:")) return [addressOf(server), undefined] as [never, never];
  // One more for LISTEN, and one for the worker's timers.
  const pool = poolOf(server, concurrency + 2);
  t.teardown(() => pool.end());
  return [pool, createPostgresBackend] as [never, never];
}

type Step = (redis: Redis, job: number) => Promise<unknown>;

function withClients(title: string, count: number, clients: number, stepOf: (all: readonly Redis[]) => Promise<Step>): Case {
  const prepare: Case["prepare"] = async (t, server, jobs) => {
    const all = Array.from({ length: clients }, () => new Redis(addressOf(server)));
    t.teardown(() => all.forEach((redis) => redis.disconnect()));
    await Promise.all(all.map((redis) => redis.ping()));
    const step = await stepOf(all);
    return () => inParallel(jobs, clients, (job, client) => step(all[client]!, job));
  };
  return { title, count, needsRedis: true, prepare };
}

function addressOf({ url }: Server) {
  return { host: "127.0.0.1", port: Number(new URL(url).port) };
}

async function inParallel(count: number, clients: number, step: (job: number, client: number) => Promise<unknown>): Promise<number[]> {
  const times: number[] = [];
  let next = 0;
  const keepGoing = async (_: unknown, client: number): Promise<void> => {
    while (next < count) {
      const startedMs = performance.now();
      await step(next++, client);
      times.push(performance.now() - startedMs);
    }
  };
  await Promise.all(Array.from({ length: clients }, keepGoing));
  return times;
}
