/** Planted bugs in the deadlines of strings and fields (lib/core/data/lives.ts). */
import type { Mutant } from "./mutants-of-repair.ts";

export const TOUCH_MUTANTS: readonly Mutant[] = [
  {
    name: "terms: an extension copies the value, and so outlives a deletion",
    file: "lib/core/store/terms.ts",
    find: "{ contentType, value, expiresAtMs, observed, isStored: true }",
    replace: "{ contentType: groups[0]!.contentType, value: groups[0]!.value, expiresAtMs, observed: dotsOf(groups), isStored: true }",
  },
  {
    name: "terms: a write that keeps the TTL begins a life of its own",
    file: "lib/core/store/local-write.ts",
    find: "return continued.length === 0 ?",
    replace: "return continued.length >= 0 ?",
    laws: "terms",
  },
  {
    name: "zeros: an increment ignores the zero that it replaces",
    file: "lib/core/store/local-write.ts",
    find: "shown.length === 0 ? before.filter(isZero)",
    replace: "shown.length === 0 ? shown",
    laws: "zeros",
  },
  {
    name: "zeros: an EXPIRE replaces a zero",
    file: "lib/core/store/terms.ts",
    find: "(one) => isTerm(one) && !isZero(one)",
    replace: "(one) => isTerm(one)",
    laws: "zeros",
  },
  {
    name: "zeros: a second deletion removes the zero",
    file: "lib/core/store/terms.ts",
    find: "(dot) => !includesDot(zeros, dot)",
    replace: "(dot) => !includesDot(zeros, dot) || true",
    laws: "zeros",
  },
  {
    name: "zeros: a share is cancelled although a SET has subtracted it",
    file: "lib/core/policy/counter.ts",
    find: "if (seen === undefined) return cancelling;",
    replace: "if (seen === undefined || seen.counter > 0) return cancelling;",
    laws: "zeros",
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
