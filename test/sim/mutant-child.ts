/** Runs one seed for each request from mutants.ts. This is a separate process, because a planted bug may crash it or make it hang. */
import { AssertionError } from "node:assert";
import { generatePlan } from "../../lib/sim/generate/generate.ts";
import { simulate } from "../../lib/sim/simulate.ts";
import { DELIVERY_LAW } from "../api/delivery/law.ts";
import { EXPIRY_LAWS } from "../cluster/expiry/laws.ts";
import { TERM_LAWS } from "../cluster/expiry/term-laws.ts";
import { ZERO_LAWS } from "../cluster/expiry/zero-laws.ts";
import { CONFLICT_LAWS } from "../cluster/kv/conflict-laws.ts";
import { TOKEN_LAWS } from "../cluster/kv/token-laws.ts";
import { play } from "../cluster/primary/scenario.ts";
import { LOSS_LAWS } from "../cluster/replica/loss-laws.ts";
import { LAWS } from "../core/collections/schedule-laws.ts";
import { foundPlan } from "./mutant-seeds.ts";
import type { Mutant } from "./mutant-table.ts";
import { CRASHED } from "./mutant-verdict.ts";
import { detailsOf } from "../support/property-details.ts";

export interface Trial extends Omit<Mutant, "name" | "file" | "find" | "replace"> {
  /** The name of the bug to switch on (mutant-switches.ts). */
  readonly bug?: string;
  readonly seed: number;
}

export interface TrialResult {
  readonly check?: string | undefined;
  readonly detail?: string | undefined;
}

const NAMED_LAWS = {
  delivery: [DELIVERY_LAW],
  conflicts: CONFLICT_LAWS,
  expiry: EXPIRY_LAWS,
  terms: TERM_LAWS,
  zeros: ZERO_LAWS,
  tokens: TOKEN_LAWS,
  losses: LOSS_LAWS,
};

// A crash ends the search, but does not count as catching the bug (mutant-verdict.ts).
process.on("unhandledRejection", (error) => report({ check: CRASHED, detail: String(error) }));
// The report is deferred, so that a pending unhandled rejection comes first.
process.on("message", (trial: Trial) => void run(trial).then((violation) => setImmediate(report, violation)));

async function run({ bug, seed, faults, ring, primary, laws, scenario, plan, readers }: Trial): Promise<TrialResult> {
  Object.assign(globalThis, { plantedBug: bug });
  if (scenario !== undefined) return checkScenario(scenario);
  if (laws !== undefined) return checkLaws(typeof laws === "string" ? NAMED_LAWS[laws] : LAWS, seed);
  // Four nodes are enough for every move, and keep a run short.
  const limits = ring !== undefined ? { faults, ring, readers, nodes: 4 } : { faults, primary, readers };
  return (await simulate(plan === undefined ? generatePlan(seed, limits) : foundPlan(plan, seed))).failure ?? {};
}

async function checkScenario(scenario: string): Promise<TrialResult> {
  const { violation, text } = await play(scenario);
  return { check: violation, detail: [scenario, ...text.split("\n").slice(-6)].join("\n") };
}

async function checkLaws(laws: typeof LAWS, seed: number): Promise<TrialResult> {
  for (const { title, property, numRuns } of laws) {
    const { failed, errorInstance } = await detailsOf(property, { seed, numRuns, endOnFailure: true });
    if (failed) return { check: errorInstance instanceof AssertionError ? title : CRASHED, detail: String(errorInstance) };
  }
  return {};
}

function report({ check, detail }: TrialResult): void {
  process.send!({ check, detail });
}
