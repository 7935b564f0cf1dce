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

const sparing: readonly Mutant[] = [
  {
    name: "sparing: a read's token shows the values that the read hides",
    file: "lib/cluster/kv/kv-view.ts",
    find: "if (spared.length === 0) return tokenOf(",
    replace: "if (spared.length >= 0) return tokenOf(",
  },
  {
    name: "sparing: a write with only an ETag replaces the hidden values",
    file: "lib/cluster/kv/kv-operations.ts",
    find: '? { hidden: "present" } : {};',
    replace: "? {} : {};",
  },
  {
    name: "sparing: a write with a TTL removes the hidden values",
    file: "lib/cluster/kv/kv-operations.ts",
    find: "put, resolves === undefined)",
    replace: "put, resolves === undefined && put.ttlMs === undefined)",
  },
  {
    name: "sparing: a hidden value loses its term",
    file: "lib/core/store/spared.ts",
    find: " || (isTerm(one) && groups.some((group) => group.includes(one)))",
    replace: "",
  },
  {
    name: "sparing: a receipt forgets the hidden values",
    file: "lib/cluster/replica/operations.ts",
    find: "hidden === undefined || hidden.length === 0 ? seen",
    replace: "hidden === undefined || hidden.length >= 0 ? seen",
    laws: "tokens",
  },
  {
    name: "sparing: hidden values pile up",
    file: "lib/core/store/spared.ts",
    find: "latest.length === SPARED_VALUES_MAX || ",
    replace: "",
    laws: "tokens",
  },
];

export const CONFLICT_MUTANTS = [...bugs.map((bug): Mutant => ({ ...bug, laws: "conflicts" })), ...sparing];
