/**
 * A BullMQ worker that books payments. Any number of workers may run, on any nodes of a cluster with a primary.
 *
 *   node examples/queue/worker.ts ada 8001     its name, and the port of a node
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Worker, type Job } from "bullmq";
import { Redis } from "ioredis";

const [name = "worker", port = "8001"] = process.argv.slice(2);
const connection = new Redis(Number(port), "127.0.0.1", { maxRetriesPerRequest: null });

/** The payment is stored under its job's id, so a second run does not add a second payment. */
async function book({ id, data, attemptsMade }: Job<{ readonly amount: number }>): Promise<void> {
  await callTheBank(id!, data.amount);
  await connection.hset("booked", id!, data.amount);
  await connection.incr("runs");
  if (id === "order-3" && attemptsMade === 0) throw new Error("this run fails after it has booked its payment");
}

/** Simulates an action that cannot be undone. The job's id is an idempotency key: the bank ignores a repeated request. */
async function callTheBank(_id: string, _amount: number): Promise<void> {
  await sleep(20);
}

const worker = new Worker("payments", book, { connection });
worker.on("error", (error) => console.error(`${name}: ${error.message}`));
await worker.waitUntilReady();
console.log(`${name} is ready`);
