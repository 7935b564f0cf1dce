/** `npm run bench -- interfaces`: what a read and a write cost through each interface. ../README.md has the method. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { remove, settle, startConcord, startWithoutKey, type System } from "../cluster/systems.ts";
import { cpuUs, untilQuiet } from "../cluster/usage.ts";
import { positive, PROGRAM_FLAGS, PROGRAM_USAGE, programOf, runBenchmark, sizesIn, type Program } from "../harness.ts";
import { INTERFACES, type Library, type Opened } from "./loads.ts";

const USAGE = `Usage: npm run bench -- interfaces [flags]
  --sizes=80,100000          bytes of a value
  --match=gRPC               only the interfaces whose names match this regular expression
  --rounds=3                 of a second each, after two rounds of warm-up
  --without-key              adds three nodes without a cluster key
  --other=FILE               adds three nodes of another build, with its client
${PROGRAM_USAGE}`;

const FLAGS = {
  sizes: { type: "string", default: "80,100000" },
  match: { type: "string", default: "" },
  rounds: { type: "string", default: "3" },
  "without-key": { type: "boolean", default: false },
  other: { type: "string" },
  ...PROGRAM_FLAGS,
} as const;

const OTHER = "the other build";
const NODES = 3;
const ROUND_MS = 1_000;
const WARM_UP_ROUNDS = 2;

interface Plan extends Program {
  readonly sizes: readonly number[];
  readonly interfaces: readonly string[];
  readonly rounds: number;
  readonly hasOneWithoutKey: boolean;
  readonly other: string | undefined;
}

interface Cost {
  readonly keys: number;
  readonly ms: number;
  readonly nodesUs: number;
  readonly clientUs: number;
}

export function run(): Promise<void> {
  return runBenchmark(USAGE, readPlan, async (plan, folder) => {
    const systems = [await startConcord(plan.program, join(folder, "own"), NODES)];
    if (plan.hasOneWithoutKey)
      systems.push({ ...(await startWithoutKey(plan.program, join(folder, "open"), NODES)), name: "without a key" });
    if (plan.other !== undefined) systems.push({ ...(await startConcord([plan.other], join(folder, "other"), NODES)), name: OTHER });
    print(
      "keys a second; CPU time per key in µs, of the nodes and of the client",
      systems.map(({ name }) => name),
    );
    for (const valueBytes of plan.sizes) for (const name of plan.interfaces) await compare(name, valueBytes, systems, plan, folder);
    for (const system of systems) await remove(system);
  });
}

function readPlan(args: string[]): Plan {
  const { values } = parseArgs({ args, options: FLAGS });
  const interfaces = Object.keys(INTERFACES).filter((name) => new RegExp(values.match).test(name));
  if (interfaces.length === 0) throw new Error(`No interface matches "${values.match}". There are ${Object.keys(INTERFACES).join(", ")}.`);
  const choice = { interfaces, hasOneWithoutKey: values["without-key"], other: values.other };
  return { ...programOf(values), ...choice, sizes: sizesIn(values.sizes), rounds: positive("rounds", values.rounds) };
}

/** The systems alternate, so that a change in the machine's speed hits all. */
async function compare(name: string, valueBytes: number, systems: readonly System[], plan: Plan, folder: string): Promise<void> {
  const program = plan.program.at(-1)!;
  const open = async (system: System): Promise<Opened> => {
    const library = await libraryOf(system.name === OTHER ? plan.other : undefined);
    return INTERFACES[name]!({ url: system.servers[0]!.url, library, program, folder, valueBytes });
  };
  const opened = await Promise.all(systems.map(open));
  for (const call of Object.keys(opened[0]!.calls)) {
    const costs = systems.map((): Cost[] => []);
    for (let round = 0; round < WARM_UP_ROUNDS + plan.rounds; round++)
      for (const [at, system] of systems.entries()) costs[at]!.push(await measure(system, opened[at]!, call));
    print(
      `${name}: ${call}, ${valueBytes.toLocaleString("en")} bytes`,
      costs.map((rounds) => cellOf(rounds.slice(WARM_UP_ROUNDS))),
    );
  }
  for (const one of opened) await one.close();
}

/** The client beside another build's program, or else this checkout's sources. */
async function libraryOf(program: string | undefined): Promise<Library> {
  const pathOf = (name: string): string => (program === undefined ? `lib/client/${name}.ts` : join(program, `../../lib/client/${name}.js`));
  const load = (name: string) => import(pathToFileURL(pathOf(name)).href) as Promise<object>;
  return Object.assign({}, ...(await Promise.all(["sdk/connect", "adapters/keyv", "adapters/unstorage"].map(load)))) as Library;
}

async function measure(system: System, { calls, concurrency }: Opened, call: string): Promise<Cost> {
  const before = { ms: performance.now(), nodesUs: cpuUs(system.servers), clientUs: clientUs() };
  let keys = 0;
  const work = async (): Promise<void> => {
    while (performance.now() < before.ms + ROUND_MS) keys = (await calls[call]!()) + keys;
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  const own = { ms: performance.now() - before.ms, clientUs: clientUs() - before.clientUs };
  await settle(system);
  await untilQuiet(system.servers);
  return { keys, ...own, nodesUs: cpuUs(system.servers) - before.nodesUs };
}

/** Of this process, and of the commands that it has run. Linux counts those in hundredths of a second. */
function clientUs(): number {
  const { user, system } = process.cpuUsage();
  const [childUser, childSystem] = readFileSync("/proc/self/stat", "latin1").split(") ")[1]!.split(" ").slice(13, 15).map(Number);
  return user + system + 10_000 * (childUser! + childSystem!);
}

function cellOf(rounds: readonly Cost[]): string {
  const sum = (field: keyof Cost): number => rounds.reduce((total, cost) => total + cost[field], 0);
  const figures = [(1_000 * sum("keys")) / sum("ms"), sum("nodesUs") / sum("keys"), sum("clientUs") / sum("keys")];
  return figures.map((figure) => Number(figure.toPrecision(3)).toLocaleString("en").padStart(8)).join("");
}

function print(row: string, cells: readonly string[]): void {
  console.log(row.padEnd(72) + cells.map((cell) => cell.padStart(28)).join(""));
}
