/** The loads of the benchmark. Each gets a fresh server, and records one or more rows. */
import { EventEmitter, once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { command, VALUE } from "../cluster/clients.ts";
import { CLIENTS } from "../cluster/redis-programs.ts";
import { median } from "../measure.ts";
import type { RedisClient } from "./connections.ts";
import { repeatFor, type Round, type Trial } from "./trial.ts";

/** The messages or changes of one fan-out. */
const BURST = 200;
const KEYS = Array.from({ length: BURST }, (_, at) => `conf/${at}`);
const CHANNELS_EACH = 10;
const BLOCK_SECONDS = 2;
const JOB_EVERY_MS = 10;
export const BUSY_CLIENTS = 400;

export interface ClientLoad {
  readonly run: (trial: Trial) => Promise<void>;
  readonly hasWatchers?: true;
}

export const LOADS = {
  publish: { run: publish },
  "key-events": { run: keyEvents },
  watch: { run: watch, hasWatchers: true },
  subscribe: { run: subscribe },
  info: { run: connectWithInfo },
  brpop: { run: blockedWorkers },
  group: { run: groupConsumers },
  "idle-clients": { run: (trial) => idle(trial, "client", () => trial.connect("PING")) },
  "idle-subscribers": { run: (trial) => idle(trial, "subscriber", (at) => trial.connect("SUBSCRIBE", `user:${at}`)) },
  "idle-watchers": { run: (trial) => idle(trial, "watcher", (at) => trial.dialer.watch(`user/${at}/`)), hasWatchers: true },
  storm: { run: storm },
  "short-lived": { run: shortLived },
} satisfies Record<string, ClientLoad>;

async function publish(trial: Trial): Promise<void> {
  const publisher = await trial.connect("PING");
  const subscribers = await trial.openMany(() => trial.connect("SUBSCRIBE", "news"));
  const burst = KEYS.map(() => ["PUBLISH", "news", VALUE]);
  const round = fanOut(subscribers, BURST * command("message", "news", VALUE).length, () => publisher.pipeline(burst));
  await trial.cpu("delivery, in a burst on one channel", round);
  await trial.waits("burst on one channel", round);
}

async function keyEvents(trial: Trial): Promise<void> {
  const channel = "__keyevent@0__:set";
  const writer = await trial.connect("CONFIG", "SET", "notify-keyspace-events", "KEA");
  const subscribers = await trial.openMany(() => trial.connect("SUBSCRIBE", channel));
  const bytes = KEYS.map((key) => command("message", channel, key)).join("").length;
  const round = fanOut(subscribers, bytes, () => writer.call("MSET", ...KEYS.flatMap((key) => [key, VALUE])));
  await trial.cpu("delivery of a key event", round);
  await trial.waits("key events", round);
}

async function watch(trial: Trial): Promise<void> {
  const watchers = await trial.openMany(() => trial.dialer.watch("conf/"));
  let version = 0;
  const round = fanOut(watchers, BURST, () => {
    version++;
    return trial.dialer.http("/store", JSON.stringify(KEYS.map((key) => ({ key, value: `${version}${VALUE}` }))));
  });
  await trial.cpu(`watcher and event, for ${BURST} changes`, round);
  await trial.waits("changes for watchers", round);
}

/** A round ends when each reader has skipped `amount`: bytes for subscribers, events for watchers. */
function fanOut(readers: readonly { skip(amount: number): Promise<void> }[], amount: number, send: () => Promise<unknown>): Round {
  return async () => {
    await Promise.all([...readers.map((reader) => reader.skip(amount)), send()]);
    return BURST * readers.length;
  };
}

async function subscribe(trial: Trial): Promise<void> {
  await trial.connect("CONFIG", "SET", "notify-keyspace-events", "KEA");
  const clients = await trial.openMany(async (at) => {
    const client = trial.dialer.redis();
    await client.pipeline(Array.from({ length: CHANNELS_EACH }, (_, channel) => ["SUBSCRIBE", `user:${at}:${channel}`]));
    return client;
  });
  await trial.cpu("subscription or its end, with key events on", async () => {
    // Ending it keeps the number of channels the same in each round.
    for (const name of ["SUBSCRIBE", "UNSUBSCRIBE"]) await Promise.all(clients.map((client, at) => client.call(name, `room:${at}`)));
    return 2 * clients.length;
  });
}

async function connectWithInfo(trial: Trial): Promise<void> {
  await trial.cpu("connect with INFO", async () => {
    const clients = await trial.openMany(() => trial.connect("INFO"));
    await Promise.all(clients.map((client) => client.close()));
    return clients.length;
  });
}

function blockedWorkers(trial: Trial): Promise<void> {
  return work(trial, "job for one of the BRPOP workers", ["LPUSH", "jobs", VALUE], () => ["BRPOP", "jobs", String(BLOCK_SECONDS)]);
}

async function groupConsumers(trial: Trial): Promise<void> {
  await trial.connect("XGROUP", "CREATE", "jobs", "group", "$", "MKSTREAM");
  const options = ["COUNT", "1", "BLOCK", String(1_000 * BLOCK_SECONDS), "STREAMS", "jobs", ">"];
  const take = (at: number) => ["XREADGROUP", "GROUP", "group", `consumer${at}`, ...options];
  await work(trial, "record for one of a group's consumers", ["XADD", "jobs", "*", "job", VALUE], take);
}

/** All clients block for a job, again after each timeout. The next job is added when a worker has the last one. */
async function work(trial: Trial, row: string, add: readonly string[], take: (at: number) => readonly string[]): Promise<void> {
  const producer = await trial.connect("PING");
  const workers = await trial.openMany(() => trial.connect("PING"));
  const jobs = new EventEmitter();
  const takeJobs = async (worker: RedisClient, at: number): Promise<never> => {
    // Timeouts that all end together would fall either inside or outside the measured time.
    await sleep((1_000 * BLOCK_SECONDS * at) / workers.length);
    for (;;) if ((await worker.call(...take(at))).includes(VALUE)) jobs.emit("taken");
  };
  const round = async (): Promise<number> => {
    await Promise.all([once(jobs, "taken"), producer.call(...add), sleep(JOB_EVERY_MS)]);
    return 1;
  };
  const measure = async (): Promise<void> => {
    await repeatFor(BLOCK_SECONDS / 2, round);
    await trial.cpu(row, round, Math.max(BLOCK_SECONDS, trial.seconds));
  };
  await Promise.race([...workers.map(takeJobs), measure()]);
}

async function idle(trial: Trial, kind: string, open: (at: number) => Promise<{ close(): Promise<void> }>): Promise<void> {
  const active = await trial.openMany(() => trial.connect("PING"), CLIENTS);
  const roundOf = (...words: readonly string[]): Round => {
    return async () => (await Promise.all(active.map((client) => client.call(...words)))).length;
  };
  const get = roundOf("GET", "greeting");
  // What a server allocates once, for its first requests and the first such client, is not the memory of a client.
  await (await open(0)).close();
  await repeatFor(trial.seconds / 2, get);
  const clients = await trial.memory(`idle ${kind}`, () => trial.openMany(open));
  await trial.cpu(`GET beside idle ${kind}s`, get);
  await trial.cpu(`SET beside idle ${kind}s`, roundOf("SET", "greeting", VALUE));
  await trial.waits(`all ${kind}s disconnect`, async () => {
    await Promise.all(clients.map((client) => client.close()));
    await trial.untilQuiet();
  });
}

async function storm(trial: Trial): Promise<void> {
  const busy = await trial.openMany(() => trial.connect("PING"), BUSY_CLIENTS);
  const write = async (client: RedisClient, at: number): Promise<never> => {
    for (let count = 0; ; count++) await client.call("HSET", `user:${at}`, `field${count % 100}`, VALUE);
  };
  const measure = async (): Promise<void> => {
    await sleep(500 * trial.seconds);
    await trial.waits("storm of connects", async () => {
      const beganMs = performance.now();
      await Promise.all(Array.from({ length: trial.clients }, () => trial.connect("PING")));
      trial.record("wait", "storm of connects: its last client", performance.now() - beganMs);
    });
  };
  await Promise.race([...busy.map(write), measure()]);
}

async function shortLived(trial: Trial): Promise<void> {
  await trial.openMany(() => trial.connect("PING"));
  const request = async (): Promise<number> => {
    await (await trial.connect("GET", "greeting")).close();
    return 1;
  };
  const load = async (seconds: number): Promise<number> => {
    const beganMs = performance.now();
    const counts = await Promise.all(Array.from({ length: CLIENTS }, () => repeatFor(seconds, request)));
    return (1_000 * counts.reduce((sum, count) => sum + count)) / (performance.now() - beganMs);
  };
  const latency = async (when: string, during: () => Promise<unknown>): Promise<void> => {
    const waits = (await trial.beside(["open connection"], during))[0]!;
    if (typeof waits === "string") throw new Error(waits);
    trial.record("latency", `a client that stays, ${when}: median, ms`, median(waits));
    trial.record("latency", `a client that stays, ${when}: longest, ms`, waits.at(-1)!);
  };
  await load(trial.seconds / 2);
  await latency("without them", () => sleep(1_000 * trial.seconds));
  await latency("with them", async () => trial.record("latency", "their requests per second", await load(trial.seconds)));
}
