/** The planted bug of the time that nodes share. */
import type { Mutant } from "./mutants-of-repair.ts";

export const TIME_MUTANTS: readonly Mutant[] = [
  {
    name: "values live by the machine's own clock",
    file: "lib/core/time/cluster-time.ts",
    find: "const ms = Math.floor(monotonicMs + this.#shiftMs);",
    replace: "const ms = wallMs;",
    faults: ["restart-clock", "clock-hour"],
  },
];
