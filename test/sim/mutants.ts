/**
 * `npm run sim:mutants`: plants each bug of mutant-table.ts into a copy of the sources and lets the simulator loose on it. A bug that no
 * seed finds means that a check is blind, and fails the command. What counts as found is said in mutant-verdict.ts.
 *
 * Each copy is one file, of which only the source with the bug is compiled anew: most bugs are found in less time than a process takes to load a
 * hundred modules.
 */
import { spawn } from "node:child_process";
import { mkdir, mkdtemp, readFile, rm } from "node:fs/promises";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { context } from "esbuild";
import { runSeeds } from "../../lib/sim/campaign.ts";
import { ROOT } from "../support/launch.ts";
import { MUTANTS, type Mutant } from "./mutant-table.ts";
import { problemOf, whyNotCaught, type MutantResult } from "./mutant-verdict.ts";

const SEEDS_MAX = 2_000;

const CHILD = join(ROOT, "test/sim/mutant-child.ts");
/** Inside of node_modules: from there the copies find the libraries. */
const COPIES = join(ROOT, "node_modules/.cache");

/** The compiler reads all other files without asking this process. */
const WITH_BUGS = new RegExp(`(${[...new Set(MUTANTS.map(({ file }) => file.replaceAll("/", ".")))].join("|")})$`);

interface Row {
  readonly mutant: Mutant;
  readonly result: MutantResult | undefined;
  /** Why it is not caught. */
  readonly problem: string | undefined;
  readonly seconds: number;
}

const only = process.argv.slice(2).join(" ");
const chosen = MUTANTS.filter(({ name }) => name.includes(only));
const startedMs = performance.now();
const rows: Row[] = [];
const waiting = [...chosen];
/** What the unchanged program makes of a seed, by the seed and the faults. */
const unchanged = new Map<string, Promise<string | undefined>>();
await mkdir(COPIES, { recursive: true });
const folder = await mkdtemp(join(COPIES, "mutants-"));
try {
  await Promise.all(Array.from({ length: Math.min(2, availableParallelism()) }, (_, number) => lane(number)));
} finally {
  await rm(folder, { recursive: true, force: true });
}
const survivors = rows.filter(({ problem }) => problem !== undefined);
const seconds = ((performance.now() - startedMs) / 1000).toFixed(0);
console.log(
  survivors.length === 0
    ? `all ${rows.length} planted bugs were caught, in ${seconds} s`
    : `${survivors.length} of ${rows.length} planted bugs were NOT caught: ${survivors.map(({ mutant }) => mutant.name).join("; ")}`,
);
process.exitCode = survivors.length === 0 ? 0 : 1;

/** One mutant after the other. */
async function lane(number: number): Promise<void> {
  const copy = await createCopy(join(folder, `${number}.mjs`));
  for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
    const row = await runMutant(mutant, copy);
    rows.push(row);
    console.log(lineOf(row));
  }
  await copy.close();
}

async function runMutant(mutant: Mutant, copy: Copy): Promise<Row> {
  const beganMs = performance.now();
  const outcome = problemOf(mutant) ?? (await copy.plant(mutant)) ?? (await hunt(copy, mutant));
  const result = typeof outcome === "string" ? undefined : outcome;
  const problem = typeof outcome === "string" ? outcome : await whyNotCaught(outcome, (seed) => playUnchanged(seed, mutant));
  return { mutant, result, problem, seconds: (performance.now() - beganMs) / 1000 };
}

/** In this process: it has nothing to do but to wait, and many bugs show with the same few seeds. */
function playUnchanged(seed: number, { faults }: Mutant): Promise<string | undefined> {
  const name = `${seed} ${faults?.join(" ") ?? ""}`;
  let played = unchanged.get(name);
  if (played === undefined) {
    const limits = faults === undefined ? {} : { faults };
    played = runSeeds({ from: seed, count: 1, limits }).then(({ failed }) => failed?.outcome.failure?.check);
    unchanged.set(name, played);
  }
  return played;
}

/** The simulator and all that it needs in one file, with the bug that was planted last. */
interface Copy {
  readonly path: string;
  /** Returns what is wrong with the mutant itself. */
  readonly plant: (mutant: Mutant) => Promise<string | undefined>;
  readonly close: () => Promise<void>;
}

/** Types are not looked at: some of the bugs are of the kind that a compiler would complain about. */
async function createCopy(path: string): Promise<Copy> {
  let planted: { readonly path: string; readonly text: string } | undefined;
  const compiler = await context({
    ...{ entryPoints: [CHILD], outfile: path, logLevel: "silent" },
    ...{ bundle: true, packages: "external", platform: "node", format: "esm", target: "es2023" },
    plugins: [
      {
        name: "plants the bug",
        setup: (build) =>
          build.onLoad({ filter: WITH_BUGS }, ({ path: source }) =>
            source === planted?.path ? { contents: planted.text, loader: "ts" } : undefined,
          ),
      },
    ],
  });
  const plant = async ({ file, find, replace }: Mutant): Promise<string | undefined> => {
    const source = join(ROOT, file);
    const text = await readFile(source, "utf8");
    const times = text.split(find).length - 1;
    if (times !== 1) return `its text occurs ${times} times in ${file}`;
    planted = { path: source, text: text.replace(find, () => replace) };
    return compiler.rebuild().then(
      () => undefined,
      (error: Error) => `its sources cannot be compiled: ${error.message}`,
    );
  };
  return { path, plant, close: () => compiler.dispose() };
}

/** Returns what is wrong when the copy cannot even be loaded. */
function hunt({ path }: Copy, { from = 1, faults = [] }: Mutant): Promise<MutantResult | string> {
  return new Promise((resolve, reject) => {
    const hunter = spawn(process.execPath, [path, String(from), String(SEEDS_MAX), ...faults], {
      cwd: ROOT,
      stdio: ["ignore", "pipe", "inherit"],
    });
    let output = "";
    hunter.stdout.on("data", (chunk: Buffer) => (output += chunk.toString("utf8")));
    hunter.on("error", reject);
    hunter.on("close", () => {
      try {
        resolve(JSON.parse(output) as MutantResult);
      } catch {
        resolve("its sources cannot be loaded");
      }
    });
  });
}

function lineOf({ mutant, result, problem, seconds: took }: Row): string {
  const time = `${took.toFixed(1)} s`.padStart(7);
  if (problem !== undefined) return `✘ ${time}  ${mutant.name}: ${problem}`;
  const advice = result?.seed === (mutant.from ?? 1) ? "" : ` (quicker with from: ${result?.seed})`;
  return `✔ ${time}  ${mutant.name.padEnd(64)} seed ${String(result?.seed).padStart(4)}  ${result?.check}${advice}`;
}
