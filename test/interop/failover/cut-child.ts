/**
 * BullMQ, Celery and Sidekiq use three voters, while one of them is cut from its peers but not from the clients. The argument is `primary`
 * or `follower`. The clients ask that node first for the master.
 */
import * as bullmq from "bullmq";
import { sameHash } from "../../support/process-clusters.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { settled, startNodes, votersFlag } from "../../torture/primary/cluster.ts";
import { isInsideNamespace, restartInNamespace, Site } from "../../torture/site.ts";
import { mixedJobs, withSentinels } from "../bullmq/mixed-jobs.ts";
import { onCelery, onSidekiq } from "./popping.ts";
import { play } from "./scenario.ts";

const QUEUES = { BullMQ: mixedJobs(bullmq, withSentinels), Celery: onCelery, Sidekiq: onSidekiq };

/** For each queue and phase. Few, because all queues share the machine. */
const JOBS = 30;

async function playCut(t: Teardown, role: string): Promise<void> {
  const site = await Site.open(t, 3);
  const nodes = await startNodes(t, { count: 3, site, flags: [votersFlag(3)] });
  const primary = await settled(nodes);
  const victim = nodes.find((node) => (node === primary) === (role === "primary"))!;
  const others = nodes.filter((node) => node !== victim);
  const sentinels = [victim, ...others].map(({ machine, port }) => ({ host: machine!.address, port }));
  let [waiting, heal] = [Object.keys(QUEUES).length, undefined as (() => void) | undefined];
  // The cut begins when all queues are ready for it.
  const fail = async (): Promise<void> => {
    if (--waiting === 0) heal = site.cut(victim, others);
    await waitFor("the cut", () => heal !== undefined);
  };
  await withTeardown(async (clients) => {
    const checks = await Promise.all(
      Object.values(QUEUES).map((queue) => play(clients, queue, { name: "mymaster", sentinels, fail }, JOBS)),
    );
    await waitFor(`${victim.name} to refuse clients`, async () => !(await fetch(`${victim.url}/readyz`)).ok, { nodes });
    heal!();
    await settled(nodes);
    await Promise.all(checks.map((checkMore) => checkMore()));
  });
  await sameHash(nodes);
  console.log(`${Object.keys(QUEUES).join(", ")} ran every acknowledged job`);
}

if (isInsideNamespace()) await withTeardown((t) => playCut(t, process.argv[2]!));
else process.exitCode = (await restartInNamespace()).broken.length;
