/**
 * `npm run sim:mutants`: plants each bug of mutant-table.ts into a copy of the sources and lets the simulator loose on it. A bug that no
 * seed finds means that a check is blind, and fails the command. What counts as found is said in mutant-verdict.ts.
 *
 * Most bugs share one copy and one process, where they are switched on in turn (mutant-switches.ts). With `--apart` each has its own, which takes
 * three times as long and has to give the same. Other arguments are a part of the names of those that are to be tried.
 */
import { fork, type ChildProcess } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { build, type Plugin } from "esbuild";
import { ROOT } from "../support/launch.ts";
import type { Hunt } from "./mutant-child.ts";
import { withSwitches } from "./mutant-switches.ts";
import { MUTANTS, type Mutant } from "./mutant-table.ts";
import { CRASHED, problemOf, whyNotCaught, type MutantResult } from "./mutant-verdict.ts";

const SEEDS_MAX = 2_000;

const CHILD = join(ROOT, "test/sim/mutant-child.ts");
/** Inside of node_modules: from there the copies find the libraries. */
const COPIES = join(ROOT, "node_modules/.cache");

interface Row {
  readonly mutant: Mutant;
  readonly result: MutantResult | undefined;
  /** Why it is not caught. */
  readonly problem: string | undefined;
  readonly seconds: number;
}

/** The simulator and all that it needs in one file, and the process that runs it. */
interface Copy {
  /** Returns what is wrong when there is no result. */
  hunt(hunt: Hunt): Promise<MutantResult | string>;
  close(): void;
}

const only = process.argv
  .slice(2)
  .filter((word) => word !== "--apart")
  .join(" ");
const chosen = MUTANTS.filter(({ name }) => name.includes(only));
const startedMs = performance.now();
const rows: Row[] = [];
/** What the unchanged program makes of a seed, by the seed and the faults: many bugs show with the same few. */
const unchanged = new Map<string, MutantResult | string>();
const apart = new Set(chosen.filter((mutant) => process.argv.includes("--apart") || flawOf(mutant) !== undefined));
mkdirSync(COPIES, { recursive: true });
const folder = mkdtempSync(join(COPIES, "mutants-"));
const shared = createCopy("shared", sourcesWithSwitches());
try {
  for (const mutant of chosen) {
    const row = await runMutant(mutant);
    rows.push(row);
    console.log(lineOf(row));
  }
  // A bug that had left something behind in the process would have had all later ones caught.
  const after = checkIn(await shared.hunt({ bug: undefined, from: 1, count: 3, faults: undefined }));
  if (after !== undefined) throw new Error(`with all bugs switched off, the copy fails: ${after}`);
} finally {
  shared.close();
  rmSync(folder, { recursive: true, force: true });
}
const survivors = rows.filter(({ problem }) => problem !== undefined);
const seconds = ((performance.now() - startedMs) / 1000).toFixed(0);
console.log(
  survivors.length === 0
    ? `all ${rows.length} planted bugs were caught, in ${seconds} s`
    : `${survivors.length} of ${rows.length} planted bugs were NOT caught: ${survivors.map(({ mutant }) => mutant.name).join("; ")}`,
);
process.exitCode = survivors.length === 0 ? 0 : 1;

function textOf(file: string): string {
  return readFileSync(join(ROOT, file), "utf8");
}

/** What is wrong with the mutant itself. */
function flawOf(mutant: Mutant): string | undefined {
  const times = textOf(mutant.file).split(mutant.find).length - 1;
  return times === 1 ? problemOf(mutant) : `its text occurs ${times} times in ${mutant.file}`;
}

/** By file. The bugs that can have no switch are set apart. */
function sourcesWithSwitches(): Map<string, string> {
  const sources = new Map<string, string>();
  for (const file of new Set(chosen.map((mutant) => mutant.file))) {
    const { text, left } = withSwitches(
      textOf(file),
      chosen.filter((mutant) => mutant.file === file && !apart.has(mutant)),
    );
    sources.set(file, text);
    for (const mutant of left) apart.add(mutant);
  }
  return sources;
}

async function runMutant(mutant: Mutant): Promise<Row> {
  const beganMs = performance.now();
  const outcome = flawOf(mutant) ?? (await huntFor(mutant));
  const result = typeof outcome === "string" ? undefined : outcome;
  const problem = typeof outcome === "string" ? outcome : await whyNotCaught(outcome, (seed) => playUnchanged(seed, mutant));
  return { mutant, result, problem, seconds: (performance.now() - beganMs) / 1000 };
}

function huntFor(mutant: Mutant): Promise<MutantResult | string> {
  const { name, file, find, replace, from = 1, faults } = mutant;
  const hunt = { bug: name, from, count: SEEDS_MAX, faults };
  if (!apart.has(mutant)) return shared.hunt(hunt);
  const own = createCopy("own", new Map([[file, textOf(file).replace(find, () => replace)]]));
  return own.hunt(hunt).finally(() => own.close());
}

async function playUnchanged(seed: number, { faults }: Mutant): Promise<string | undefined> {
  const name = `${seed} ${faults?.join(" ") ?? ""}`;
  if (!unchanged.has(name)) unchanged.set(name, await shared.hunt({ bug: undefined, from: seed, count: 1, faults }));
  return checkIn(unchanged.get(name)!);
}

function checkIn(outcome: MutantResult | string): string | undefined {
  return typeof outcome === "string" ? outcome : outcome.check;
}

/** `sources`: what stands in place of these files. */
function createCopy(name: string, sources: ReadonlyMap<string, string>): Copy {
  const path = join(folder, `${name}.mjs`);
  const compiled = compile(path, sources);
  let child: ChildProcess | undefined;
  const close = (): void => {
    child?.kill("SIGKILL");
    child = undefined;
  };
  const hunt = async (asked: Hunt): Promise<MutantResult | string> => {
    const outcome = (await compiled) ?? (await ask((child ??= fork(path, { cwd: ROOT, execArgv: [] })), asked));
    if (typeof outcome === "string" || outcome.check === CRASHED) close();
    return outcome;
  };
  return { hunt, close };
}

function ask(child: ChildProcess, hunt: Hunt): Promise<MutantResult | string> {
  return new Promise((resolve) => {
    child.removeAllListeners("exit").once("exit", () => resolve("its process has ended without a result"));
    child.once("message", (result: MutantResult) => resolve(result));
    child.send(hunt, () => undefined);
  });
}

/** Returns what is wrong. Types are not looked at: some of the bugs are of the kind that a compiler would complain about. */
function compile(outfile: string, sources: ReadonlyMap<string, string>): Promise<string | undefined> {
  const planting: Plugin = {
    name: "plants the bugs",
    setup: (compiler) =>
      compiler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const contents = sources.get(relative(ROOT, path).replaceAll("\\", "/"));
        return contents === undefined ? undefined : { contents, loader: "ts" };
      }),
  };
  return build({
    ...{ entryPoints: [CHILD], outfile, logLevel: "silent", plugins: [planting] },
    ...{ bundle: true, packages: "external", platform: "node", format: "esm", target: "es2023" },
  }).then(
    () => undefined,
    (error: Error) => `the sources cannot be compiled: ${error.message}`,
  );
}

function lineOf({ mutant, result, problem, seconds: took }: Row): string {
  const time = `${took.toFixed(1)} s`.padStart(7);
  if (problem !== undefined) return `✘ ${time}  ${mutant.name}: ${problem}`;
  const advice = result?.seed === (mutant.from ?? 1) ? "" : ` (quicker with from: ${result?.seed})`;
  return `✔ ${time}  ${mutant.name.padEnd(64)} seed ${String(result?.seed).padStart(4)}  ${result?.check}${advice}`;
}
