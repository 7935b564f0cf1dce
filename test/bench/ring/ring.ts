/** `npm run bench -- ring`: a partitioned cluster beside an unpartitioned one. ../README.md describes the method. */
import { rm } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { oneOf, positive, runBenchmark } from "../harness.ts";
import { chooseGenerator, type Load } from "../load.ts";
import { line, perSecondText } from "../measure.ts";
import { stop } from "../servers.ts";
import { printBalance } from "./balance.ts";
import { diskBytes, memoryBytes, REST_MS } from "../cluster/usage.ts";
import { fill, startBenchCluster, type BenchNode } from "./clusters.ts";
import { measureJoin, printMoves } from "./move.ts";
import { measureWrites, type WriteFigures } from "./writes.ts";

const RING = ["--copies=3"];

const PARTS = ["balance", "writes", "moves", "sizes"] as const;

const USAGE = `Usage: npm run bench -- ring [flags]
  --only=${PARTS.join(",")}
  --keys=5000000   the larger of the two sizes
  --moved=200000   the keys that a node receives in the part "moves"
  --rounds=5       rounds of writes
  --built          measure dist/ as it is`;

const FLAGS = {
  only: { type: "string", default: PARTS.join(",") },
  keys: { type: "string", default: "5000000" },
  moved: { type: "string", default: "200000" },
  rounds: { type: "string", default: "5" },
  built: { type: "boolean", default: false },
} as const;

/** By name, which includes the unit. */
type Figures = Record<string, number>;

export function run(): Promise<void> {
  return runBenchmark(USAGE, readPlan, async ({ parts, keys, moved, rounds }, home) => {
    if (parts.includes("balance")) printBalance();
    const { load } = chooseGenerator(home);
    if (parts.includes("writes")) for (const count of [1, 3]) await compareWrites(home, load, count, rounds);
    if (parts.includes("moves")) await printMoves(home, moved);
    if (!parts.includes("sizes")) return;
    const sizes = [Math.round(keys / 10), keys];
    const [small, large] = [await measureSize(home, load, sizes[0]!, rounds), await measureSize(home, load, keys, rounds)];
    printRow("", [...sizes.map((size) => `${size.toLocaleString("en")} keys`), "growth"]);
    for (const [what, figure] of Object.entries(small)) printRow(what, [figure, large[what]!, large[what]! / figure].map(figureText));
  });
}

function readPlan(args: string[]) {
  const { values } = parseArgs({ args, options: FLAGS });
  const parts = values.only.split(",").map((name) => oneOf(PARTS, name));
  const keys = positive("keys", values.keys);
  if (keys < 1_000) throw new Error("--keys must be at least 1000.");
  return {
    parts,
    keys,
    moved: positive("moved", values.moved),
    rounds: positive("rounds", values.rounds),
    needsBuild: !values.built && parts.some((part) => part !== "balance"),
  };
}

/** As many copies as nodes, so that both clusters store the same, and the difference is the cost of partitioning. */
async function compareWrites(home: string, load: Load, count: number, rounds: number): Promise<void> {
  const clusters = await Promise.all([startBenchCluster(home, count, []), startBenchCluster(home, count, [`--copies=${count}`])]);
  const [whole, ring] = (await measureWrites(
    load,
    clusters.map((nodes) => ({ nodes })),
    rounds,
  )) as [WriteFigures, WriteFigures];
  const nodes = count === 1 ? "one node" : `${count} nodes`;
  line(`a write on ${nodes}, unpartitioned`, perSecondText(whole.rate), `${whole.cpuUs.toFixed(0)} µs CPU`);
  line(
    `a write on ${nodes}, at a holder`,
    perSecondText(ring.rate),
    `${ring.cpuUs.toFixed(0)} µs CPU; ratio ${figureText(ring.rate / whole.rate)}, aim: 0.8`,
  );
  await discard(clusters.flat());
}

async function measureSize(home: string, load: Load, keys: number, rounds: number): Promise<Figures> {
  const whole = await startBenchCluster(home, 1, []);
  const figures = await fillAndWeigh("unpartitioned node", whole, keys, 1);
  const [alone] = await measureWrites(load, [{ nodes: whole }], rounds);
  await discard(whole);
  const nodes = await startBenchCluster(home, 5, RING);
  Object.assign(figures, await fillAndWeigh("ring of five", nodes, keys, 3));
  const [held, forwarded] = await measureWrites(load, [{ nodes }, { nodes, isForwarded: true }], rounds);
  const joined = await measureJoin(home, nodes, RING, keys);
  await discard(nodes);
  return {
    ...figures,
    "writes/s, unpartitioned node": alone!.rate,
    "writes/s, ring, at a holder (three copies)": held!.rate,
    "writes/s, ring, forwarded": forwarded!.rate,
    "CPU per write, all nodes, at a holder, µs": held!.cpuUs,
    "CPU per write, all nodes, forwarded, µs": forwarded!.cpuUs,
    "join: keys moved": joined.keys,
    "join: the new node's data file, MB": joined.bytes / 1e6,
    "join: time, s": joined.seconds,
    "join: copying that file, s": joined.copySeconds,
    "client p99 at rest, ms": joined.restP99Ms,
    "client p99 during the join, ms": joined.moveP99Ms,
  };
}

async function fillAndWeigh(what: string, nodes: readonly BenchNode[], keys: number, copies: number): Promise<Figures> {
  const startedMs = performance.now();
  await fill(nodes, keys, copies);
  const seconds = (performance.now() - startedMs) / 1_000;
  line(`loaded ${keys.toLocaleString("en")} keys: ${what}`, `${seconds.toFixed(1)} s`);
  const largestMb = (): number => Math.max(...nodes.map(memoryBytes)) / 1e6;
  const loadedMb = largestMb();
  await sleep(REST_MS);
  return {
    [`${what}: load, keys/s`]: keys / seconds,
    [`${what}: memory after the load, MB`]: loadedMb,
    [`${what}: memory at rest, MB`]: largestMb(),
    [`${what}: disk per node, MB`]: Math.max(...nodes.map(({ folder }) => diskBytes(folder))) / 1e6,
  };
}

async function discard(nodes: readonly BenchNode[]): Promise<void> {
  await stop(...nodes);
  await Promise.all(nodes.map(({ folder }) => rm(folder, { recursive: true })));
}

function figureText(figure: number): string {
  return figure.toLocaleString("en", figure < 100 ? { maximumSignificantDigits: 2 } : { maximumFractionDigits: 0 });
}

function printRow(what: string, cells: readonly string[]): void {
  console.log(what.padEnd(46) + cells.map((cell) => cell.padStart(16)).join(""));
}
