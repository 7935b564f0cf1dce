/** `npm run bench -- recovery`: how long a node takes to be a full copy again, beside a new Valkey replica and the last release. */
import { parseArgs } from "node:util";
import { NEWEST, releasedProgram } from "../../released/releases.ts";
import type { Teardown } from "../../support/teardown.ts";
import { findRedis, type RedisProgram } from "../cluster/systems.ts";
import { megabytes } from "../cluster/usage.ts";
import { oneOf, positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, sizesIn, type Program } from "../harness.ts";
import { startNodes, startValkey, type Recoverable } from "./systems.ts";
import { CASES, fill, runTrial, type Case, type Figures, type Workload } from "./trial.ts";

const SYSTEMS = ["valkey", "default", "voters", "released-default", "released-voters"] as const;

const USAGE = `Usage: npm run bench -- recovery [flags]
  --sizes=100000             numbers of keys, such as 100000,1000000
  --bytes=80                 the size of a value; --sizes=10000 --bytes=100000 is 1 GB
  --overwritten=50           first overwrite this percentage of the keys, which leaves gaps among the live dots. Default: none
  --cases=${CASES.join()}
                             the node is emptied, or has missed a write of every key, of 10 %, or of ten keys
  --systems=${SYSTEMS.join()}
  --rtt=20                   milliseconds of a round trip between the servers. Default: no delay
  --writes=1000              writes per second during the recovery, for the p99. Default: none
${PROGRAM_USAGE}`;

const HEADS = [
  "keys",
  "system",
  "case",
  "time",
  "bytes",
  "its CPU",
  "source's CPU",
  "its memory",
  "source's memory",
  "p99 before",
  "p99 during",
];

interface Plan extends Program, Omit<Workload, "keys"> {
  readonly sizes: readonly number[];
  readonly cases: readonly Case[];
  readonly systems: readonly (typeof SYSTEMS)[number][];
  readonly overwrittenShare: number;
  readonly rttMs: number;
  readonly redis: RedisProgram | undefined;
}

export function run(): Promise<void> {
  return runBenchmark(USAGE, readPlan, measure);
}

function readPlan(args: string[]): Plan {
  const text = { type: "string" } as const;
  const options = { ...PROGRAM_FLAGS, sizes: text, bytes: text, overwritten: text, cases: text, systems: text, rtt: text, writes: text };
  const { values } = parseArgs({ args, options });
  const systems = values.systems?.split(",").map((name) => oneOf(SYSTEMS, name)) ?? SYSTEMS;
  const redis = findRedis();
  if (systems.includes("valkey") && redis === undefined) throw new Error("Install valkey-server, or name it in VALKEY_SERVER.");
  return {
    ...programOf(values),
    systems,
    redis,
    sizes: sizesIn(values.sizes ?? "100000"),
    cases: values.cases?.split(",").map((name) => oneOf(CASES, name)) ?? CASES,
    valueBytes: positive("bytes", values.bytes ?? "80"),
    overwrittenShare: values.overwritten === undefined ? 0 : Math.min(1, positive("overwritten", values.overwritten) / 100),
    rttMs: values.rtt === undefined ? 0 : positive("rtt", values.rtt),
    writesPerSecond: values.writes === undefined ? 0 : positive("writes", values.writes),
  };
}

async function measure(plan: Plan, folder: string): Promise<void> {
  printRow(HEADS);
  for (const keys of plan.sizes) for (const name of plan.systems) await measureSystem(name, plan, { ...plan, keys }, folder);
}

async function measureSystem(name: Plan["systems"][number], plan: Plan, workload: Workload, folder: string): Promise<void> {
  const undo: (() => unknown)[] = [];
  try {
    const system = await start({ teardown: (step) => void undo.push(step) }, name, plan, folder);
    await fill(system, workload);
    await fill(system, workload, Math.floor(plan.overwrittenShare * workload.keys));
    // Valkey makes a full copy after any long absence.
    for (const one of name === "valkey" ? (["emptied"] as const) : plan.cases) {
      const figures = await runTrial(system, one, workload);
      printRow([workload.keys.toLocaleString("en"), name === "valkey" ? plan.redis!.name : name, one, ...cellsOf(figures)]);
    }
  } finally {
    for (const step of undo.reverse()) await step();
  }
}

async function start(t: Teardown, name: Plan["systems"][number], plan: Plan, folder: string): Promise<Recoverable> {
  if (name === "valkey") return startValkey(t, plan.redis!, folder, plan.rttMs);
  const program = name.startsWith("released") ? await releasedProgram(t, NEWEST) : plan.program;
  return startNodes(t, program, folder, plan.rttMs, name.endsWith("voters"));
}

function cellsOf({ tookMs, repairBytes, own, source, p99 }: Figures): string[] {
  const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
  const bytes = repairBytes === undefined ? "" : repairBytes < 1e6 ? `${(repairBytes / 1_000).toFixed(1)} kB` : megabytes(repairBytes);
  const usage = [seconds(own.cpuMs), seconds(source.cpuMs), megabytes(own.peakBytes), megabytes(source.peakBytes)];
  const latencies = p99 === undefined ? [] : [p99.beforeMs, p99.duringMs].map((ms) => `${ms.toFixed(1)} ms`);
  return [seconds(tookMs), bytes, ...usage, ...latencies];
}

function printRow(cells: readonly string[]): void {
  console.log(cells.map((cell, at) => cell.padStart(at === 1 ? 16 : Math.max(9, HEADS[at]!.length))).join("  "));
}
