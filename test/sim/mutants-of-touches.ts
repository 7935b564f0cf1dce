/** Bugs in what becomes of a touch that crosses something else (store/touches.ts). */
import type { Mutant } from "./mutants-of-repair.ts";

export const TOUCH_MUTANTS: readonly Mutant[] = [
  {
    name: "a touch that crossed a deletion brings the value back",
    file: "lib/core/store/touches.ts",
    find: "return resolve(outcome, touches ?? { copies: [], outlived: [] }, here, nowMs);",
    replace: "return outcome;",
    from: 169,
  },
  {
    name: "it is not written down that a value was deleted before its time",
    file: "lib/core/store/touches.ts",
    find: "if (latest !== undefined && !this.has(key, latest)) this.#add({ key, stamp: latest });",
    replace: "if (latest === undefined) this.#add({ key, stamp: { ms: 0, tick: 0 } });",
    from: 169,
  },
  {
    name: "who has seen a value does not replace its copies",
    from: 8,
    file: "lib/core/store/touches.ts",
    find: "return copies.length === 0 ? observed : [...observed, ...dotsOf(copies)];",
    replace: "return copies.length >= 0 ? observed : [...observed, ...dotsOf(copies)];",
  },
  {
    name: "an increment that has not seen a TTL removes it",
    from: 35,
    file: "lib/core/data/ttl-version.ts",
    find: "ttl.version - best.version || ttl.expiresAtMs - best.expiresAtMs",
    replace: "siblings.some(({ expiresAtMs }) => expiresAtMs === 0) ? 0 : ttl.expiresAtMs - best.expiresAtMs",
  },
  {
    name: "concurrent values of a counter keep different deadlines",
    from: 989,
    file: "lib/core/store/touches.ts",
    find: "const isShared = touches.some((sibling) => sharesTtl(sibling, live));",
    replace: "const isShared = touches.some((sibling) => !sharesTtl(sibling, live) && live.length < 0);",
  },
];
