/** Planted bugs in the cluster time. */
import type { Mutant } from "./mutants-of-repair.ts";

export const TIME_MUTANTS: readonly Mutant[] = [
  {
    name: "values expire by the local clock instead of the cluster time",
    file: "lib/core/time/cluster-time.ts",
    find: "const ms = Math.floor(monotonicMs + this.#shiftMs);",
    replace: "const ms = now.wallMs;",
    faults: ["restart-clock", "clock-hour"],
  },
  {
    name: "reboots: a guessed time removes strings beyond its floor",
    file: "lib/cluster/replica/background-work.ts",
    find: "Math.min(now.wallMs, floor.ms)",
    replace: "now.wallMs",
  },
  {
    name: "reboots: a guessed time removes collections beyond its floor",
    file: "lib/cluster/expiry/collection-sweep.ts",
    find: "endedMs <= floor.ms ||",
    replace: "endedMs <= Infinity ||",
  },
  {
    name: "reboots: a node that guesses keeps its own expired values",
    file: "lib/core/store/store.ts",
    find: "if (this.floor.ms < nowMs)",
    replace: "if (this.floor.ms < 0)",
  },
  {
    name: "reboots: a guess follows another that is hours away",
    file: "lib/core/time/time-votes.ts",
    find: "floorAheadMs === undefined || Math.abs",
    replace: "true || Math.abs",
  },
  {
    name: "reboots: a late correction of the clock is ignored",
    file: "lib/core/time/cluster-time.ts",
    find: "(this.#floorShiftMs !== undefined || isJustStarted)",
    replace: "isJustStarted",
  },
  {
    name: "reboots: timestamps stay in the future",
    file: "lib/cluster/replica/replica.ts",
    find: "if (isConfirmedByPeer && primary === undefined)",
    replace: "if (isConfirmedByPeer && primary !== undefined)",
  },
];
