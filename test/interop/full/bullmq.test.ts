/** BullMQ, unchanged, on three nodes with `--primary`: its features, then the death of the primary under load, then its features again. */
import test, { type ExecutionContext } from "ava";
import * as bullmq6 from "bullmq";
import * as bullmq5 from "bullmq5";
import { connectResp, itemsOf } from "../../api/redis/resp-client.ts";
import { startTestNode } from "../../support/nodes.ts";
import { withTeardown } from "../../support/teardown.ts";
import { FEATURES, Rig, type BullMq } from "../bullmq/features.ts";
import { mixedJobs, withSentinels, type Route } from "../bullmq/mixed-jobs.ts";
import { startPrimaryCluster, type PrimaryCluster } from "../failover/cluster.ts";
import { throughFailover } from "../failover/scenario.ts";

type Nodes = PrimaryCluster["sentinels"];

async function nodesAnswering(nodes: Nodes, path: string, status: number): Promise<Nodes> {
  const responses = await Promise.all(nodes.map(({ host, port }) => fetch(`http://${host}:${port}${path}`).catch(() => undefined)));
  return nodes.filter((_, at) => responses[at]?.status === status);
}

const throughFollower: Route = async ({ sentinels }) => (await nodesAnswering(sentinels, "/primary", 503))[0]!;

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

async function longQueue(t: ExecutionContext, jobs: number) {
  const { port } = await startTestNode(t);
  const send = await connectResp(t, port);
  const queue = new bullmq6.Queue("long", { connection: { host: "127.0.0.1", port } });
  t.teardown(() => queue.close());
  // Through `add` this would take minutes.
  for (let first = 0; first < jobs; first += 1_000) {
    const ids = Array.from({ length: 1_000 }, (_, at) => String(first + at));
    await Promise.all([...ids.map((id) => send("HSET", `bull:long:${id}`, "name", "job")), send("LPUSH", "bull:long:wait", ...ids)]);
  }
  t.is(await queue.getWaitingCount(), jobs);
  return { queue, send };
}

test.serial("the manual's two ways to empty a queue in steps stay within a script's limits", async (t) => {
  const { queue, send } = await longQueue(t, 3_000);
  t.is((await queue.clean(0, 100, "wait")).length, 100);
  await queue.obliterate({ force: true });
  t.is(await send("DBSIZE"), ":0");
});

test.serial("a queue is drained although its script names over 100,000 keys, and scripts on other keys go on", async (t) => {
  const { queue, send } = await longQueue(t, 17_000);
  let isDrained = false;
  const drained = queue.drain().finally(() => (isDrained = true));
  let scripts = 0;
  while (!isDrained) t.is(await send("EVAL", "return redis.call('INCR', KEYS[1])", "1", "other"), `:${++scripts}`);
  await drained;
  t.true(scripts > 10, `${scripts} scripts`);
  t.deepEqual([await queue.getWaitingCount(), itemsOf(await send("KEYS", "bull:long:[0-9]*"))], [0, []]);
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
