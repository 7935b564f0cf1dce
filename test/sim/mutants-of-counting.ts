/** Planted bugs in the usual ways to count, and in what reads and deletions make of hidden data. */
import type { Mutant } from "./mutants-of-repair.ts";

const CONCURRENT = ["cluster/counting/concurrent", "concurrent commands"] as const;
const RUNS = ["cluster/counting/gate/hidden-runs", "reads the same"] as const;

export const COUNTING_MUTANTS: readonly Mutant[] = [
  {
    name: "counting: a transaction that creates a counter is one SET",
    file: "lib/core/transactions/draft.ts",
    find: "missedBy === this.#transaction ?",
    replace: "missedBy === -1 ?",
    test: CONCURRENT,
  },
  {
    name: "counting: a read of an earlier script makes a blind SET a creation",
    file: "lib/core/transactions/draft.ts",
    find: "this.#transaction++;",
    replace: "",
    test: ["cluster/counting/concurrent", "share a commit"],
  },
  {
    name: "counting: a SET removes a zero",
    file: "lib/core/store/local-write.ts",
    find: "if (!before.some(isZero) || isTerm(written)",
    replace: "if (before.length >= 0 || isTerm(written)",
    test: CONCURRENT,
  },
  {
    name: "counting: the deletion of a hash leaves no zeros",
    file: "lib/core/collections/writer.ts",
    find: 'if (cause === "deletion") this.#delete(',
    replace: 'if (cause === "expiry") this.#delete(',
    test: CONCURRENT,
  },
  {
    name: "counting: a chain of overlapping windows is joined",
    file: "lib/core/data/lives.ts",
    find: "Math.min(overlaps ? firstEndMs : Infinity, deadlineOf(winnerIn(group)))",
    replace: "Math.max(firstEndMs, deadlineOf(winnerIn(group)))",
    test: ["cluster/counting/gate/deadlines", "along their overlaps"],
  },
  {
    name: "counting: a save with a TTL leaves the hidden value its own deadline",
    file: "lib/core/store/terms.ts",
    find: "spared.length === 0 || statedMs === 0",
    replace: "spared.length === 0 || statedMs >= 0",
    test: ["cluster/counting/gate/deadlines", "spares the hidden value"],
  },
  {
    name: "counting: a write does not split a run of hidden rows",
    file: "lib/core/collections/hidden-runs.ts",
    find: "run !== undefined && run.from <= row",
    replace: "run !== undefined && run.to <= row",
    test: RUNS,
  },
  {
    name: "counting: runs of hidden rows outlast their renewal",
    file: "lib/core/collections/hidden-runs.ts",
    find: "known.renewals === renewals && ",
    replace: "",
    test: ["cluster/counting/gate/hidden-runs", "shows again"],
  },
  {
    name: "counting: a run covers a member that is not durable yet",
    file: "lib/core/collections/hidden-runs.ts",
    find: "this.#overlay.changedWithin(run.from, run.to)",
    replace: "[]",
    test: ["cluster/counting/gate/hidden-runs", "not durable yet"],
  },
  {
    name: "counting: the count of expired fields misses a change",
    file: "lib/core/collections/expired-fields.ts",
    find: "known !== undefined && row < known.to",
    replace: "known !== undefined && row < known.to && willExist",
    test: RUNS,
  },
];
