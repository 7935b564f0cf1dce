/** Compares the flags of `concord up` with what an earlier run has left in the data folder. */
import { dirname } from "node:path";
import { readAgreedFolder } from "../../../lib/server/agreed/folder.ts";
import { membersMetIn, readMembersFile } from "../../../lib/server/members-file.ts";
import { EXIT, Failure } from "../../cli/exit.ts";
import { hasFlag, type NodePlan } from "./plan.ts";

export const START_AFRESH = "For a new cluster, choose another folder with --data=DIR";

/** Returns warnings. Throws a Failure if every node would refuse its folder. */
export async function checkEarlierRun(plans: readonly NodePlan[]): Promise<string[]> {
  const first = plans[0]!;
  if (first.folder === undefined) return [];
  const subject = `the folder ${dirname(first.folder)} is from a run`;
  // The node itself reports a damaged file.
  const agreed = await readAgreedFolder(first.folder).catch(() => undefined);
  if (agreed !== undefined && agreed.stored.length > 0 && !hasFlag(first, "agree"))
    throw new Failure(EXIT.usage, `${subject} with --agree: add that flag again. ${START_AFRESH}`);
  const members = membersMetIn(first.folder);
  const nodes = Math.max(0, ...members.map(({ name }) => Number(/^node(\d+)$/.exec(name)?.[1] ?? 0)));
  return nodes > plans.length ? [`${subject} with more nodes, which are now down: add --nodes=${nodes}. ${START_AFRESH}`] : [];
}

/** Whether the folder has ever belonged to a cluster with a primary. */
export function hadPrimary({ folder }: NodePlan): boolean {
  return folder !== undefined && (readMembersFile(folder)?.term ?? 0) > 0;
}
