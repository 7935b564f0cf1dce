/** The exercises of the lesson on a queue and a failover. */
import { listed } from "../../../lib/web/format.ts";
import { stoppedDuringWrite, type ClusterView, type Missing } from "./cluster-view.ts";
import type { Exercise } from "./exercises.ts";

/** The lesson numbers its jobs with this counter, and sends four. */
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
