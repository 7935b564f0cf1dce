/** Runs the simulator until a seed fails, and says which, as often as mutants.ts asks. A process of its own, because a bug may break it in any way. */
import { runSeeds } from "../../lib/sim/campaign.ts";
import type { FaultName } from "../../lib/sim/plan.ts";
import { CRASHED, type MutantResult } from "./mutant-verdict.ts";

export interface Hunt {
  /** The one that is switched on (mutant-switches.ts). */
  readonly bug: string | undefined;
  readonly from: number;
  readonly count: number;
  readonly faults: readonly FaultName[] | undefined;
}

let current = { seeds: 0, seed: 0 };

// A mutant may break in ways that no check foresees. That ends the hunt, and is no catch (mutant-verdict.ts).
process.on("unhandledRejection", (error) => answer({ ...current, check: CRASHED, detail: String(error) }));
process.on("message", (asked: Hunt) => void hunt(asked));

async function hunt({ bug, from, count, faults }: Hunt): Promise<void> {
  Object.assign(globalThis, { plantedBug: bug });
  const onSeed = (done: number): void => void (current = { seeds: done + 1, seed: from + done });
  onSeed(0);
  const { seeds, failed } = await runSeeds({ from, count, limits: faults === undefined ? {} : { faults }, onSeed });
  // What was thrown on the way is told first.
  setImmediate(answer, { seeds, seed: failed?.plan.seed, check: failed?.outcome.failure?.check, detail: failed?.outcome.failure?.detail });
}

function answer(result: MutantResult): void {
  process.send!(result);
}
