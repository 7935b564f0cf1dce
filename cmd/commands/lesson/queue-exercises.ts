/** The exercises of the lessons on a queue: through a failover, and through a cut cable. */
import { votersInEffect } from "../../../lib/client/doctor/voter-findings.ts";
import { downDuringWrite, stoppedDuringWrite, type ClusterView, type Missing } from "./cluster-view.ts";
import type { Exercise } from "./exercises.ts";
import { listed } from "../../../lib/client/doctor/wording.ts";

/** Both lessons number their jobs with this counter. The first sends four. */
const COUNTER = "last-job";
const JOBS_MIN = 4;

function withPrimary(goal: string, judge: (view: ClusterView) => Promise<Missing>): Exercise {
  return {
    goal,
    check: async (view) =>
      view.nodes[0]?.status?.primary === undefined
        ? "these nodes have no primary: start them with the command of this lesson"
        : judge(view),
  };
}

async function listAt(view: ClusterView, key: string): Promise<string[]> {
  const value = (await view.read(key))?.value;
  return Array.isArray(value) ? value.map(String) : [];
}

async function allJobsAreDone(view: ClusterView): Promise<Missing> {
  const last = Number((await view.read(COUNTER))?.value ?? 0);
  if (!(last >= JOBS_MIN)) return `${COUNTER} has not reached ${JOBS_MIN}: send the jobs of the lesson first`;
  for (const key of ["jobs", "working"]) {
    const left = await listAt(view, key);
    if (left.length > 0) return `${key} still holds ${listed(left)}`;
  }
  const done = await listAt(view, "done");
  for (let number = 1; number <= last; number++) {
    const times = done.filter((job) => job === `job${number}`).length;
    if (times !== 1) return times === 0 ? `job${number} is in no list, so it is lost` : `job${number} is in done ${times} times`;
  }
  return undefined;
}

async function firstNodeIsBack(view: ClusterView): Promise<Missing> {
  const node = view.nodes.find(({ name }) => name === "node1");
  const primary = node?.status?.primary;
  if (node === undefined || primary === undefined) return "node1 is not running";
  const why = await view.why(COUNTER);
  if (why.writes.length === 0 || !stoppedDuringWrite(view, why).includes(node))
    return "node1 was not away while the last job was numbered: kill it, wait until the others notice, send a job, and start it again";
  if (primary.role !== "primary") return "node1 is back, but a node that returns does not take the role by itself";
  return primary.hasSecondCopy ? undefined : "node1 has no second copy: start the other nodes, and check again in a moment";
}

export const QUEUE: readonly Exercise[] = [
  withPrimary("Every job is in done once, and none is left in jobs or working.", allJobsAreDone),
  withPrimary("node1 is back, and is the primary again, with a second copy.", firstNodeIsBack),
];

const ORDERS = ["apples", "bread", "cheese", "dates", "eggs", "figs"];

function withVoters(goal: string, judge: (view: ClusterView) => Promise<Missing>): Exercise {
  return {
    goal,
    async check(view) {
      const report = view.nodes[0]?.status?.primary;
      if (votersInEffect(report) === undefined) return "these nodes have no voters: start them with the second command of this lesson";
      return report?.whyCutOff ?? judge(view);
    },
  };
}

async function allOrdersAreStored(view: ClusterView): Promise<Missing> {
  const stored = Object.values((await view.read("orders"))?.value ?? {});
  const missing = ORDERS.filter((one) => !stored.includes(one));
  const repeated = ORDERS.filter((one) => stored.indexOf(one) < stored.lastIndexOf(one));
  if (missing.length > 0) return `no job orders ${listed(missing)}`;
  return repeated.length > 0 ? `more than one job orders ${listed(repeated)}` : undefined;
}

async function majorityWentOn(view: ClusterView): Promise<Missing> {
  const down = view.nodes.filter(({ state }) => state === "down");
  if (down.length === 0) return "all voters are up";
  const why = await view.why(COUNTER);
  const wasDown = why.writes.length > 0 && downDuringWrite(view, why).some((node) => down.includes(node));
  return wasDown ? undefined : "no job was sent since the others noticed that it is down";
}

export const CUT_CABLE: readonly Exercise[] = [
  withVoters("Each of the six orders is stored once.", allOrdersAreStored),
  withVoters("One voter is down, and a job was accepted without it.", majorityWentOn),
];
