/** Planted bugs in the deadlines of strings and fields (lib/core/data/lives.ts). */
import type { Mutant } from "./mutants-of-repair.ts";

export const TOUCH_MUTANTS: readonly Mutant[] = [
  {
    name: "terms: an extension copies the value, and so outlives a deletion",
    file: "lib/core/store/terms.ts",
    find: "if (!store.level.isCurrent) return copyWithDeadline",
    replace: "if (nowMs > 0) return copyWithDeadline",
  },
  {
    name: "terms: a write that keeps the TTL begins a life of its own",
    file: "lib/core/store/local-write.ts",
    find: "if (continued.length === 0 || !hasLives) return written;",
    replace: "if (continued.length >= 0) return written;",
    laws: "terms",
  },
  {
    name: "terms: the earliest of concurrent deadlines wins",
    file: "lib/core/data/lives.ts",
    find: "deadlineOf(one) > deadlineOf(winner)",
    replace: "deadlineOf(one) < deadlineOf(winner)",
    laws: "terms",
  },
  {
    name: "terms: a write to an expired string removes it without proof",
    file: "lib/core/store/local-write.ts",
    find: "unproven.slice(0, RENEWALS_MAX)",
    replace: "unproven.slice(0, 0)",
    laws: "terms",
  },
  {
    name: "terms: a write that keeps the TTL replaces a PERSIST",
    file: "lib/core/store/local-write.ts",
    find: "const persists = keptMs === 0",
    replace: "const persists = keptMs === -1",
    laws: "terms",
  },
  {
    name: "terms: a new field removes the fields that have expired only here",
    file: "lib/core/collections/writer.ts",
    find: "summary.expiring > 0 &&",
    replace: "summary.expiring < 0 &&",
    laws: "terms",
  },
  {
    name: "terms: expired strings wait for no absent member",
    file: "lib/cluster/expiry/sweep.ts",
    find: "this.#space.isShort ? [] : holders",
    replace: "dueMs > 0 ? [] : holders",
  },
  {
    name: "terms: an expired value is removed without a dot",
    file: "lib/cluster/expiry/sweep.ts",
    find: "const change = store.remove(key, dotsOf(ended), wallMs, held)!;",
    replace: "const change = { ...store.drop(ended[0]!.dot)!, entry: { key, gone: [] } };",
  },
];
