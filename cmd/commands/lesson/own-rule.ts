/** The exercises of the lesson in which one writes a merge rule. No node runs there: the simulator judges the file. */
import { judge, weigh } from "../../../lib/sim/rule/judge.ts";
import { loadRule, SCHEDULES } from "../simulate-rule.ts";
import type { Missing } from "./cluster-view.ts";

/** Room for a few values and how far each node was heard. */
const KEPT_MAX = 400;

export const OWN_RULE_GOALS = [
  `The simulator finds no schedule among ${SCHEDULES} that breaks your rule.`,
  "What a node keeps does not grow with what was deleted.",
] as const;

/** Rejects with Failure when there is no such rule. */
export async function checkOwnRule(file: string): Promise<readonly Missing[]> {
  const rule = await loadRule(file);
  const { failed } = await judge(rule, 1, SCHEDULES);
  if (failed !== undefined) {
    return [`schedule ${failed.seed} breaks it; simulate --rule=${file} tells how`, "first the rule has to hold"];
  }
  const { writes, values, kept } = weigh(rule);
  return [
    undefined,
    kept <= KEPT_MAX ? undefined : `after ${writes} writes and deletions a node has ${values} values, and keeps ${kept} letters`,
  ];
}
