/** The exercises of the merge rule lesson. They need no running node: the simulator tests the student's file. */
import { judge, weigh } from "../../../lib/sim/rule/judge.ts";
import type { MergeRule } from "../../../lib/sim/rule/rule.ts";
import { loadRule, SCHEDULES } from "../simulate/rule.ts";
import type { Missing } from "./cluster-view.ts";

/** The maximum size of a node's state, in characters. Enough for a few values and a version vector. */
const KEPT_MAX = 400;

export const OWN_RULE_GOALS = [
  `The simulator finds no schedule among ${SCHEDULES} that breaks your rule.`,
  "A node's state does not grow with the number of deletions.",
] as const;

/** Rejects with a Failure if the rule cannot be loaded. */
export async function checkOwnRule(file: string): Promise<readonly Missing[]> {
  const rule = await loadRule(file);
  const { failed } = await judge(rule, 1, SCHEDULES);
  if (failed === undefined) return [undefined, checkSize(rule)];
  const { seed, flaw } = failed;
  const how = flaw.problem === undefined ? `; simulate --rule=${file} shows how` : `: ${flaw.problem}`;
  return [`schedule ${seed} breaks it${how}`, "the rule must pass the first exercise"];
}

function checkSize(rule: MergeRule): Missing {
  try {
    const { writes, values, kept } = weigh(rule);
    if (kept <= KEPT_MAX) return undefined;
    return `after ${writes} writes and deletions a node has ${values} values, but its state is ${kept} characters long`;
  } catch (error) {
    return `the rule failed in a long run: ${String(error)}`;
  }
}
