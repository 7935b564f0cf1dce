/**
 * A worker that processes jobs from a queue. It books each payment under its job's number. Any number of workers may run.
 *
 *   node --import=tsx examples/queue/worker.ts ada http://localhost:8001 http://localhost:8002     its name, and the nodes
 *
 * Give all workers the same first node. In your own program, import from "concord/client".
 */
import { setTimeout as sleep } from "node:timers/promises";
import { ClientError, connect } from "../../lib/client/sdk/connect.ts";

interface Job {
  readonly amount: number;
}

interface Schema {
  /** Pending jobs. */
  [job: `job/${string}`]: Job;
  /** The name of the worker that has reserved the job. */
  [claim: `claim/${string}`]: string;
  [payment: `payment/${string}`]: number;
  /** The total number of job runs, by all workers. */
  runs: number;
}

/** Must be longer than a job takes. If a worker crashes, another worker can claim its job after this time. */
const CLAIM_MS = 10_000;
/** The worker only watches jobs, so it has to poll to notice expired claims. */
const POLL_INTERVAL_MS = 1_000;

const [name = "worker", ...nodes] = process.argv.slice(2);
const store = connect<Schema>({ nodes });
const jobs = store.mirror({ prefix: "job/" });
await jobs.ready;
console.log(`${name} is ready`);

let wake = (): void => undefined;
jobs.subscribe(() => wake());
for (;;) {
  const changed = new Promise<void>((resolve) => (wake = resolve));
  // A random order makes it unlikely that two workers try the same job.
  for (const key of [...jobs.keys()].sort(() => Math.random() - 0.5)) {
    if (!jobs.has(key)) continue;
    // After a node or network failure the job stays in the queue, and the next round retries it.
    await work(key.slice("job/".length)).catch((error: unknown) => console.error(`${name}: ${String(error)}`));
  }
  await Promise.race([changed, sleep(POLL_INTERVAL_MS)]);
}

async function work(id: string): Promise<void> {
  if (!(await claim(id))) return;
  // Read the job again: another worker may have just finished it.
  const job = await store.get(`job/${id}`);
  if (job === undefined) return void (await store.delete(`claim/${id}`));
  await callTheBank(id, job);
  // The batch is atomic. The payment's key contains the job's number, so a second run does not add a second payment.
  await store.batch([
    { op: "put", key: `payment/${id}`, value: job.amount },
    { op: "increment", key: "runs", by: 1 },
    { op: "delete", key: `job/${id}` },
    { op: "delete", key: `claim/${id}` },
  ]);
  console.log(`${name} has booked ${id}`);
}

/** Succeeds for only one of the workers that use the same node. Two different nodes may both grant the claim. */
async function claim(id: string): Promise<boolean> {
  try {
    await store.put(`claim/${id}`, name, { ifAbsent: true, ttlMs: CLAIM_MS });
    return true;
  } catch (error) {
    if (error instanceof ClientError && error.code === "condition-failed") return false;
    throw error;
  }
}

/** Simulates an action that cannot be undone. The job's number is an idempotency key: the bank ignores a repeated request. */
async function callTheBank(_id: string, _job: Job): Promise<void> {
  await sleep(20);
}
