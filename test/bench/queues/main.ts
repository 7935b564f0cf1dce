/** `npm run bench -- queues`: job queues on three nodes, beside PostgreSQL and Valkey. ../README.md describes the method. */
import { join } from "node:path";
import { parseArgs } from "node:util";
import { withTeardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { findRedis, remove, settle, startConcord, startReplicated, type System } from "../cluster/systems.ts";
import { cpuUs, untilQuiet } from "../cluster/usage.ts";
import { oneOf, positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, type Program } from "../harness.ts";
import { line, median, perSecondText } from "../measure.ts";
import type { Server } from "../servers.ts";
import { CASES, commitsPerExec, type Case } from "./cases.ts";
import { runLong } from "./long-run.ts";
import { findPostgres, startPostgres } from "./postgres.ts";

const NAMES = Object.keys(CASES) as (keyof typeof CASES)[];
const SYSTEMS = ["postgres", "valkey", "primary", "voters"] as const;

const USAGE = `Usage: npm run bench -- queues ${NAMES.map((name) => `[${name}]`).join(" ")} [flags]
  --systems=${SYSTEMS.join()}
  --rounds=3                 how often each case is measured, after one round of warm-up
  --long=200000              instead of the cases, push this many jobs through one queue
${PROGRAM_USAGE}
VALKEY_SERVER names the program of Valkey, and POSTGRES_BIN the folder of PostgreSQL's programs.`;

interface Plan extends Program {
  readonly cases: readonly Case[];
  readonly starts: readonly ((program: readonly string[], folder: string) => Promise<System>)[];
  readonly rounds: number;
  readonly longJobs: number | undefined;
}

interface Figures {
  readonly rate: number;
  readonly p99: number;
  /** Per job, of all three servers. */
  readonly cpuUs: number;
}

export function run(): Promise<void> {
  return runBenchmark(USAGE, readPlan, async ({ cases, starts, rounds, longJobs, program }, folder) => {
    const systems: System[] = [];
    for (const start of starts) systems.push(await start(program, folder));
    if (longJobs === undefined) await runCases(cases, systems, rounds);
    else for (const system of systems) await runLong(system, longJobs);
    for (const system of systems) await remove(system);
  });
}

async function runCases(cases: readonly Case[], systems: readonly System[], rounds: number): Promise<void> {
  const speakRedis = systems.filter((system) => !isPostgres(system));
  for (const one of cases) await compare(one, one.needsRedis ? speakRedis : systems, rounds);
  if (!cases.includes(CASES.exec)) return;
  for (const { name, servers } of systems.filter((system) => system.name.startsWith("--")))
    line(`syncs per EXEC: ${name}`, (await withTeardown((t) => commitsPerExec(t, servers[0]!))).toFixed(2), "");
}

function readPlan(args: string[]): Plan {
  const options = {
    rounds: { type: "string", default: "3" },
    long: { type: "string" },
    systems: { type: "string", default: SYSTEMS.join() },
    ...PROGRAM_FLAGS,
  } as const;
  const { values, positionals } = parseArgs({ args, options, allowPositionals: true });
  const cases = (positionals.length === 0 ? NAMES : positionals).map((name) => CASES[oneOf(NAMES, name)]);
  const starts = values.systems.split(",").map((name) => startOf(oneOf(SYSTEMS, name)));
  const longJobs = values.long === undefined ? undefined : positive("long", values.long);
  return { ...programOf(values), cases, starts, longJobs, rounds: positive("rounds", values.rounds) };
}

function startOf(name: (typeof SYSTEMS)[number]): Plan["starts"][number] {
  if (name === "postgres") {
    const bin = findPostgres();
    if (bin === undefined) throw new Error("Found no PostgreSQL. Set POSTGRES_BIN, or run apt-get install postgresql.");
    return (_, folder) => startPostgres(bin, folder);
  }
  if (name === "valkey") {
    const redis = findRedis();
    if (redis === undefined) throw new Error("Found neither Valkey nor Redis. Set VALKEY_SERVER, or run apt-get install redis-server.");
    return (_, folder) => startReplicated(redis, folder, 3);
  }
  const flag = name === "primary" ? "--primary" : "--voters=node1,node2,node3";
  return async (program, folder) =>
    withPrimaryFirst({ ...(await startConcord(program, join(folder, name), 3, [flag])), name: `--${name}` });
}

async function withPrimaryFirst(system: System): Promise<System> {
  const findPrimary = async (): Promise<Server | undefined> => {
    for (const server of system.servers) if ((await fetch(`${server.url}/primary`)).ok) return server;
    return undefined;
  };
  const primary = await waitFor("a primary", findPrimary);
  return { ...system, servers: [primary, ...system.servers.filter((server) => server !== primary)] };
}

function isPostgres({ name }: System): boolean {
  return name.startsWith("PostgreSQL");
}

/** The rounds alternate between the systems. The first system is the baseline. */
async function compare(one: Case, systems: readonly System[], rounds: number): Promise<void> {
  const all = systems.map((): Figures[] => []);
  for (let round = 0; round <= rounds; round++) for (const [at, system] of systems.entries()) all[at]!.push(await measure(one, system));
  const medianOf = (at: number, figure: keyof Figures): number => median(all[at]!.slice(1).map((figures) => figures[figure]));
  for (const [at, { name }] of systems.entries()) {
    const share = at === 0 ? "" : `; ${(medianOf(at, "rate") / medianOf(0, "rate")).toPrecision(2)} of ${systems[0]!.name}`;
    const costs = `p99 ${medianOf(at, "p99").toFixed(1)} ms, ${Math.round(medianOf(at, "cpuUs"))} µs CPU`;
    line(`${one.title}: ${name}`, perSecondText(medianOf(at, "rate")), costs + share);
  }
}

function measure(one: Case, system: System): Promise<Figures> {
  return withTeardown(async (t) => {
    const work = await one.prepare(t, system.servers[0]!, one.count);
    await untilQuiet(system.servers);
    const [startedMs, beforeUs] = [performance.now(), cpuUs(system.servers)];
    const times = (await work()).sort((a, b) => a - b);
    const rate = (1_000 * one.count) / (performance.now() - startedMs);
    await settle(system);
    return { rate, p99: times[Math.floor(0.99 * times.length)]!, cpuUs: (cpuUs(system.servers) - beforeUs) / one.count };
  });
}
