/**
 * `npm test`: installs what is missing, then runs every check and ends with one line, "N passed, N failed".
 *
 * The tests begin as soon as everything is compiled (compile.mjs), and run from there: compiling again in each of some hundred processes took a third of the time.
 * All else runs beside them with a low priority, in the moments in which the tests wait for something, and has the machine to itself afterwards. A
 * step that passes says so in one line; a step that fails shows all that it said.
 * Only the tests themselves are shown as they run, and at the end the slowest files. The sum counts each test of ava and each other step as one.
 */
import { spawn } from "node:child_process";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { setPriority } from "node:os";
import { fileURLToPath } from "node:url";
import { stripVTControlCharacters } from "node:util";
import { ensureInstalled } from "./ensure.mjs";
import shortLived from "./short-lived.cjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const cache = "node_modules/.cache";
const built = `${cache}/built`;
const processes = `${root}/${built}/processes`;
const times = `${root}/${cache}/test-times.jsonl`;

/**
 * name: shown and counted. arguments: what node runs. folder: where, if not in the root. onlyIf: the step exists when this file does.
 * live: show the output while it runs. tell: on success, show the last line of the output as well. count: reads how many
 * checks passed and failed; without it, the step is one check.
 */
const tests = {
  name: "tests",
  arguments: [`${root}/node_modules/ava/entrypoints/cli.mjs`],
  folder: processes,
  live: true,
  count: countAva,
};
/** The program looks for it there, as in the package. */
const page = { name: "page", arguments: [".ci/page-file.mjs", "write", `${built}/page/index.html`] };
/** These read the sources alone. */
const texts = [
  // The lint rules need the types, so both are one step (.oxlintrc.json).
  { name: "types and lint", arguments: ["node_modules/oxlint/bin/oxlint"] },
  { name: "format", arguments: [".ci/check-format.mjs"] },
];
/** These run what was compiled. */
const simulations = [
  {
    name: "simulation",
    onlyIf: "cmd/commands/simulate.ts",
    arguments: [...shortLived.ROOMY, `${built}/program/main/program.cjs`, "simulate", "--seeds", "500"],
    tell: true,
  },
  { name: "mutants", onlyIf: "test/sim/mutants.ts", arguments: ["--import=./.ci/typescript.mjs", "test/sim/mutants.ts"], tell: true },
];

/** A nice value. With a higher one the simulation is left over at the end, alone on one core. */
const LOW_PRIORITY = 8;

/** glibc takes memory in large pages and keeps it: to get it page by page was a twentieth of all processor time. */
const GLIBC_TUNABLES = ["hugetlb=1", "arena_max=1", "top_pad=16777216", "mmap_threshold=33554432"]
  .map((setting) => `glibc.malloc.${setting}`)
  .join(":");

const total = { passed: 0, failed: 0 };
let textsChecked;
try {
  if (!ensureInstalled()) total.failed += 1;
  else {
    textsChecked = inTurn(texts);
    // These need packages, which a fresh clone has not had until now.
    const { compile } = await import("./compile.mjs");
    const { writeTestProcesses } = await import("./test-processes.mjs");
    await compile(`${root}/${built}`, "program/main");
    rmSync(times, { force: true });
    await writeTestProcesses(processes);
    await runStep(page);
    await Promise.all([runStep(tests), textsChecked, ...simulations.map((step) => inTurn([step]))]);
    tellSlowest();
  }
} catch (error) {
  console.error(error);
  total.failed += 1;
}
// Also when compiling has failed: the sum is the last line.
await textsChecked;
console.log(`\n${total.passed} passed, ${total.failed} failed`);
process.exitCode = total.failed === 0 ? 0 : 1;

/** One after the other, beside what matters more. */
async function inTurn(steps) {
  for (const step of steps) {
    if (step.onlyIf === undefined || existsSync(`${root}/${step.onlyIf}`)) await runStep({ ...step, isLow: true });
  }
}

async function runStep(step) {
  const startedMs = performance.now();
  const { code, output } = await run(step);
  const seconds = `${((performance.now() - startedMs) / 1000).toFixed(1)} s`;
  const counted = step.count?.(output) ?? { passed: code === 0 ? 1 : 0, failed: 0 };
  // The exit code has the last word: a runner that dies without a summary has failed.
  if (code !== 0 && counted.failed === 0) counted.failed = 1;
  if (code === 0 && counted.passed + counted.failed === 0) counted.failed = 1;
  total.passed += counted.passed;
  total.failed += counted.failed;
  if (counted.failed === 0) {
    const told = step.tell ? `  ${output.trimEnd().split("\n").at(-1)}` : "";
    console.log(`✔ ${step.name} (${seconds})${told}`);
  } else {
    const shown = step.live ? "" : `\n${output.trimEnd()}\n`;
    console.log(`✘ ${step.name} (${seconds}, exit code ${code})${shown}`);
  }
}

function run(step) {
  return new Promise((resolve) => {
    // Node reads and checks those certificates at each start, which can take three times as long as the start itself. Tests talk to loopback only.
    const { NODE_EXTRA_CA_CERTS: _, ...inherited } = process.env;
    // esbuild and the type checker are written in Go: with more memory they collect their garbage less often.
    const env = { GOGC: "400", GLIBC_TUNABLES, ...inherited, TEST_BUILT: built, TEST_TIMES: times };
    if (process.stdout.isTTY && env.NO_COLOR === undefined) env.FORCE_COLOR ??= "1";
    const child = spawn(process.execPath, step.arguments, { cwd: step.folder ?? root, env, stdio: ["ignore", "pipe", "pipe"] });
    if (step.isLow) setPriority(child.pid, LOW_PRIORITY);
    const chunks = [];
    for (const stream of [child.stdout, child.stderr]) {
      stream.on("data", (chunk) => {
        chunks.push(chunk);
        if (step.live) process.stdout.write(chunk);
      });
    }
    child.on("error", (error) => resolve({ code: -1, output: String(error) }));
    child.on("close", (code, signal) => resolve({ code: code ?? signal, output: Buffer.concat(chunks).toString() }));
  });
}

/** The ten files that took longest, with the processor time that they and their processes needed. */
function tellSlowest() {
  if (!existsSync(times)) return;
  const lines = readFileSync(times, "utf8").trim().split("\n");
  const files = lines.map((line) => JSON.parse(line)).sort((a, b) => b.seconds - a.seconds);
  console.log("the slowest of the tests, in seconds (and seconds of processor time):");
  for (const { file, seconds, cpuSeconds } of files.slice(0, 10))
    console.log(`  ${seconds.toFixed(1).padStart(6)} (${cpuSeconds.toFixed(1).padStart(5)})  ${file}`);
}

/**
 * Reads ava's closing summary: "12 tests passed", "1 hook failed", "2 uncaught exceptions" … each alone on a line. When something
 * failed ava leaves out how many passed, and their lines above are counted instead.
 */
function countAva(output) {
  const lines = stripVTControlCharacters(output).split("\n");
  const sum = (pattern) => lines.reduce((count, line) => count + Number(pattern.exec(line)?.[1] ?? 0), 0);
  const ticks = lines.filter((line) => /^ {2}[✔√] /u.test(line)).length;
  return {
    passed: sum(/^ *(\d+) tests? passed *$/) || ticks,
    failed: sum(/^ *(\d+) (?:(?:tests?|hooks?) failed|uncaught exceptions?|unhandled rejections?|tests? remained pending.*) *$/),
  };
}
