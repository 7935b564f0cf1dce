/**
 * Adds a job for each order, and waits until the workers have finished them.
 *
 *   node examples/queue/add.ts 8003 1 2 3     the port of a node, and the numbers of the orders
 */
import { Queue, QueueEvents } from "bullmq";
import { Redis } from "ioredis";

const [port = "8001", ...orders] = process.argv.slice(2);
const connection = new Redis(Number(port), "127.0.0.1", { maxRetriesPerRequest: null });
const queue = new Queue("payments", { connection });
const events = new QueueEvents("payments", { connection, lastEventId: "0-0" });

for (const order of orders) {
  // BullMQ ignores a job whose id it already has.
  const job = await queue.add("payment", { amount: 10 }, { jobId: `order-${order}`, attempts: 3 });
  await job.waitUntilFinished(events);
  console.log(`${job.id} is finished`);
}

await Promise.all([events.close(), queue.close()]);
connection.disconnect();
