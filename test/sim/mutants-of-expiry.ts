/** The planted bugs of what has expired and is to be removed. */
import type { Mutant } from "./mutants-of-repair.ts";

export const EXPIRY_MUTANTS: readonly Mutant[] = [
  {
    name: "what has expired is removed by one slice at each tick, however much there is",
    file: "lib/cluster/replica/background-work.ts",
    find: "this.#isBehind = 2 * changes.length >= limit;",
    replace: "this.#isBehind = changes.length > limit;",
    from: 406,
  },
];
