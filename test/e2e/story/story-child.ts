/**
 * Plays the guide on three machines, beside an application that accounts for every job. The arguments are the folder that story.test.ts
 * has prepared, and the name of the previous release's tarball.
 */
import assert from "node:assert/strict";
import { Site } from "../../torture/site.ts";
import { Application, PRODUCERS, WORKERS_PER_NODE, type Report } from "./application.ts";
import * as chapters from "./chapters.ts";
import { Cluster, NAMES } from "./cluster.ts";
import { examplesNotRun, follow } from "./guide.ts";

/** The most that a chapter may cost. The counter never loses an acknowledged increment. */
interface Cost {
  readonly lost: number;
  readonly doubled: number;
  readonly surplus: number;
  readonly errors: number;
}

const NOTHING: Cost = { lost: 0, doubled: 0, surplus: 0, errors: 0 };

/** Its workers lose the jobs that were on their way, and its producer resends one push. The guide's client is elsewhere. */
const FOLLOWER_DIES: Cost = { ...NOTHING, lost: WORKERS_PER_NODE, doubled: 1 };

/** One response has at most the jobs that were pushed together. A primary that went on popping would lose one for each worker. */
const FOLLOWER_FREEZES: Cost = { ...FOLLOWER_DIES, lost: PRODUCERS + 1 };

/** Each client has one write without an answer, and so has the worker that was given its job. */
const PRIMARY_FAILS: Cost = { lost: 2 * PRODUCERS, doubled: PRODUCERS, surplus: 1, errors: Infinity };

/** The jobs that waited during the backup return with it. */
const RESTORE: Cost = { ...NOTHING, doubled: 2 * PRODUCERS, errors: Infinity };

function isWithin(cost: Cost, { lost, doubled, surplus, errors }: Report): boolean {
  const isCounted = surplus >= 0 && surplus <= cost.surplus;
  // voters.md tells the clients of a stopping node to expect these. Nothing is written then.
  const unexpected = errors.filter((error) => !/(?:LOADING|UNBLOCKED) this node is stopping/.test(error));
  return isCounted && lost.length <= cost.lost && doubled.length <= cost.doubled && unexpected.length <= cost.errors;
}

/** Resolves with the chapters that cost too much. */
async function play(cluster: Cluster, olderTarball: string): Promise<string[]> {
  await chapters.deploy(cluster, olderTarball);
  await chapters.importFromRedis(cluster);
  const application = await Application.start(cluster.desk, NAMES);
  assert.deepEqual(await application.redis.lrange("jobs", 0, 1), ["imported", "send mail"]);

  const tooCostly: string[] = [];
  const chapter = async (title: string, cost: Cost, step: (cluster: Cluster, application: Application) => Promise<unknown>) => {
    await application.moreJobs();
    await step(cluster, application);
    await cluster.untilAllCount();
    await application.moreJobs();
    const report = await application.whileIdle(() => cluster.untilHealthy().then(() => application.report()));
    console.log(`${Math.round(process.uptime())} s, ${title}: ${JSON.stringify({ ...report, errors: [...new Set(report.errors)] })}`);
    if (!isWithin(cost, report)) tooCostly.push(title);
  };
  const counter = async (): Promise<number> => Number(await application.redis.get("counter"));

  await chapter("the way back", NOTHING, () => chapters.upgradeOneAndGoBack(cluster, olderTarball));
  await chapter("the upgrade", NOTHING, chapters.upgrade);
  await follow(cluster.servers[0]!, "upgrading", "--version");
  const before = await counter();
  await chapter("a backup", NOTHING, chapters.backUp);
  const after = await counter();
  await chapter("two handovers", NOTHING, chapters.handOver);
  await chapter("a rolling restart", NOTHING, chapters.restartAll);
  await chapter("a frozen follower", FOLLOWER_FREEZES, chapters.freezeFollower);
  await chapter("a killed primary", PRIMARY_FAILS, chapters.killPrimary);
  await chapter("a replaced machine", FOLLOWER_DIES, chapters.replaceMachine);
  await chapter("a mistake", NOTHING, chapters.undoMistake);
  await chapter("a restore", RESTORE, () => chapters.restore(cluster, application, [before, after]));
  return tooCostly;
}

const [home, olderTarball] = process.argv.slice(2) as [string, string];
// The namespaces end with this process, so nothing needs a teardown.
const cluster = new Cluster(home, await Site.open({ teardown: () => undefined }, NAMES.length));
try {
  assert.deepEqual(await play(cluster, olderTarball), []);
  // Voters need no repair by hand. manual.test.ts runs that command.
  assert.match(examplesNotRun().join("\n"), /^mistakes\.md: concord repair .*$/);
  process.exit(0);
} catch (error) {
  for (const { name, journal } of cluster.servers) console.log(`${name}:\n${journal.split("\n").slice(-25).join("\n")}`);
  console.log(error);
  process.exit(1);
}
