/** `npm run bench -- recovery`: how long a node takes to be a full copy again, beside a new Valkey replica and the last release. */
import { join } from "node:path";
import { parseArgs } from "node:util";
import { NEWEST, releasedProgram } from "../../released/releases.ts";
import type { Teardown } from "../../support/teardown.ts";
import { writeUsedStore } from "../../support/used-store.ts";
import { keyAt } from "../cluster/clients.ts";
import { findRedis, type RedisProgram } from "../cluster/systems.ts";
import { megabytes } from "../cluster/usage.ts";
import { oneOf, positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, sizesIn, type Program } from "../harness.ts";
import { startNodes, startValkey, type Recoverable } from "./systems.ts";
import { CASES, fill, KINDS, runTrial, shuffled, type Case, type Figures, type Workload } from "./trial.ts";

const SYSTEMS = ["valkey", "default", "voters", "released-default", "released-voters"] as const;

const STORES = ["used", "fresh"] as const;

const USAGE = `Usage: npm run bench -- recovery [flags]
  --sizes=100000             numbers of keys, such as 100000,1000000
  --bytes=80                 the size of a value; --sizes=10000 --bytes=100000 is 1 GB
  --stores=used              also fresh. In a used store, another key was overwritten after each, under 1,000 incarnations
  --kind=string              or ttl, for strings with a TTL, or hash, for hashes of one field. Those two begin with a fresh store
  --overwritten=50           first overwrite this percentage of the keys. Default: none
  --cases=${CASES.join()}
                             the node is emptied, or has missed a write of every key, of 10 %, or of ten keys
  --systems=${SYSTEMS.join()}
  --rtt=20                   milliseconds of a round trip between the servers. Default: no delay
  --writes=1000              writes per second during the recovery, for the p99. Default: none
${PROGRAM_USAGE}`;

const HEADS = [
  "keys",
  "store",
  "system",
  "case",
  "time",
  "last repair",
  "its CPU",
  "source's CPU",
  "its writes",
  "its memory",
  "source's memory",
  "p99 before",
  "p99 during",
];

interface Plan extends Program, Omit<Workload, "keys"> {
  readonly sizes: readonly number[];
  readonly cases: readonly Case[];
  readonly systems: readonly (typeof SYSTEMS)[number][];
  readonly stores: readonly (typeof STORES)[number][];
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
  const { values } = parseArgs({ args, options: { ...options, stores: text, kind: text } });
  const kind = oneOf(Object.keys(KINDS) as Workload["kind"][], values.kind ?? "string");
  const systems = values.systems?.split(",").map((name) => oneOf(SYSTEMS, name)) ?? SYSTEMS;
  const redis = findRedis();
  if (systems.includes("valkey") && redis === undefined) throw new Error("Install valkey-server, or name it in VALKEY_SERVER.");
  return {
    ...programOf(values),
    systems,
    kind,
    redis,
    sizes: sizesIn(values.sizes ?? "100000"),
    cases: values.cases?.split(",").map((name) => oneOf(CASES, name)) ?? CASES,
    stores: (kind === "string" ? (values.stores ?? "used") : "fresh").split(",").map((name) => oneOf(STORES, name)),
    valueBytes: positive("bytes", values.bytes ?? "80"),
    overwrittenShare: values.overwritten === undefined ? 0 : Math.min(1, positive("overwritten", values.overwritten) / 100),
    rttMs: values.rtt === undefined ? 0 : positive("rtt", values.rtt),
    writesPerSecond: values.writes === undefined ? 0 : positive("writes", values.writes),
  };
}

async function measure(plan: Plan, folder: string): Promise<void> {
  printRow(HEADS);
  for (const keys of plan.sizes) {
    const used = join(folder, `used-${keys}`);
    const order = shuffled(keys);
    if (plan.stores.includes("used")) await writeUsedStore(used, { keys, keyAt: (at) => keyAt(order[at]!), valueBytes: plan.valueBytes });
    for (const name of plan.systems)
      for (const store of name === "valkey" ? ["fresh"] : plan.stores)
        await measureSystem(name, plan, { ...plan, keys }, folder, store === "used" ? used : undefined);
  }
}

async function measureSystem(name: Plan["systems"][number], plan: Plan, workload: Workload, folder: string, used?: string): Promise<void> {
  const undo: (() => unknown)[] = [];
  try {
    const system = await start({ teardown: (step) => void undo.push(step) }, name, plan, folder, used);
    if (used === undefined) await fill(system, workload);
    await fill(system, workload, Math.floor(plan.overwrittenShare * workload.keys));
    // Valkey makes a full copy after any long absence.
    for (const one of name === "valkey" ? (["emptied"] as const) : plan.cases) {
      const figures = await runTrial(system, one, workload);
      printRow([
        workload.keys.toLocaleString("en"),
        used === undefined ? "fresh" : "used",
        name === "valkey" ? plan.redis!.name : name,
        one,
        ...cellsOf(figures),
      ]);
    }
  } finally {
    for (const step of undo.reverse()) await step();
  }
}

async function start(t: Teardown, name: Plan["systems"][number], plan: Plan, folder: string, used?: string): Promise<Recoverable> {
  if (name === "valkey") return startValkey(t, plan.redis!, folder, plan.rttMs);
  const program = name.startsWith("released") ? await releasedProgram(t, NEWEST) : plan.program;
  return startNodes(t, program, folder, plan.rttMs, name.endsWith("voters"), used);
}

function cellsOf({ tookMs, repairBytes, writtenBytes, own, source, p99 }: Figures): string[] {
  const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
  const bytes = repairBytes === undefined ? "" : repairBytes < 1e6 ? `${(repairBytes / 1_000).toFixed(1)} kB` : megabytes(repairBytes);
  const usage = [seconds(own.cpuMs), seconds(source.cpuMs), megabytes(writtenBytes), megabytes(own.peakBytes), megabytes(source.peakBytes)];
  const latencies = p99 === undefined ? [] : [p99.beforeMs, p99.duringMs].map((ms) => `${ms.toFixed(1)} ms`);
  return [seconds(tookMs), bytes, ...usage, ...latencies];
}

function printRow(cells: readonly string[]): void {
  console.log(cells.map((cell, at) => cell.padStart(at === 2 ? 16 : Math.max(9, HEADS[at]!.length))).join("  "));
}
