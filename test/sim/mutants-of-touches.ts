/** Planted bugs in touches that are concurrent with other operations (lib/core/store/touches.ts). */
import type { Mutant } from "./mutants-of-repair.ts";

export const TOUCH_MUTANTS: readonly Mutant[] = [
  {
    name: "a touch that is concurrent with a deletion resurrects the value",
    file: "lib/core/store/touches.ts",
    find: "return resolve(outcome, touches ?? { copies: [], outlived: [] }, here, nowMs);",
    replace: "return outcome;",
  },
  {
    name: "the deletion of a value before its expiry is not recorded",
    file: "lib/core/store/touches.ts",
    find: "this.#deleted.add(key, value.stamp)",
    replace: "continue",
  },
  {
    name: "a write that has seen a value does not replace its touched copies",
    file: "lib/core/store/touches.ts",
    find: "return copies.length === 0 ? observed : [...observed, ...dotsOf(copies)];",
    replace: "return copies.length >= 0 ? observed : [...observed, ...dotsOf(copies)];",
  },
  {
    name: "an increment that has not seen a TTL removes it",
    file: "lib/core/data/ttl-version.ts",
    find: "ttl.version - best.version || ttl.expiresAtMs - best.expiresAtMs",
    replace: "siblings.some(({ expiresAtMs }) => expiresAtMs === 0) ? 0 : ttl.expiresAtMs - best.expiresAtMs",
  },
  {
    name: "concurrent values of a counter keep different deadlines",
    file: "lib/core/store/touches.ts",
    find: "const isShared = touches.some((sibling) => sharesTtl(sibling, live));",
    replace: "const isShared = touches.some((sibling) => !sharesTtl(sibling, live) && live.length < 0);",
  },
];
