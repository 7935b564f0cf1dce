/** Clients that push numbered jobs and count, with the manual's settings, and that must not notice a planned move of the primary. */
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { createSentinel } from "redis";
import type { Teardown } from "../../support/teardown.ts";
import { needTool } from "../../torture/tools.ts";
import type { PrimaryCluster } from "./cluster.ts";
import { environmentOf, FOLDER, startProgram } from "./programs.ts";
import { keepDoing, Ledger } from "./scenario.ts";
import { BULLMQ, IOREDIS, keepOpen, NODE_REDIS } from "./settings.ts";

type Target = Pick<PrimaryCluster, "name" | "sentinels">;
type Send = (...words: [command: string, ...args: string[]]) => Promise<unknown>;

/** What one client library has pushed, and what its workers have received. */
export class Account extends Ledger {
  readonly received: number[] = [];

  get lost(): number[] {
    const received = new Set(this.received);
    return this.acknowledged.filter((job) => !received.has(job));
  }

  get doubled(): number[] {
    const seen = new Set<number>();
    return this.received.filter((job) => seen.size === seen.add(job).size);
  }
}

function push(t: Teardown, account: Account, send: (job: number) => Promise<unknown>): void {
  let next = 0;
  const step = async (): Promise<void> => {
    await sleep(5);
    const job = next++;
    await send(job);
    account.acknowledged.push(job);
  };
  for (let producers = 0; producers < 3; producers++) keepDoing(t, account, step);
}

/** BRPOP loses a job if its reply is lost, so it shows more than a reliable queue does. */
function pop(t: Teardown, account: Account, key: string, send: Send): void {
  keepDoing(t, account, async () => {
    const reply = (await send("BRPOP", key, "1")) as readonly string[] | null;
    if (reply !== null) account.received.push(Number(reply[1]));
  });
}

function openIoredis(t: Teardown, { name, sentinels }: Target, { note }: Account): Send {
  const client = keepOpen(new Redis({ name, sentinels, ...IOREDIS })).on("error", note);
  t.teardown(() => client.disconnect());
  return (command, ...args) => client.call(command, ...args);
}

async function openNodeRedis(t: Teardown, { name, sentinels }: Target, { note }: Account): Promise<Send> {
  const client = createSentinel({ name, sentinelRootNodes: [...sentinels], ...NODE_REDIS }).on("error", note);
  await client.connect();
  t.teardown(() => client.destroy());
  return (...words) => client.sendCommand(false, words);
}

function startBullmq(t: Teardown, { name, sentinels }: Target, account: Account): void {
  const connection = { name, sentinels, ...BULLMQ };
  const queue = new Queue<number>("moves", { connection }).on("error", account.note);
  const work = ({ data }: { readonly data: number }) => Promise.resolve(account.received.push(data));
  const worker = new Worker<number>("moves", work, { connection, concurrency: 10, removeOnComplete: { count: 0 } }).on(
    "error",
    account.note,
  );
  t.teardown(() => Promise.all([queue.disconnect(), worker.close(true)]));
  push(t, account, (job) => queue.add("job", job).then(() => sleep(50)));
}

export async function startClients(t: Teardown, target: Target): Promise<Record<string, Account>> {
  const accounts = { ioredis: new Account(), "node-redis": new Account(), "redis-py": new Account(), BullMQ: new Account() };
  for (const [key, open] of [
    ["ioredis", openIoredis],
    ["node-redis", openNodeRedis],
  ] as const) {
    const account = accounts[key];
    const producer = await open(t, target, account);
    push(t, account, (job) => producer("LPUSH", key, String(job)));
    pop(t, account, key, await open(t, target, account));
  }
  const python = accounts["redis-py"];
  startProgram(t, python, [needTool("python3-redis"), `${FOLDER}/list_queue.py`, "produce"], environmentOf(target));
  pop(t, python, "jobs", openIoredis(t, target, python));
  startBullmq(t, target, accounts.BullMQ);
  return accounts;
}
