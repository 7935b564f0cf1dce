/**
 * `npm run sim:mutants`: plants each bug from mutant-table.ts in a copy of the sources and runs the simulator on it. If no seed catches a
 * bug, the checks have a gap and the command fails. A rare bug may name a scripted test instead. mutant-verdict.ts defines "caught".
 *
 * Most bugs share one copy and one process, and are switched on one at a time (mutant-switches.ts). With `--apart` each bug gets its own,
 * which takes three times as long and must give the same result. `--reseed` searches longer, and saves the seeds that have moved.
 * `--since=COMMIT` takes the bugs whose files differ from that commit. `--shard=2/3` takes every third bug, from the second on.
 * Other arguments select bugs by a part of their name.
 */
import { execFileSync, fork, spawnSync, type ChildProcess } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { build, type Plugin } from "esbuild";
import { ROOT } from "../support/launch.ts";
import type { Trial, TrialResult } from "./mutant-child.ts";
import { saveSeed, seedOf } from "./mutant-seeds.ts";
import { withSwitches } from "./mutant-switches.ts";
import { MUTANTS, type Mutant } from "./mutant-table.ts";
import { CRASHED, problemOf, whyNotCaught, type MutantResult } from "./mutant-verdict.ts";

/** The search for one bug. It counts seeds, so that every machine finds the same bugs. */
const BUDGET_SEEDS = 100;
const RESEED_BUDGET_SEEDS = 2_000;

/** One seed takes a few seconds at most. */
const HANG_MS = 5 * 60_000;

const CHILD = join(ROOT, "test/sim/mutant-child.ts");
/** Inside node_modules, so that the copies can resolve their dependencies. */
const COPIES = join(ROOT, "node_modules/.cache");

interface Row {
  readonly mutant: Mutant;
  readonly result: MutantResult | undefined;
  /** Why it is not caught. */
  readonly problem: string | undefined;
  readonly seconds: number;
}

/** A bundle of the simulator, and the process that runs it. */
interface Copy {
  /** Returns an error message if there is no result. */
  run(trial: Trial): Promise<TrialResult | string>;
  close(): void;
}

const { values: flags, positionals } = parseArgs({
  options: {
    apart: { type: "boolean" },
    reseed: { type: "boolean" },
    since: { type: "string" },
    shard: { type: "string", default: "1/1" },
  },
  allowPositionals: true,
});
const only = positionals.join(" ");
const [shard = 1, shards = 1] = flags.shard.split("/").map(Number);
const matching = MUTANTS.filter(({ name }, at) => name.includes(only) && at % shards === shard - 1);
if (matching.length === 0) {
  console.error(`no planted bug of shard ${flags.shard} has "${only}" in its name`);
  process.exit(2);
}
const chosen = flags.since === undefined ? matching : changedSince(flags.since, matching);
if (chosen.length === 0) {
  console.log(`no file of a planted bug has changed since ${flags.since}`);
  process.exit(0);
}
const reseeds = flags.reseed === true;
const startedMs = performance.now();
const rows: Row[] = [];
/** Results of the unchanged program, cached by seed and faults. Many bugs are caught by the same few seeds. */
const unchanged = new Map<string, string | undefined>();
const isApart = flags.apart === true;
const isolated = new Set(chosen.filter((mutant) => isApart || mutant.test !== undefined || definitionError(mutant) !== undefined));
mkdirSync(COPIES, { recursive: true });
const folder = mkdtempSync(join(COPIES, "mutants-"));
// A whole node reads its version from there.
copyFileSync(join(ROOT, "package.json"), join(folder, "package.json"));
const shared = createCopy("shared", sourcesWithSwitches());
try {
  for (const mutant of chosen) {
    const row = await runMutant(mutant);
    rows.push(row);
    console.log(lineOf(row));
    if (reseeds && row.problem === undefined) saveSeed(mutant, row.result!.seed!, MUTANTS);
  }
  // If a bug had corrupted the shared process, all later bugs would wrongly count as caught.
  for (const seed of [1, 2, 3]) {
    const after = failedCheckOf(await shared.run({ seed }));
    if (after !== undefined) throw new Error(`with all bugs switched off, the copy fails: ${after}`);
  }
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

/** A change to the simulator can move any bug's seed, or blind any check. */
function changedSince(commit: string, mutants: readonly Mutant[]): readonly Mutant[] {
  const changed = execFileSync("git", ["diff", "--name-only", commit, "--"], { cwd: ROOT, encoding: "utf8" }).split("\n");
  if (changed.some((path) => /^(lib\/sim\/|test\/sim\/(mutant|found\/))/.test(path))) return mutants;
  return mutants.filter(({ file, test }) => changed.includes(file) || (test !== undefined && changed.includes(`test/${test[0]}.test.ts`)));
}

function textOf(file: string): string {
  return readFileSync(join(ROOT, file), "utf8");
}

/** Validates the mutant's definition against its source file. */
function definitionError(mutant: Mutant): string | undefined {
  const times = textOf(mutant.file).split(mutant.find).length - 1;
  return times === 1 ? problemOf(mutant) : `its text occurs ${times} times in ${mutant.file}`;
}

/** Returns the patched text of each file. Bugs that cannot have a switch are added to `isolated`. */
function sourcesWithSwitches(): Map<string, string> {
  const sources = new Map<string, string>();
  for (const file of new Set(chosen.map((mutant) => mutant.file))) {
    const { text, unplanted } = withSwitches(
      textOf(file),
      chosen.filter((mutant) => mutant.file === file && !isolated.has(mutant)),
    );
    sources.set(file, text);
    for (const mutant of unplanted) isolated.add(mutant);
  }
  return sources;
}

async function runMutant(mutant: Mutant): Promise<Row> {
  const beganMs = performance.now();
  const outcome = definitionError(mutant) ?? (await searchFor(mutant));
  const result = typeof outcome === "string" ? undefined : outcome;
  const problem = typeof outcome === "string" ? outcome : await whyNotCaught(outcome, (seed) => runUnchanged(seed, mutant));
  return { mutant, result, problem, seconds: (performance.now() - beganMs) / 1000 };
}

function searchFor(mutant: Mutant): Promise<MutantResult | string> {
  const { file, find, replace } = mutant;
  if (!isolated.has(mutant)) return searchIn(shared, mutant);
  const sources = new Map([[file, textOf(file).replace(find, () => replace)]]);
  if (mutant.test !== undefined) return runTest(mutant.test, sources);
  const own = createCopy("own", sources);
  return searchIn(own, mutant).finally(() => own.close());
}

async function searchIn(copy: Copy, mutant: Mutant): Promise<MutantResult | string> {
  const budget = reseeds ? RESEED_BUDGET_SEEDS : BUDGET_SEEDS;
  for (let seeds = 1, seed = seedOf(mutant); ; seeds++, seed++) {
    const outcome = await copy.run({ ...trialOf(mutant, seed), bug: mutant.name });
    if (typeof outcome === "string") return outcome;
    const { check, detail } = outcome;
    // A scenario is the same with every seed.
    if (check !== undefined || seeds === budget || mutant.scenario !== undefined) return { seeds, seed, check, detail };
    if (seeds % 100 === 0) console.log(`… ${mutant.name}: ${seeds} seeds so far`);
  }
}

function trialOf({ name: _name, file: _file, find: _find, replace: _replace, ...where }: Mutant, seed: number): Trial {
  return { ...where, seed };
}

async function runUnchanged(seed: number, mutant: Mutant): Promise<string | undefined> {
  if (mutant.test !== undefined) return failedCheckOf(await runTest(mutant.test, new Map()));
  const trial = trialOf(mutant, seed);
  const key = JSON.stringify(trial);
  if (!unchanged.has(key)) unchanged.set(key, failedCheckOf(await shared.run(trial)));
  return unchanged.get(key);
}

/** The title of the test that fails counts as the failed check. */
async function runTest([file, title]: NonNullable<Mutant["test"]>, sources: ReadonlyMap<string, string>): Promise<MutantResult | string> {
  // ava ignores files in node_modules.
  const path = `dist/test/planted-${process.pid}.test.js`;
  const problem = await compile(`test/${file}.test.ts`, path, sources);
  if (problem !== undefined) return problem;
  const ava = ["node_modules/ava/entrypoints/cli.js", "--config=.ci/ava.config.js", "--tap", `--match=*${title}*`, path];
  const { stdout } = spawnSync(process.execPath, ava, { cwd: ROOT, encoding: "utf8", timeout: HANG_MS });
  rmSync(path);
  const [, check, detail] = /^not ok \d+ - (.*)\n([^]*)/m.exec(stdout) ?? [];
  if (check?.includes(title) === true) return { seeds: 1, seed: 1, check, detail };
  return sources.size === 0 && check === undefined ? { seeds: 1, seed: 1, check, detail } : (check ?? `the test "${title}" passes`);
}

function failedCheckOf(outcome: TrialResult | string): string | undefined {
  return typeof outcome === "string" ? outcome : outcome.check && `${outcome.check}: ${outcome.detail}`;
}

/** `sources` maps paths to the text that replaces those files. */
function createCopy(name: string, sources: ReadonlyMap<string, string>): Copy {
  const path = join(folder, `${name}.mjs`);
  const compiled = compile(CHILD, path, sources);
  let child: ChildProcess | undefined;
  const close = (): void => {
    child?.kill("SIGKILL");
    child = undefined;
  };
  const run = async (trial: Trial): Promise<TrialResult | string> => {
    const outcome = (await compiled) ?? (await requestTrial((child ??= fork(path, { cwd: ROOT, execArgv: [] })), trial));
    if (typeof outcome === "string" || outcome.check === CRASHED) close();
    return outcome;
  };
  return { run, close };
}

function requestTrial(child: ChildProcess, trial: Trial): Promise<TrialResult | string> {
  let timer: NodeJS.Timeout;
  return new Promise<TrialResult | string>((resolve) => {
    timer = setTimeout(resolve, HANG_MS, `seed ${trial.seed} did not end within ${HANG_MS / 1000} s`);
    child.removeAllListeners("exit").once("exit", () => resolve("the child process exited without a result"));
    child.once("message", resolve);
    child.send(trial, () => undefined);
  }).finally(() => clearTimeout(timer));
}

/** Returns an error message on failure. Types are not checked, because some planted bugs would be type errors. */
function compile(entry: string, outfile: string, sources: ReadonlyMap<string, string>): Promise<string | undefined> {
  const planting: Plugin = {
    name: "plants the bugs",
    setup: (compiler) =>
      compiler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const text = sources.get(relative(ROOT, path).replaceAll("\\", "/")) ?? readFileSync(path, "utf8");
        // A module still finds the files beside its source, such as the Lua worker.
        return { contents: text.replaceAll("import.meta.url", JSON.stringify(pathToFileURL(path))), loader: "ts" };
      }),
  };
  return build({
    ...{ entryPoints: [entry], outfile, logLevel: "silent", plugins: [planting] },
    ...{ bundle: true, packages: "external", platform: "node", format: "esm", target: "es2023" },
  }).then(
    () => undefined,
    (error: Error) => `the sources cannot be compiled: ${error.message}`,
  );
}

function lineOf({ mutant, result, problem, seconds: took }: Row): string {
  const time = `${took.toFixed(1)} s`.padStart(7);
  if (problem !== undefined) return `✘ ${time}  ${mutant.name}: ${problem}`;
  const advice = result?.seed === seedOf(mutant) ? "" : ` (the seed has moved${reseeds ? "" : "; --reseed saves it"})`;
  return `✔ ${time}  ${mutant.name.padEnd(64)} seed ${String(result?.seed).padStart(4)}  ${result?.check}${advice}`;
}
