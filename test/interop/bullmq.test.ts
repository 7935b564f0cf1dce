/** BullMQ, unchanged, on three nodes with `--primary`: its features, then the death of the primary under load, then its features again. */
import assert from "node:assert/strict";
import { withTeardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { FEATURES, Rig } from "./bullmq/features.ts";
import { loadBullMq, PACKAGES, VERSIONS, type BullMq, type Closable, type Version } from "./bullmq/library.ts";
import { startPrimaryCluster, type PrimaryCluster } from "./failover/cluster.ts";
import { keepSending, throughFailover, type Queue } from "./failover/scenario.ts";
import { runChecks, type Check, type Section } from "./section.ts";

export const section: Section = {
  what: "BullMQ on three nodes with --primary, before, during and after a failover",
  debian: {},
  npm: PACKAGES,
  async run(print) {
    let isFine = true;
    for (const version of VERSIONS) {
      const bullmq = await loadBullMq(version);
      const hasPassed = await withTeardown(async (t) => {
        const checks = checksOf(bullmq, await startPrimaryCluster(t), ROUTES[version]);
        return runChecks(
          checks.map(({ name, run }) => ({ name: `BullMQ ${version}: ${name}`, run })),
          print,
        );
      });
      isFine &&= hasPassed;
    }
    return isFine;
  },
};

interface Route {
  readonly name: string;
  /** Resolves with the options for ioredis. */
  connect(cluster: PrimaryCluster): Promise<object>;
}

/** A cluster loses its primary once, so each version reaches it in another way. */
const ROUTES: Readonly<Record<Version, Route>> = {
  5: { name: "through a follower", connect: async ({ sentinels }) => (await nodesAnswering(sentinels, "/primary", 503))[0]! },
  6: { name: "with Sentinels", connect: async ({ name, sentinels }) => ({ name, sentinels }) },
};

type Nodes = PrimaryCluster["sentinels"];

async function nodesAnswering(nodes: Nodes, path: string, status: number): Promise<Nodes> {
  const responses = await Promise.all(nodes.map(({ host, port }) => fetch(`http://${host}:${port}${path}`).catch(() => undefined)));
  return nodes.filter((_, at) => responses[at]?.status === status);
}

function checksOf(bullmq: BullMq, cluster: PrimaryCluster, route: Route): Check[] {
  const use = (name: string, nodes: Nodes): Promise<void> =>
    withTeardown(async (t) => {
      const rig = new Rig(t, bullmq, nodes, `${name} on ${new Set(nodes).size}`.replaceAll(" ", "-"));
      await FEATURES[name]!(rig);
      assert.deepEqual(rig.errors, []);
    });
  const useAllOnSurvivors = async (): Promise<void> => {
    const survivors = await nodesAnswering(cluster.sentinels, "/livez", 200);
    assert.equal(survivors.length, 2);
    for (const name of Object.keys(FEATURES)) await use(name, [...survivors, survivors[0]!]);
  };
  return [
    ...Object.keys(FEATURES).map((name) => ({ name, run: () => use(name, cluster.sentinels) })),
    {
      name: `${route.name}, every acknowledged job runs when the primary is killed`,
      run: () => throughFailover(mixedJobs(bullmq, route), async () => cluster),
    },
    { name: "all features on the two nodes that are left", run: useAllOnSurvivors },
  ];
}

/** Jobs of four kinds. One counts as done when the listener has received its event. */
function mixedJobs({ Queue, Worker, QueueEvents, FlowProducer }: BullMq, route: Route): Queue {
  return async (t, cluster, ledger) => {
    const options = { connection: await route.connect(cluster) };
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
