/**
 * `concord simulate`: runs one simulated cluster per seed, in virtual time, until a guarantee is violated.
 *
 * A failing seed is shrunk and printed with its transcript. A large passing run must also cover every fault and code path. Otherwise a
 * simulator that had stopped injecting faults would still pass.
 */
import { FAULT_NAMES, formatFault, formatOperation, RING_FAULT_NAMES, type FaultName, type Plan } from "../../lib/sim/plan.ts";
import { runSeeds, shrinkFailure, type Campaign } from "../../lib/sim/campaign.ts";
import type { Mode } from "../../lib/sim/coverage.ts";
import { generatePlan, type PlanLimits } from "../../lib/sim/generate/generate.ts";
import { VOTER_FAULT_NAMES } from "../../lib/sim/generate/voters.ts";
import { RING_ROUNDS_MAX, ROUNDS_MAX, simulate, type Outcome } from "../../lib/sim/simulate.ts";
import { createCommand } from "../cli/command.ts";
import { EXIT, usageFailure } from "../cli/exit.ts";
import { judgeRule, SCHEDULES } from "./simulate-rule.ts";
import type { Output } from "../cli/terminal.ts";

/** Runs with at least this many seeds must reach full coverage. */
const COVERAGE_FROM_SEEDS: Readonly<Record<Mode, number>> = { "full-copy": 400, ring: 400, primary: 60, voters: 60 };

/** Default for --seeds. */
const SEEDS = 200;

const PROGRESS_EVERY_MS = 30_000;

/** Limits shrinking to a few seconds. */
const SHRINK_RUNS_MAX = 800;

export const simulateCommand = createCommand({
  name: "simulate",
  summary: "tests the guarantees in simulated clusters",
  details: [
    "Each seed generates a plan of nodes, clients and faults, which runs in virtual time. The same seed always produces exactly the " +
      "same run.",
    `Faults: ${FAULT_NAMES.join(", ")}.`,
    `Faults with --ring: ${RING_FAULT_NAMES.join(", ")}.`,
  ],
  args: {
    seeds: { type: "string", description: `The number of seeds to run. Default: ${SEEDS}.`, valueHint: String(SEEDS) },
    from: { type: "string", description: "The first seed.", valueHint: "1", default: "1" },
    seed: { type: "string", description: "Runs this seed twice and prints the transcript.", valueHint: "42" },
    ring: { type: "boolean", description: "Simulates rings, whose nodes join and leave while copies move." },
    zones: { type: "boolean", description: "Simulates rings whose nodes have zones, with outages of whole zones." },
    primary: { type: "boolean", description: "Simulates clusters with a primary, which fails or hands over while clients work." },
    voters: { type: "boolean", description: "Simulates clusters with three or five voters, under any number of faults." },
    nodes: { type: "string", description: "Nodes per cluster, 1 to 9, or to 20 with --ring. Default: chosen by the seed.", valueHint: "3" },
    ops: { type: "string", description: "Client operations per run. Default: chosen by the seed.", valueHint: "100" },
    faults: { type: "string", description: "Comma-separated faults to inject, or none.", valueHint: "loss,crash" },
    shrink: { type: "boolean", description: "Shrinks a failing run before printing it. Disable with --no-shrink.", default: true },
    quiet: { type: "boolean", description: "Prints only one line on success." },
    rule: {
      type: "string",
      valueHint: "FILE",
      description: `Tests your own merge rule against ${SCHEDULES} schedules, instead of the store (lesson 11).`,
    },
  },
  conflicts: [
    ["seed", "seeds"],
    ["rule", "nodes"],
    ["rule", "ops"],
    ["rule", "ring"],
    ["rule", "primary"],
    ["ring", "primary"],
    ["rule", "zones"],
    ["zones", "primary"],
    ["rule", "faults"],
    ["rule", "voters"],
    ["ring", "voters"],
    ["zones", "voters"],
    ["primary", "voters"],
  ],
  examples: [
    ["concord simulate --seeds=2000", "simulate 2,000 clusters"],
    ["concord simulate --seed=42", "print the transcript of one run"],
    ["concord simulate --seeds=100 --nodes=5 --faults=split,restart-empty", "inject only some faults"],
    ["concord simulate --ring --seeds=500", "simulate 500 rings of 3 to 20 nodes"],
    ["concord simulate --primary --faults=none", "test the promise of a primary, with one failure at a time"],
    ["concord simulate --voters --seeds=100", "test the promise of voters"],
    ["concord simulate --rule=data/rule.ts", "test your own merge rule and explain any failure step by step"],
    ["npm run sim -- --seeds 2000", "simulate 2,000 clusters in a clone of the repository"],
  ],
  async run(values, { stdout, stderr }) {
    if (values.rule !== undefined) {
      const [from, count] = values.seed === undefined ? [values.from, values.seeds ?? String(SCHEDULES)] : [values.seed, "1"];
      return judgeRule(values.rule, integer("from", from, 0, SEED_MAX), integer("seeds", count, 1, 1_000_000), stdout);
    }
    const isRing = values.ring === true || values.zones === true;
    const limits: PlanLimits = {
      ring: values.zones === true ? "zones" : isRing,
      primary: values.voters === true ? "voters" : values.primary,
      nodes: values.nodes === undefined ? undefined : integer("nodes", values.nodes, 1, isRing ? 20 : 9),
      operations: values.ops === undefined ? undefined : integer("ops", values.ops, 0, 10_000),
      faults:
        values.faults === undefined
          ? undefined
          : faultsOf(values.faults, isRing ? RING_FAULT_NAMES : values.voters === true ? VOTER_FAULT_NAMES : FAULT_NAMES),
    };
    if (values.seed !== undefined) return replay(generatePlan(integer("seed", values.seed, 0, SEED_MAX), limits), stdout);
    const count = integer("seeds", values.seeds ?? String(SEEDS), 1, 10_000_000);
    const startedMs = performance.now();
    const onSeed = values.quiet === true ? () => undefined : showProgress(count, stderr);
    const campaign = await runSeeds({ from: integer("from", values.from, 0, SEED_MAX), count, limits, onSeed });
    const perSecond = campaign.seeds / ((performance.now() - startedMs) / 1000);
    if (campaign.failed !== undefined) return showFailure(campaign.failed.plan, campaign.failed.outcome, values.shrink, stdout);
    const free = limits.nodes === undefined && limits.operations === undefined && limits.faults === undefined;
    const mode = modeOf(limits);
    return showSuccess(campaign, perSecond, { mode, mustCover: free && count >= COVERAGE_FROM_SEEDS[mode], quiet: values.quiet }, stdout);
  },
});

const SEED_MAX = Number.MAX_SAFE_INTEGER;

function showProgress(count: number, stderr: Output): (done: number) => void {
  let shownMs = performance.now();
  return (done) => {
    if (performance.now() < shownMs + PROGRESS_EVERY_MS) return;
    shownMs = performance.now();
    stderr.write(`${done} of ${count} seeds have passed\n`);
  };
}

function modeOf({ ring, primary }: Plan | PlanLimits): Mode {
  if (ring !== undefined && ring !== false) return "ring";
  if (primary === "voters" || (typeof primary === "object" && primary.voters !== undefined)) return "voters";
  return primary !== undefined && primary !== false ? "primary" : "full-copy";
}

async function replay(plan: Plan, stdout: Output): Promise<number> {
  const outcome = await simulate(plan, { transcript: true });
  const again = await simulate(plan, { transcript: true });
  stdout.write(`${[...linesOf(plan), "", ...outcome.transcript, ""].join("\n")}\n`);
  const same = outcome.transcript.join("\n") === again.transcript.join("\n");
  stdout.write(`${outcome.transcript.length} lines, ${same ? "the same" : "NOT the same"} in two runs\n`);
  const verdict = outcome.failure === undefined ? "all guarantees held" : `violated: ${outcome.failure.check}: ${outcome.failure.detail}`;
  stdout.write(`seed ${plan.seed}: ${verdict}\n`);
  return same && outcome.failure === undefined ? EXIT.done : EXIT.checkFailed;
}

async function showFailure(plan: Plan, outcome: Outcome, shrinks: boolean, stdout: Output): Promise<number> {
  const { check, detail } = outcome.failure!;
  stdout.write(`seed ${plan.seed} violates a guarantee\n  ${check}: ${detail}\n`);
  const smallest = shrinks ? await shrinkFailure(plan, check, SHRINK_RUNS_MAX) : plan;
  const { failure, transcript } = await simulate(smallest, { transcript: true });
  const from = `${plan.faults.length} faults and ${plan.operations.length} operations`;
  const to = `${smallest.faults.length} and ${smallest.operations.length}`;
  if (shrinks) stdout.write(`shrunk from ${from} to ${to}\n`);
  stdout.write(`${["", ...linesOf(smallest), "", ...transcript, ""].join("\n")}\n`);
  stdout.write(`seed ${plan.seed} violates a guarantee: ${failure?.check}: ${failure?.detail}\n`);
  const mode = plan.ring?.zonesAfterMs === undefined ? modeOf(plan) : "zones";
  stdout.write(`full transcript: ${mode === "full-copy" ? "" : `--${mode} `}--seed ${plan.seed}\n`);
  return EXIT.checkFailed;
}

interface Showing {
  readonly mode: Mode;
  readonly mustCover: boolean;
  readonly quiet: boolean;
}

function showSuccess(
  { seeds, coverage, rounds }: Campaign,
  perSecond: number,
  { mode, mustCover, quiet }: Showing,
  stdout: Output,
): number {
  const isRing = mode === "ring";
  const missing = mustCover ? coverage.missing(mode) : [];
  const slowest = Math.max(0, ...rounds.keys());
  if (!quiet) stdout.write(`${coverage.lines(mode).join("\n")}\n`);
  if (missing.length > 0) stdout.write(`never happened in ${seeds} seeds: ${missing.join(", ")}\n`);
  const speed = `${perSecond.toFixed(0)} seeds/s`;
  const equal = `all ${isRing ? "copies" : "nodes"} equal within ${slowest} rounds of pings (${isRing ? RING_ROUNDS_MAX : ROUNDS_MAX} are allowed)`;
  const verdict = missing.length === 0 ? "no guarantee violated" : `${missing.length} required cases were not covered`;
  stdout.write(`${seeds} seeds, ${speed}, ${equal}: ${verdict}\n`);
  return missing.length === 0 ? EXIT.done : EXIT.checkFailed;
}

function linesOf({ seed, nodes, settings, ring, operations, faults, endMs }: Plan): string[] {
  const limits = Object.entries({ ...ring, ...settings }).map(([name, value]) => `${name} ${value}`);
  return [
    `seed ${seed}: ${endMs / 1000} s of virtual time; ${limits.join(", ")}`,
    ...nodes.map(
      ({ name, peers, zone }) =>
        `node ${name}${zone === undefined ? "" : ` in zone ${zone.name}`}, peers: ${peers.filter((peer) => peer !== name).join(" ") || "none"}`,
    ),
    ...faults.map((fault) => `fault ${formatFault(fault)}`),
    ...operations.map((operation) => `client ${formatOperation(operation)}`),
  ];
}

function integer(name: string, text: string, min: number, max: number): number {
  const value = Number(text);
  if (/^\d+$/.test(text) && value >= min && value <= max) return value;
  throw usageFailure(`--${name} must be a whole number from ${min} to ${max}, not ${JSON.stringify(text)}`);
}

function faultsOf(text: string, names: readonly FaultName[]): FaultName[] {
  if (text === "none") return [];
  return text.split(",").map((name) => {
    const known = names.find((fault) => fault === name);
    if (known === undefined) throw usageFailure(`unknown fault ${JSON.stringify(name)}; the faults are ${names.join(", ")}`);
    return known;
  });
}
