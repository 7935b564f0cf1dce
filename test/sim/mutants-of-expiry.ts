/** Planted bugs in the removal of expired values. */
import type { Mutant } from "./mutants-of-repair.ts";

export const EXPIRY_MUTANTS: readonly Mutant[] = [
  {
    name: "only one slice of expired values is removed per tick, whatever the backlog",
    file: "lib/cluster/replica/background-work.ts",
    find: "this.#isBehind = 2 * siblings >= limit || slice.isOver;",
    replace: "this.#isBehind = changes.length > limit;",
  },
];
