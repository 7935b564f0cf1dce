/** Random schedules of actions and replication on three nodes. */
import * as fc from "fast-check";

export const NODES = 3;
const anyNode = fc.nat(NODES - 1);

/** `from`: the node receives that node's state. */
export type Step<Action> = { readonly at: number; readonly action: Action } | { readonly at: number; readonly from: number };

export function anySchedule<Action>(action: fc.Arbitrary<Action>): fc.Arbitrary<Step<Action>[]> {
  const step = fc.oneof(
    { weight: 3, arbitrary: fc.record({ at: anyNode, action }) },
    { weight: 2, arbitrary: fc.record({ at: anyNode, from: anyNode }) },
  );
  return fc.array(step, { maxLength: 14, size: "max" });
}
