/**
 * For each request from mutants.ts, runs the simulator until a seed fails and reports that seed. This is a separate process, because a
 * planted bug may crash it.
 */
import { AssertionError } from "node:assert";
import fc from "fast-check";
import { runSeeds } from "../../lib/sim/campaign.ts";
import type { FaultName } from "../../lib/sim/plan.ts";
import { play } from "../cluster/primary/scenario.ts";
import { LAWS } from "../core/collections/schedule-laws.ts";
import { CRASHED, type MutantResult } from "./mutant-verdict.ts";

export interface Search {
  /** The name of the bug to switch on (mutant-switches.ts). */
  readonly bug: string | undefined;
  readonly from: number;
  readonly count: number;
  readonly faults: readonly FaultName[] | undefined;
  readonly ring?: boolean | "zones" | undefined;
  readonly primary?: boolean | undefined;
  readonly laws?: boolean | undefined;
  readonly scenario?: string | undefined;
}

let current = { seeds: 0, seed: 0 };

// A crash ends the search, but does not count as catching the bug (mutant-verdict.ts).
process.on("unhandledRejection", (error) => report({ ...current, check: CRASHED, detail: String(error) }));
process.on("message", (request: Search) => void search(request));

async function search({ bug, from, count, faults, ring, primary, laws, scenario }: Search): Promise<void> {
  Object.assign(globalThis, { plantedBug: bug });
  const onSeed = (done: number): void => void (current = { seeds: done + 1, seed: from + done });
  onSeed(0);
  if (scenario !== undefined) return report({ ...current, check: (await play(scenario)).violation, detail: scenario });
  if (laws === true) return report(await checkLaws(from, Math.min(count, LAW_SEEDS_MAX)));
  // Four nodes are enough for every move, and keep a run short.
  const limits = ring !== undefined ? { faults, ring, nodes: 4 } : { faults, primary };
  const { seeds, failed } = await runSeeds({ from, count, limits, onSeed });
  // Deferred, so that a pending unhandled rejection is reported first.
  setImmediate(report, { seeds, seed: failed?.plan.seed, check: failed?.outcome.failure?.check, detail: failed?.outcome.failure?.detail });
}

/** A seed runs hundreds of schedules. */
const LAW_SEEDS_MAX = 5;

async function checkLaws(from: number, count: number): Promise<MutantResult> {
  for (let seed = from; seed < from + count; seed++) {
    for (const { title, property, numRuns } of LAWS) {
      const { failed, errorInstance } = await fc.check(property, { seed, numRuns, endOnFailure: true });
      const isViolated = errorInstance instanceof AssertionError;
      if (failed) return { seeds: seed - from + 1, seed, check: isViolated ? title : CRASHED, detail: String(errorInstance) };
    }
  }
  return { seeds: count, seed: undefined, check: undefined, detail: undefined };
}

function report(result: MutantResult): void {
  process.send!(result);
}
