/**
 * `concord simulate`: runs one simulated cluster per seed, in virtual time, on all cores.
 *
 * The first failing seed is shrunk and printed with its transcript. A large passing run must also cover every fault and code path. Otherwise a
 * simulator that had stopped injecting faults would still pass.
 */
import { availableParallelism } from "node:os";
import { FAULT_NAMES, formatFault, formatOperation, RING_FAULT_NAMES, type FaultName, type Plan } from "../../../lib/sim/plan.ts";
import { runSeeds, shrinkFailure, type Campaign, type CampaignOptions, type FailedSeed } from "../../../lib/sim/campaign.ts";
import type { Mode } from "../../../lib/sim/coverage.ts";
import { generatePlan, type PlanLimits } from "../../../lib/sim/generate/generate.ts";
import { VOTER_FAULT_NAMES } from "../../../lib/sim/generate/voters.ts";
import { kindsWithin, PLAN_KINDS, type PlanKind } from "../../../lib/sim/plan-kinds.ts";
import { RING_ROUNDS_MAX, ROUNDS_MAX, simulate } from "../../../lib/sim/simulate.ts";
import { createCommand } from "../../cli/command.ts";
import { EXIT, Failure, usageFailure } from "../../cli/exit.ts";
import { listenForStop } from "../../cli/signals.ts";
import { CRASHED, Job } from "./job.ts";
import { judgeRule, SCHEDULES } from "./rule.ts";
import type { Output } from "../../cli/terminal.ts";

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
      "same run. A run goes on after a failure, and ends with the command that replays each failing seed, also after Ctrl-C.",
    `Faults: ${FAULT_NAMES.join(", ")}.`,
    `Faults with --ring: ${RING_FAULT_NAMES.join(", ")}.`,
    `Kinds of plan: ${PLAN_KINDS.join(", ")}.`,
  ],
  args: {
    seeds: { type: "string", description: `The number of seeds to run. Default: ${SEEDS}.`, valueHint: String(SEEDS) },
    minutes: { type: "string", description: "Runs seeds for this long, or until --seeds have run.", valueHint: "30" },
    jobs: { type: "string", description: "The number of processes. Default: one per core.", valueHint: "2" },
    from: { type: "string", description: "The first seed.", valueHint: "1", default: "1" },
    seed: { type: "string", description: "Runs this seed twice and prints the transcript.", valueHint: "42" },
    ring: { type: "boolean", description: "Simulates rings, whose nodes join and leave while copies move." },
    zones: { type: "boolean", description: "Simulates rings whose nodes have zones, with outages of whole zones." },
    primary: { type: "boolean", description: "Simulates clusters with a primary, which fails or hands over while clients work." },
    voters: { type: "boolean", description: "Simulates clusters with three or five voters, under any number of faults." },
    nodes: { type: "string", description: "Nodes per cluster, 1 to 9, or to 20 with --ring. Default: chosen by the seed.", valueHint: "3" },
    ops: { type: "string", description: "Client operations per run. Default: chosen by the seed.", valueHint: "100" },
    faults: { type: "string", description: "Comma-separated faults to inject, or none.", valueHint: "loss,crash" },
    plan: { type: "string", description: "Runs only the seeds, from 3000 on, that have this kind of plan.", valueHint: "power-cuts" },
    shrink: { type: "boolean", description: "Shrinks a failing run before printing it. Disable with --no-shrink.", default: true },
    quiet: { type: "boolean", description: "Prints only one line on success." },
    rule: {
      type: "string",
      valueHint: "FILE",
      isPath: true,
      description: `Tests your own merge rule against ${SCHEDULES} schedules, instead of the store (lesson 11).`,
    },
  },
  conflicts: [
    ["seed", "seeds"],
    ["seed", "minutes"],
    ["seed", "plan"],
    ["rule", "plan"],
    ["rule", "minutes"],
    ["rule", "jobs"],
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
    ["concord simulate --voters --minutes=30 --from=5000", "try new seeds for half an hour"],
    ["concord simulate --plan=power-cuts --seeds=100", "simulate 100 clusters whose machines all reboot"],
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
      readers: "some",
      nodes: values.nodes === undefined ? undefined : integer("nodes", values.nodes, 1, isRing ? 20 : 9),
      operations: values.ops === undefined ? undefined : integer("ops", values.ops, 0, 10_000),
      faults:
        values.faults === undefined
          ? undefined
          : faultsOf(values.faults, isRing ? RING_FAULT_NAMES : values.voters === true ? VOTER_FAULT_NAMES : FAULT_NAMES),
    };
    if (values.seed !== undefined) return replay(generatePlan(integer("seed", values.seed, 0, SEED_MAX), limits), stdout);
    const minutes = values.minutes === undefined ? Infinity : integer("minutes", values.minutes, 1, 100_000);
    const count = integer("seeds", values.seeds ?? String(minutes === Infinity ? SEEDS : SEEDS_MAX), 1, SEEDS_MAX);
    const jobs = values.jobs === undefined ? availableParallelism() : integer("jobs", values.jobs, 1, 1_024);
    const goal = minutes === Infinity ? `${count} seeds` : `${minutes} min`;
    const onSeed = values.quiet === true ? () => undefined : showProgress(goal, stderr);
    const from = integer("from", values.from, 0, SEED_MAX);
    const kind = values.plan === undefined ? undefined : planKindOf(values.plan, limits);
    const { campaign, perSecond, isInterrupted } = await runJobs({ from, count, limits, kind, onSeed }, jobs, minutes);
    if (campaign.failed.length > 0) return showFailures(campaign, limits, values.shrink && !isInterrupted, stdout);
    if (isInterrupted) throw new Failure(EXIT.interrupted, `stopped; ${campaign.seeds} seeds have passed`);
    const free = limits.nodes === undefined && limits.operations === undefined && limits.faults === undefined && kind === undefined;
    const mode = modeOf(limits);
    return showSuccess(
      campaign,
      perSecond,
      { mode, mustCover: free && campaign.seeds >= COVERAGE_FROM_SEEDS[mode], quiet: values.quiet },
      stdout,
    );
  },
});

const SEED_MAX = Number.MAX_SAFE_INTEGER;

const SEEDS_MAX = 10_000_000;

async function runJobs(options: CampaignOptions, jobCount: number, minutes: number) {
  const startedMs = performance.now();
  const jobs = Array.from({ length: jobCount }, () => new Job());
  const stop = listenForStop(() => undefined);
  let isInterrupted = false;
  void stop.requested.then(() => (isInterrupted = true));
  const isOver = (): boolean => isInterrupted || performance.now() - startedMs >= minutes * 60_000;
  try {
    const campaign = await runSeeds({ ...options, players: jobs.map(({ play }) => play), isOver });
    return { campaign, isInterrupted, perSecond: campaign.seeds / ((performance.now() - startedMs) / 1000) };
  } finally {
    stop.dispose();
    for (const job of jobs) job.stop();
  }
}

function showProgress(goal: string, stderr: Output): NonNullable<CampaignOptions["onSeed"]> {
  const startedMs = performance.now();
  let shownMs = startedMs;
  return ({ seeds, failed }, failure) => {
    if (failure !== undefined) stderr.write(`seed ${failure.seed} has failed: ${failure.check}\n`);
    if (performance.now() < shownMs + PROGRESS_EVERY_MS) return;
    shownMs = performance.now();
    stderr.write(`${seeds} seeds in ${((shownMs - startedMs) / 60_000).toFixed(1)} min (of ${goal}), ${failed.length} failed\n`);
  };
}

function modeOf({ ring, primary }: PlanLimits): Mode {
  if (ring !== undefined && ring !== false) return "ring";
  if (primary === "voters") return "voters";
  return primary === true ? "primary" : "full-copy";
}

function replayCommand(seed: number, limits: PlanLimits): string {
  const { ring, nodes, operations, faults } = limits;
  const mode = ring === "zones" ? "zones" : modeOf(limits);
  const given = Object.entries({ nodes, ops: operations, faults: faults && (faults.join() || "none"), seed });
  const flags = given.filter(([, value]) => value !== undefined).map(([name, value]) => `--${name}=${value}`);
  return ["concord simulate", ...(mode === "full-copy" ? [] : [`--${mode}`]), ...flags].join(" ");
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

async function showFailures({ seeds, failed, shares }: Campaign, limits: PlanLimits, shrinks: boolean, stdout: Output): Promise<number> {
  const first = failed.find(({ check }) => check !== CRASHED);
  if (first !== undefined) await showTranscript(generatePlan(first.seed, limits), first, shrinks, stdout);
  for (const line of shares.lines()) stdout.write(`${line}\n`);
  stdout.write(`\n${failed.length} of ${seeds} seeds failed:\n`);
  for (const { seed, check, detail } of failed) stdout.write(`${check}: ${detail.split("\n", 1)[0]}\n  ${replayCommand(seed, limits)}\n`);
  return EXIT.checkFailed;
}

async function showTranscript(plan: Plan, { check, detail }: FailedSeed, shrinks: boolean, stdout: Output): Promise<void> {
  stdout.write(`seed ${plan.seed} violates a guarantee\n  ${check}: ${detail}\n`);
  const smallest = shrinks ? await shrinkFailure(plan, check, SHRINK_RUNS_MAX) : plan;
  const { failure, transcript } = await simulate(smallest, { transcript: true });
  const from = `${plan.faults.length} faults and ${plan.operations.length} operations`;
  const to = `${smallest.faults.length} and ${smallest.operations.length}`;
  if (shrinks) stdout.write(`shrunk from ${from} to ${to}\n`);
  stdout.write(`${["", ...linesOf(smallest), "", ...transcript, ""].join("\n")}\n`);
  stdout.write(`seed ${plan.seed} violates a guarantee: ${failure?.check}: ${failure?.detail}\n`);
}

interface Showing {
  readonly mode: Mode;
  readonly mustCover: boolean;
  readonly quiet: boolean;
}

function showSuccess(
  { seeds, coverage, shares, rounds }: Campaign,
  perSecond: number,
  { mode, mustCover, quiet }: Showing,
  stdout: Output,
): number {
  const isRing = mode === "ring";
  const missing = mustCover ? coverage.missing(mode) : [];
  const slowest = Math.max(0, ...rounds.keys());
  if (!quiet) stdout.write(`${[...coverage.lines(mode), ...shares.lines()].join("\n")}\n`);
  if (missing.length > 0) stdout.write(`never happened in ${seeds} seeds: ${missing.join(", ")}\n`);
  const speed = `${perSecond.toFixed(1)} seeds/s`;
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

function planKindOf(text: string, limits: PlanLimits): PlanKind {
  const kinds = kindsWithin(limits);
  const kind = kinds.find((one) => one === text);
  if (kind === undefined) throw usageFailure(`no seed has the plan ${JSON.stringify(text)} with these flags; try ${kinds.join(", ")}`);
  return kind;
}

function faultsOf(text: string, names: readonly FaultName[]): FaultName[] {
  if (text === "none") return [];
  return text.split(",").map((name) => {
    const known = names.find((fault) => fault === name);
    if (known === undefined) throw usageFailure(`unknown fault ${JSON.stringify(name)}; the faults are ${names.join(", ")}`);
    return known;
  });
}
