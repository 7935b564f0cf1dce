/** Planted bugs in keys without a policy, where each write specifies how it merges (lib/core/store/local-write.ts). */
import type { Mutant } from "./mutants-of-repair.ts";

export const PARTS_MUTANTS: readonly Mutant[] = [
  {
    name: "the merge mode of a write is ignored",
    file: "lib/core/store/local-write.ts",
    find: "(input.parts ?? policyHeld(held))",
    replace: "policyHeld(held)",
  },
  {
    name: "an increment of a property absorbs the shares of other nodes",
    file: "lib/core/policy/parts.ts",
    find: "part.isShare === true && part.dot.incarnation === dot.incarnation && increments.has(part.name)",
    replace: "part.isShare === true && increments.has(part.name)",
  },
  {
    name: "a reset of a counter does not subtract the increments that it has seen",
    file: "lib/core/policy/counter.ts",
    find: "offset: subtract(value, counter.counted),",
    replace: "offset: value,",
  },
  {
    name: "an overwritten reset of a counter wins",
    file: "lib/core/policy/counter.ts",
    find: "const latest = bases.toSorted(compareBases).at(-1);",
    replace: "const latest = bases.toSorted(compareBases).at(0);",
  },
  {
    name: "a push's omitted value that never arrived is taken for a replaced one",
    file: "lib/core/policy/delta.ts",
    find: "isDelta(one) && holder.context.has(one.dot) && !holds(held, one)",
    replace: "isDelta(one) && !holds(held, one)",
  },
  {
    name: "a counter delta is stored without the shares that it omits",
    file: "lib/core/policy/delta.ts",
    find: "return value && { ...delta, contentType: COUNTER_TYPE, value };",
    replace: "return value && { ...delta, digest: contentHash(options.digestKey, key, DELTA_TYPE, delta.value) };",
  },
];
