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
];
