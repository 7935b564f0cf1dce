/** BullMQ, unchanged, on three nodes with `--primary`: its features, then the death of the primary under load, then its features again. */
import test, { type ExecutionContext } from "ava";
import * as bullmq6 from "bullmq";
import * as bullmq5 from "bullmq5";
import { withTeardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { FEATURES, Rig, type BullMq, type Closable } from "./bullmq/features.ts";
import { startPrimaryCluster, type PrimaryCluster } from "./failover/cluster.ts";
import { keepSending, throughFailover, type Queue } from "./failover/scenario.ts";

type Nodes = PrimaryCluster["sentinels"];

async function nodesAnswering(nodes: Nodes, path: string, status: number): Promise<Nodes> {
  const responses = await Promise.all(nodes.map(({ host, port }) => fetch(`http://${host}:${port}${path}`).catch(() => undefined)));
  return nodes.filter((_, at) => responses[at]?.status === status);
}

/** Resolves with the options for ioredis. */
type Route = (cluster: PrimaryCluster) => Promise<object>;

const throughFollower: Route = async ({ sentinels }) => (await nodesAnswering(sentinels, "/primary", 503))[0]!;
const withSentinels: Route = async ({ name, sentinels }) => ({ name, sentinels });

// A cluster loses its primary once, so each version reaches it in another way.
const VERSIONS = [
  ["BullMQ 5, through a follower", bullmq5 as unknown as BullMq, throughFollower],
  ["BullMQ 6, with Sentinels", bullmq6, withSentinels],
] as const;

for (const [name, bullmq, route] of VERSIONS)
  test.serial(`${name}: every acknowledged job runs when the primary is killed, and all features work before and after`, async (t) => {
    const cluster = await startPrimaryCluster(t);
    await useAllFeatures(t, bullmq, cluster.sentinels);
    await throughFailover(t, mixedJobs(bullmq, route), cluster);
    const survivors = await nodesAnswering(cluster.sentinels, "/livez", 200);
    t.is(survivors.length, 2);
    await useAllFeatures(t, bullmq, [...survivors, survivors[0]!]);
  });

async function useAllFeatures(t: ExecutionContext, bullmq: BullMq, nodes: Nodes): Promise<void> {
  for (const [feature, use] of Object.entries(FEATURES)) {
    const name = `${feature} on ${new Set(nodes).size} nodes`;
    await withTeardown(async (each) => {
      const rig = new Rig(each, bullmq, nodes, name.replaceAll(" ", "-"));
      await t.notThrowsAsync(use(rig), name);
      t.deepEqual(rig.errors, [], name);
    });
  }
}

/** Jobs of four kinds. One counts as done when the listener has received its event. */
function mixedJobs({ Queue, Worker, QueueEvents, FlowProducer }: BullMq, route: Route): Queue {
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
    const events = keep(new QueueEvents("jobs", { ...options, lastEventId: "0-0" }));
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
