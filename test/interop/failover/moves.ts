/** Clients that push numbered jobs and pop them, with the manual's settings, and that must not notice a planned move or stop. */
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker, type ConnectionOptions } from "bullmq";
import { Cluster, Redis } from "ioredis";
import { Redis as Redis5 } from "ioredis5";
import { createSentinel } from "redis";
import type { Teardown } from "../../support/teardown.ts";
import { needTool } from "../../torture/tools.ts";
import { Account } from "./account.ts";
import type { PrimaryCluster } from "./cluster.ts";
import { environmentOf, FOLDER, startProgram } from "./programs.ts";
import { keepDoing } from "./scenario.ts";
import { BULLMQ, IOREDIS, keepOpen, NODE_REDIS } from "./settings.ts";

type Target = Pick<PrimaryCluster, "name" | "sentinels">;
type Send = (...words: [command: string, ...args: string[]]) => Promise<unknown>;
type Open = (account: Account) => Send | Promise<Send>;

/** Several producers outrun one worker. With a growing queue, no worker would ever wait in BRPOP. */
const BACKLOG_MAX = 10;

function push(t: Teardown, account: Account, send: (job: number) => Promise<unknown>): void {
  let next = 0;
  const step = async (): Promise<void> => {
    await sleep(5);
    if (account.backlog > BACKLOG_MAX) return;
    const job = next++;
    await send(job);
    account.acknowledged.push(job);
  };
  for (let producers = 0; producers < 2; producers++) keepDoing(t, account, step);
}

/** BRPOP loses a job if its reply is lost, so it shows more than a reliable queue does. */
function pop(t: Teardown, account: Account, key: string, send: Send): void {
  keepDoing(t, account, async () => {
    const reply = (await send("BRPOP", key, "1")) as readonly string[] | null;
    if (reply !== null) account.received.push(Number(reply[1]));
  });
}

async function startList(t: Teardown, key: string, open: Open): Promise<Account> {
  const account = new Account(key);
  const producer = await open(account);
  push(t, account, (job) => producer("LPUSH", key, String(job)));
  pop(t, account, key, await open(account));
  return account;
}

function onIoredis(t: Teardown, create: () => Redis | Cluster): Open {
  return ({ note }) => {
    const client = create();
    client.on("error", note);
    t.teardown(() => client.disconnect());
    return (command, ...args) => client.call(command, ...args);
  };
}

function onNodeRedis(t: Teardown, { name, sentinels }: Target): Open {
  return async ({ note }) => {
    const client = createSentinel({ name, sentinelRootNodes: [...sentinels], ...NODE_REDIS }).on("error", note);
    await client.connect();
    t.teardown(() => client.destroy());
    return (...words) => client.sendCommand(false, words);
  };
}

/** With ioredis 5, the `socketTimeout` of a closed connection later breaks the next one, in the middle of its commands. */
function startBullmq(t: Teardown, target: Target): Account {
  const account = new Account("BullMQ");
  const open = (): ConnectionOptions => {
    const client = new Redis({ ...target, ...BULLMQ, maxRetriesPerRequest: null });
    t.teardown(() => client.disconnect());
    return client;
  };
  const queue = new Queue<number>("moves", { connection: open() }).on("error", account.note);
  const work = ({ data }: { readonly data: number }) => Promise.resolve(account.received.push(data));
  const options = { connection: open(), concurrency: 10, removeOnComplete: { count: 0 } };
  const worker = new Worker<number>("moves", work, options).on("error", account.note);
  t.teardown(() => worker.close(true));
  push(t, account, (job) => queue.add("job", job));
  return account;
}

const LARGE = "x".repeat(100_000);
const SLOW_PUSH = "for at = 1, 2e6 do end return redis.call('LPUSH', KEYS[1], ARGV[1])";

/** Ways to push a job that keep a command unanswered for long. */
const HEAVY_PUSHES: Record<string, (client: Redis, key: string, job: number) => Promise<unknown>> = {
  transactions: (client, key, job) => client.multi().incr(`${key}:count`).lpush(key, job).exec(),
  "large pipelines": (client, key, job) =>
    Promise.all([...Array.from({ length: 10 }, () => client.set(`${key}:load`, LARGE)), client.lpush(key, job)]),
  "slow scripts": (client, key, job) => client.eval(SLOW_PUSH, 1, key, job),
};

/** Sends a push and closes its side, as `nc -N` does. A job counts as acknowledged only with its reply. */
async function pushAndClose(port: number, key: string, job: number): Promise<void> {
  const socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true }).end(`LPUSH ${key} ${job}\r\n`);
  const reply = await text(socket);
  if (!reply.startsWith(":")) throw new Error(`the reply is ${JSON.stringify(reply)}`);
}

async function startHeavyClients(t: Teardown, target: Target, open: Open): Promise<Account[]> {
  const client = keepOpen(new Redis({ ...target, ...IOREDIS })).on("error", () => undefined);
  t.teardown(() => client.disconnect());
  const senders = Object.entries(HEAVY_PUSHES).map(([key, send]) => [key, (job: number) => send(client, key, job)] as const);
  const closing = (job: number) => pushAndClose(target.sentinels[job % target.sentinels.length]!.port, "closing", job);
  const accounts: Account[] = [];
  for (const [key, send] of [...senders, ["closing", closing] as const]) {
    const account = new Account(key);
    // At full speed they would starve the other clients.
    push(t, account, (job) => send(job).finally(() => sleep(100)));
    pop(t, account, key, await open(account));
    accounts.push(account);
  }
  return accounts;
}

export async function startSentinelClients(t: Teardown, target: Target): Promise<Account[]> {
  const ioredis5 = onIoredis(t, () => keepOpen(new Redis5({ ...target, ...IOREDIS }) as unknown as Redis));
  const ioredis6 = onIoredis(t, () => keepOpen(new Redis({ ...target, ...IOREDIS })));
  const python = new Account("redis-py");
  startProgram(t, python, [needTool("python3-redis"), `${FOLDER}/list_queue.py`, "produce"], environmentOf(target));
  pop(t, python, "jobs", await ioredis5(python));
  const lists = Object.entries({ "ioredis 5": ioredis5, "ioredis 6": ioredis6, "node-redis": onNodeRedis(t, target) });
  const plain = await Promise.all(lists.map(([key, open]) => startList(t, key, open)));
  return [...plain, python, startBullmq(t, target), ...(await startHeavyClients(t, target, ioredis6))];
}

/** Each of them waits for its node to return, and then sends again what was not answered. */
export function startClientsAtEachNode(t: Teardown, ports: readonly number[]): Promise<Account[]> {
  const openAt = (port: number) => onIoredis(t, () => new Redis(port, "127.0.0.1", { maxRetriesPerRequest: null }));
  return Promise.all(ports.map((port, at) => startList(t, `ioredis at node${at + 1}`, openAt(port))));
}

export function startClusterClients(t: Teardown, ports: readonly number[]): Promise<Account[]> {
  const open = onIoredis(t, () => new Cluster(ports.map((port) => ({ host: "127.0.0.1", port }))));
  return Promise.all(ports.map((_, at) => startList(t, `cluster client ${at + 1}`, open)));
}
