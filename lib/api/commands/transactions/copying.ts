/** Reads the members that a command is about to write, as `COPY` and `SUNIONSTORE` do. */
import { withPauses, type Steps } from "../../../core/steps.ts";
import { takeTurns } from "../../../runtime/turns.ts";
import type { CommandContext } from "../command.ts";

/** Work that ends within this many steps needs no turn (core/transactions/large-turns.ts). */
const SMALL_STEPS = 4;

export function copying<T>({ drafts }: CommandContext, steps: Steps<T>): T | Promise<T> {
  let done = 0;
  // The outermost transaction holds the members until its commit.
  return withPauses(steps, () => (++done === SMALL_STEPS ? drafts?.[0]?.options.takeLargeTurn?.() : takeTurns()));
}
