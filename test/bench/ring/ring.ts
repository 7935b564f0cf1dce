/**
 * `npm run bench -- ring [--keys=5000000] [--rounds=3] [--only=balance,writes,sizes] [--built]`: a partitioned cluster beside an
 * unpartitioned one. README.md describes the method. `--built` uses dist/ as it is.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { chooseGenerator, type Load } from "../load.ts";
import { line, perSecondText } from "../measure.ts";
import { build, killAll, stop } from "../servers.ts";
import { printBalance } from "./balance.ts";
import { diskBytes, memoryBytes } from "../cluster/usage.ts";
import { fill, startCluster, type BenchNode } from "./clusters.ts";
import { measureJoin } from "./move.ts";
import { measureWrites, type WriteFigures } from "./writes.ts";

const RING = ["--copies=3"];

/** By name, which includes the unit. */
type Figures = Record<string, number>;

export async function run(): Promise<void> {
  const { values } = parseArgs({
    args: process.argv.slice(3),
    options: {
      keys: { type: "string", default: "5000000" },
      rounds: { type: "string", default: "3" },
      only: { type: "string", default: "balance,writes,sizes" },
      built: { type: "boolean", default: false },
    },
  });
  const [keys, rounds, parts] = [Number(values.keys), Number(values.rounds), values.only.split(",")];
  if (!(keys >= 1_000 && rounds >= 1)) throw new Error("--keys must be at least 1000, and --rounds at least 1");
  if (parts.includes("balance")) printBalance();
  if (!parts.includes("writes") && !parts.includes("sizes")) return;
  if (!values.built) build();
  const home = await mkdtemp(join(tmpdir(), "concord-bench-"));
  try {
    const { name, load } = chooseGenerator(home);
    console.log(`\nload: ${name}`);
    if (parts.includes("writes")) for (const count of [1, 3]) await compareWrites(home, load, count, rounds);
    if (!parts.includes("sizes")) return;
    const sizes = [Math.round(keys / 10), keys];
    const [small, large] = [await measureSize(home, load, sizes[0]!), await measureSize(home, load, keys)];
    printRow("", [...sizes.map((size) => `${size.toLocaleString("en")} keys`), "growth"]);
    for (const [what, figure] of Object.entries(small)) printRow(what, [figure, large[what]!, large[what]! / figure].map(figureText));
  } finally {
    killAll();
    await rm(home, { recursive: true, force: true });
  }
}

/** As many copies as nodes, so that both clusters store the same, and the difference is the cost of partitioning. */
async function compareWrites(home: string, load: Load, count: number, rounds: number): Promise<void> {
  const clusters = await Promise.all([startCluster(home, count, []), startCluster(home, count, [`--copies=${count}`])]);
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

async function measureSize(home: string, load: Load, keys: number): Promise<Figures> {
  const whole = await startCluster(home, 1, []);
  const figures = await fillAndWeigh("unpartitioned node", whole, keys, 1);
  const [alone] = await measureWrites(load, [{ nodes: whole }], 1);
  await discard(whole);
  const nodes = await startCluster(home, 5, RING);
  Object.assign(figures, await fillAndWeigh("ring of five", nodes, keys, 3));
  const [held, forwarded] = await measureWrites(load, [{ nodes }, { nodes, isForwarded: true }], 1);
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
  return {
    [`${what}: load, keys/s`]: keys / seconds,
    [`${what}: memory per node, MB`]: Math.max(...nodes.map(memoryBytes)) / 1e6,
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
