/** Planted bugs in what counts as a conflict, and in its resolution. */
import type { Mutant } from "./mutants-of-repair.ts";

const bugs: readonly Mutant[] = [
  {
    name: "a number that was replaced knowingly is a conflict",
    file: "lib/core/policy/counter.ts",
    find: "return !higher.some((other) => other.origins.some(isAtOrAfter));",
    replace: "return true;",
  },
  {
    name: "an increment hides that its number was set concurrently",
    file: "lib/core/policy/counter.ts",
    find: "if (origin === undefined) return false;",
    replace: "if (origin !== null) return false;",
  },
  {
    name: "a record with a contested property is not listed after the next write",
    file: "lib/core/policy/parts.ts",
    find: "if (writes.size > 1 && contestedParts(parts, 0).size > 0)",
    replace: "if (writes.size < 0)",
  },
  {
    name: "choosing the visible value of a property leaves its conflict",
    file: "lib/core/policy/parts.ts",
    find: "const resolved = resolves === true ?",
    replace: "const resolved = resolves === undefined ?",
  },
  {
    name: "choosing the visible value of a member leaves its conflict",
    file: "lib/core/collections/contests.ts",
    find: "if (seen.length > 1 && choice !== undefined)",
    replace: "if (seen.length > 2 && choice !== undefined)",
  },
  {
    name: "a patch counts as having seen every value of the base",
    file: "lib/core/collections/entries.ts",
    find: "return mark.value.length === 0 ||",
    replace: "return mark.value.length >= 0 ||",
  },
  {
    name: "a collection with a contested member is not listed",
    file: "lib/cluster/kv/collection-keys.ts",
    find: "[MIXED, CONTESTED].map(",
    replace: "[MIXED].map(",
  },
];

export const CONFLICT_MUTANTS = bugs.map((bug): Mutant => ({ ...bug, laws: "conflicts" }));
