/**
 * `npm run bench -- sketch [trials]`: the cells needed per difference, for 1 to 10,000 differences, and the CPU time of writing and
 * decoding.
 *
 * `fails` is the fraction of trials that cannot be decoded with `cellsFor(d)` cells. The default of 1,000 trials takes about two minutes.
 */
import { cellsFor, createSketchTables, type SketchTables } from "../../lib/cluster/repair/sketch.ts";
import { median } from "./measure.ts";
import { cellsNeeded, createDice, randomDifference, randomKey, statistics } from "../cluster/repair/sketch-trials.ts";

const DIFFERENCES = [1, 2, 3, 5, 10, 20, 30, 50, 70, 100, 200, 300, 500, 1000, 2000, 3000, 5000, 10_000];
const WRITES = 500_000;
const WRITE_ROUNDS = 9;
const TRIALS = 1000;

export async function run(): Promise<void> {
  printTimes();
  console.log("");
  printCells(Number(process.argv[3] ?? TRIALS));
}

function printCells(trials: number): void {
  console.log("differences   mean    p50    p99   most  cellsFor  fails   (cells per difference, trials that fail)");
  for (const dots of DIFFERENCES) {
    const needed = Array.from({ length: trials }, (_, seed) => cellsNeeded(seed, dots));
    const { mean, p50, p99, most } = statistics(needed);
    const requested = cellsFor(dots);
    const fails = needed.filter((cells) => cells > requested).length / trials;
    const columns = [mean, p50, p99, most, requested].map((cells) => (cells / dots).toFixed(3).padStart(6));
    console.log(`${String(dots).padStart(11)} ${columns.slice(0, 4).join(" ")}    ${columns[4]}  ${(100 * fails).toFixed(1)} %`);
  }
}

function printTimes(): void {
  const dice = createDice(1);
  const tables = createSketchTables({ key: randomKey(dice) });
  writeAll(tables, dice(), WRITES);
  const writes = Array.from({ length: WRITE_ROUNDS }, () => writeAll(tables, dice(), WRITES));
  console.log(`\nwrite into both tables: ${median(writes).toFixed(3)} µs, at least ${Math.min(...writes).toFixed(3)}`);
  decodeTime(100);
  for (const dots of [100, 1000, 10_000]) console.log(`decode ${dots} differences: ${decodeTime(dots).toFixed(3)} µs each`);
  foldTime(tables);
  console.log(`fold 65,536 cells to 8,192: ${foldTime(tables).toFixed(0)} µs`);
}

/** Returns microseconds per write. */
function writeAll(tables: SketchTables, incarnation: number, writes: number): number {
  const before = cpuMicroseconds();
  for (let counter = 0; counter < writes; counter++) tables.add(incarnation, counter);
  return (cpuMicroseconds() - before) / writes;
}

/** Returns microseconds per fold. */
function foldTime(tables: SketchTables): number {
  const before = cpuMicroseconds();
  for (let i = 0; i < 200; i++) tables.take(8192);
  return (cpuMicroseconds() - before) / 200;
}

/** Returns microseconds per decoded difference, averaged over about 200,000. */
function decodeTime(dots: number): number {
  const rounds = Math.ceil(200_000 / dots);
  let spent = 0;
  for (let round = 0; round < rounds; round++) {
    const { sketch } = randomDifference(round, dots, cellsFor(dots));
    const before = cpuMicroseconds();
    sketch.decode({ dotsMax: dots });
    spent += cpuMicroseconds() - before;
  }
  return spent / (rounds * dots);
}

/** CPU time, which is not affected by other processes. */
function cpuMicroseconds(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}
