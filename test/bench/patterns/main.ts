/** `npm run bench -- patterns`: the CPU time of the textbook uses of Redis, beside Kvrocks and Valkey. ../README.md has the method. */
import { parseArgs } from "node:util";
import { Redis } from "ioredis";
import { findRedis, remove, settle, startConcord, startKvrocks, startReplicated, versionOf, type System } from "../cluster/systems.ts";
import { cpuUs, untilQuiet } from "../cluster/usage.ts";
import { oneOf, positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, sizesIn, type Program } from "../harness.ts";
import { growth, PATTERNS, smallKeys, type Pattern, type Words } from "./patterns.ts";

const USAGE = `Usage: npm run bench -- patterns [flags]
  --sizes=10000,1000000      members of the sorted set and of the list
  --match=RANK               only the patterns whose names match this regular expression
  --systems=concord,kvrocks,valkey
  --seconds=2                how long each pattern is warmed up, and then measured
${PROGRAM_USAGE}`;

const SYSTEMS = ["concord", "kvrocks", "valkey"] as const;

const FLAGS = {
  sizes: { type: "string", default: "10000,1000000" },
  match: { type: "string", default: "" },
  systems: { type: "string", default: SYSTEMS.join() },
  seconds: { type: "string", default: "2" },
  ...PROGRAM_FLAGS,
} as const;

const CLIENTS = 16;
const SERVERS = 2;

interface Plan extends Program {
  readonly sizes: readonly number[];
  readonly patterns: readonly Pattern[];
  readonly systems: readonly (typeof SYSTEMS)[number][];
  readonly seconds: number;
}

/** Microseconds per request, by the name of the row. */
type Costs = Map<string, number>;

export function run(): Promise<void> {
  return runBenchmark(USAGE, readPlan, async (plan, folder) => {
    const columns = new Map<string, Costs>();
    for (const name of plan.systems) {
      const system = await start(name, plan, folder);
      if (system === undefined) console.log(`${name} is not installed, and is skipped. test/bench/README.md says how to get it.`);
      else columns.set(system.name, await measureAll(system, plan).finally(() => remove(system)));
    }
    report(columns);
  });
}

function readPlan(args: string[]): Plan {
  const { values } = parseArgs({ args, options: FLAGS });
  if (versionOf("redis-cli") === "") throw new Error("redis-cli is missing. Run apt-get install redis-tools.");
  const patterns = PATTERNS.filter(({ name }) => new RegExp(values.match).test(name));
  if (patterns.length === 0) throw new Error(`No pattern matches "${values.match}".`);
  const systems = values.systems.split(",").map((name) => oneOf(SYSTEMS, name));
  return { ...programOf(values), sizes: sizesIn(values.sizes), patterns, systems, seconds: positive("seconds", values.seconds) };
}

function start(name: Plan["systems"][number], { program }: Plan, folder: string): Promise<System | undefined> | undefined {
  if (name === "concord") return startConcord(program, folder, SERVERS);
  if (name === "kvrocks") return startKvrocks(folder, SERVERS);
  const redis = findRedis();
  return redis && startReplicated(redis, folder, SERVERS);
}

async function measureAll(system: System, { sizes, patterns, seconds }: Plan): Promise<Costs> {
  const port = Number(new URL(system.servers[0]!.url).port);
  const clients = Array.from({ length: CLIENTS }, () => new Redis(port, "127.0.0.1"));
  const costs: Costs = new Map();
  const measure = async (row: string, request: () => Words[]): Promise<void> => {
    await send(system, clients, forSeconds(seconds, request));
    const beforeUs = cpuUs(system.servers);
    const requests = await send(system, clients, forSeconds(seconds, request));
    costs.set(row, (cpuUs(system.servers) - beforeUs) / requests);
    console.error(`${system.name}: ${row}: ${Math.round(costs.get(row)!)} µs`);
  };
  try {
    await send(system, clients, oneByOne(smallKeys()));
    for (const { name, request, write } of patterns) if (write === undefined) await measure(name, () => request(0));
    const sized = patterns.filter(({ write }) => write !== undefined);
    for (const [at, size] of sized.length === 0 ? [] : sizes.entries()) {
      await send(system, clients.slice(0, 2), oneByOne(growth(sizes[at - 1] ?? 0, size)));
      const among = `among ${size.toLocaleString("en")}`;
      for (const { name, request } of sized) await measure(`${name}, ${among}`, () => request(size));
      for (const write of new Set(sized.map((pattern) => pattern.write!)))
        await measure(`${namesOf(write(size))} alone, ${among}`, () => write(size));
      for (const { name, request, write } of sized)
        await measure(`${name}, ${among}, with ${namesOf(write!(size))}`, () => [...write!(size), ...request(size)]);
    }
    return costs;
  } finally {
    for (const client of clients) client.disconnect();
  }
}

function namesOf(commands: readonly Words[]): string {
  return commands.map(([name]) => String(name).toUpperCase()).join(" and ");
}

function* forSeconds(seconds: number, request: () => Words[]): Generator<Words[]> {
  for (const endMs = performance.now() + 1_000 * seconds; performance.now() < endMs;) yield request();
}

function* oneByOne(commands: Iterable<Words>): Generator<Words[]> {
  for (const words of commands) yield [words];
}

/** Each client takes the next request when it has its replies. Returns their number, once the servers have come to rest. */
async function send(system: System, clients: readonly Redis[], requests: Generator<Words[]>): Promise<number> {
  let count = 0;
  const sendAll = async (client: Redis): Promise<void> => {
    for (const commands of requests) {
      const results = await client.pipeline(commands.map(([name, ...args]) => ["callBuffer", name, ...args])).exec();
      for (const [error] of results!) if (error !== null) throw error;
      count++;
    }
  };
  await Promise.all(clients.map(sendAll));
  await settle(system);
  await untilQuiet(system.servers);
  return count;
}

function report(columns: ReadonlyMap<string, Costs>): void {
  const [first = new Map<string, number>()] = columns.values();
  const print = (row: string, cells: readonly string[]) => console.log(row.padEnd(72) + cells.map((cell) => cell.padStart(14)).join(""));
  print("CPU time per request, µs", [...columns.keys()]);
  for (const row of first.keys())
    print(
      row,
      Array.from(columns.values(), (costs) => Number(costs.get(row)!.toPrecision(2)).toLocaleString("en")),
    );
}
