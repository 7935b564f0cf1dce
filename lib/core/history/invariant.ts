/**
 * The invariants of the primary and the voters are checked in production too. A step that throws ends the node before its batch is stored
 * or sent (lib/cluster/node/node.ts). Input must be rejected before it gets here.
 */
import { assert } from "../errors.ts";

const ADVICE =
  "The node has stopped before it stored or sent the result. This is a bug: please report it with the log. " +
  "Start the node again. If it stops again, and the others serve without it, move its folder away and keep it";

export function invariant(condition: unknown, rule: string): asserts condition {
  if (!condition) assert(false, `${rule}. ${ADVICE}`);
}

/** For state that the protocol guarantees to be there. */
export function known<T>(value: T | undefined, rule: string): T {
  invariant(value !== undefined, rule);
  return value;
}
