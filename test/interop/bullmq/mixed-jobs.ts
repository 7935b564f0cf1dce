/** A BullMQ producer and worker for the failover scenario. */
import { waitFor } from "../../support/wait.ts";
import type { PrimaryCluster } from "../failover/cluster.ts";
import { keepSending, type Queue } from "../failover/scenario.ts";
import { BULLMQ } from "../failover/settings.ts";
import type { BullMq, Closable } from "./features.ts";

/** Resolves with the options for ioredis. */
export type Route = (cluster: PrimaryCluster) => Promise<object>;

export const withSentinels: Route = async ({ name, sentinels }) => ({ name, sentinels, ...BULLMQ });

/** Jobs of four kinds. One counts as done when the listener has received its event. */
export function mixedJobs({ Queue, Worker, QueueEvents, FlowProducer }: BullMq, route: Route): Queue {
  return async (t, cluster, ledger) => {
    const options = { connection: await route(cluster) };
    const keep = <Part extends Closable>(part: Part): Part => {
      t.teardown(() => part.close(true));
      return part.on("error", ledger.note);
    };
    const [queue, flows] = [keep(new Queue("jobs", options)), keep(new FlowProducer(options))];
    // A job whose worker never got the reply is found by the check for stalled jobs, by default after a minute.
    const settings = { ...options, concurrency: 10, stalledInterval: 2_000, lockDuration: 10_000, maxStalledCount: 10 };
    const process = ({ data: { n }, attemptsMade }: { data: { n: number }; attemptsMade: number }): Promise<number> =>
      n % 4 === 2 && attemptsMade === 0 ? Promise.reject(new Error("the first attempt fails")) : Promise.resolve(n);
    const worker = keep(new Worker("jobs", process, settings));
    const events = new QueueEvents("jobs", { ...options, lastEventId: "0-0" }).on("error", ledger.note);
    // Not awaited: during a reconnection it never settles, on Redis too. ioredis reconnects once more, `socketTimeout` after a fault.
    t.teardown(() => void events.close().catch(ledger.note));
    events.on("completed", ({ returnvalue }: { readonly returnvalue: number }) => ledger.done.add(returnvalue));
    await worker.waitUntilReady();
    await waitFor("the worker to be listed", async () => (await queue.getWorkersCount()) === 1);
    keepSending(t, ledger, (n) => {
      // A follower answers UNKNOWN for a result that was on its way to the primary, and BullMQ counts that as a failed attempt.
      const opts = { attempts: 3, ...[{ priority: 1 + (n % 3) }, { delay: 300 }, { backoff: 100 }][n % 4] };
      const job = { name: "job", queueName: "jobs", data: { n }, opts };
      return n % 4 < 3 ? queue.add(job.name, job.data, opts) : flows.add({ ...job, children: [{ ...job, data: { n: -1 } }] });
    });
  };
}
