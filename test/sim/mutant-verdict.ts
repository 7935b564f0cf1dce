/**
 * A planted bug counts as caught if a simulator check fails on a seed that the unchanged program passes.
 *
 * A patch that only crashes the program proves nothing about the checks, because any test would detect it.
 */
import { FAULT_NAMES, RING_FAULT_NAMES, type FaultName } from "../../lib/sim/plan.ts";
import type { Mutant } from "./mutant-table.ts";

/** What the simulator found in a copy of the sources. */
export interface MutantResult {
  readonly seeds: number;
  readonly seed: number | undefined;
  /** Undefined when no seed failed. */
  readonly check: string | undefined;
  readonly detail: string | undefined;
}

/** The `check` value for an uncaught exception. */
export const CRASHED = "crashed";

/** Programming errors. They stop the node and so fail a check, but count as crashes. */
const CRASH = /\b(?:TypeError|ReferenceError|SyntaxError|RangeError)\b/;

/** Validates the mutant's definition. */
export function problemOf({ faults = [], ring }: Pick<Mutant, "faults" | "ring">): string | undefined {
  const names: readonly FaultName[] = ring === true ? RING_FAULT_NAMES : FAULT_NAMES;
  const unknown = faults.find((fault) => !names.includes(fault));
  return unknown === undefined ? undefined : `unknown fault "${unknown}": choose from ${names.join(", ")}`;
}

/**
 * Returns undefined if the bug was caught, otherwise the reason. `unchanged` runs the seed without the bug and returns the failed check, if
 * any.
 */
export async function whyNotCaught(
  { seeds, seed, check, detail = "" }: MutantResult,
  unchanged: (seed: number) => Promise<string | undefined>,
): Promise<string | undefined> {
  if (check === undefined || seed === undefined) return `not found in ${seeds} seeds; --reseed searches longer`;
  if (check === CRASHED || CRASH.test(detail)) return `seed ${seed} crashes without failing a check: ${detail.split("\n", 1)[0]}`;
  const already = await unchanged(seed);
  return already === undefined ? undefined : `seed ${seed} fails without the bug as well: ${already}`;
}
