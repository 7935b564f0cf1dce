/**
 * A worker that takes jobs out of a queue: it books payments, each under the number of its job. Any number of workers may run.
 *
 *   node --import=tsx examples/queue/worker.ts ada http://localhost:8001 http://localhost:8002     its name, and the nodes: for all workers the same first
 *
 * In a program of your own the import is "concord/client".
 */
import { setTimeout as sleep } from "node:timers/promises";
import { ClientError, connect } from "../../lib/client/sdk/connect.ts";

interface Job {
  readonly amount: number;
}

interface Schema {
  /** What is still to be done. */
  [job: `job/${string}`]: Job;
  /** Who is at it. */
  [claim: `claim/${string}`]: string;
  [payment: `payment/${string}`]: number;
  /** How many times some worker has done some job. */
  runs: number;
}

/** Longer than a job takes. Who has crashed holds a job for so long, and then another one does it. */
const CLAIM_MS = 10_000;
/** Claims end without a word to us. */
const LOOK_AGAIN_MS = 1_000;

const [name = "worker", ...nodes] = process.argv.slice(2);
const store = connect<Schema>({ nodes });
const jobs = store.mirror({ prefix: "job/" });
await jobs.ready;
console.log(`${name} is ready`);

let wake = (): void => undefined;
jobs.subscribe(() => wake());
for (;;) {
  const news = new Promise<void>((resolve) => (wake = resolve));
  // In an order of its own, so that workers seldom reach for the same job.
  for (const key of [...jobs.keys()].sort(() => Math.random() - 0.5)) {
    if (!jobs.has(key)) continue;
    // A node that is gone, or the network: the job is still there, and the next round finds it.
    await work(key.slice("job/".length)).catch((error: unknown) => console.error(`${name}: ${String(error)}`));
  }
  await Promise.race([news, sleep(LOOK_AGAIN_MS)]);
}

async function work(id: string): Promise<void> {
  if (!(await claim(id))) return;
  // Asked again: the worker that had it before may have finished just now.
  const job = await store.get(`job/${id}`);
  if (job === undefined) return void (await store.delete(`claim/${id}`));
  await callTheBank(id, job);
  // All of it or nothing. The payment bears the job's number: booked twice it is there once.
  await store.batch([
    { op: "put", key: `payment/${id}`, value: job.amount },
    { op: "increment", key: "runs", by: 1 },
    { op: "delete", key: `job/${id}` },
    { op: "delete", key: `claim/${id}` },
  ]);
  console.log(`${name} has booked ${id}`);
}

/** True for one of all who ask the same node. Two nodes, asked at the same moment or while they are apart, both say yes. */
async function claim(id: string): Promise<boolean> {
  try {
    await store.put(`claim/${id}`, name, { ifAbsent: true, ttlMs: CLAIM_MS });
    return true;
  } catch (error) {
    if (error instanceof ClientError && error.code === "condition-failed") return false;
    throw error;
  }
}

/** Stands for what cannot be taken back. It is told the job's number too, and does nothing when it has seen it: banks and mail services take such a key. */
async function callTheBank(_id: string, _job: Job): Promise<void> {
  await sleep(20);
}
