/**
 * `npm test` runs the quick tier, and `npm run test:full` (--full) the other one: test/README.md. Both end with "N passed, N failed", where
 * each ava test counts as one, and so does each other step.
 * `npm test -- PATH... [--FLAG...]` runs the test files of either tier whose path starts with a PATH, and passes the flags to ava.
 * With TEST_DEADLINE, a Unix time in seconds, a run that has not ended by then fails.
 */
import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { availableParallelism, constants, getPriority, setPriority, tmpdir } from "node:os";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { bundleCommand, bundleTests } from "./bundle.mjs";
import { TestFiles } from "./tiers.mjs";

/** Tests mostly wait for their nodes. The upper limit leaves each test process a block of ports (test/support/ports.ts). */
const CLUSTERS_MAX = Math.min(2 * availableParallelism(), 6);
const FILES_MAX = Math.min(availableParallelism() + 1, 6);
const REASON_LINES = 60;

const words = process.argv.slice(2);
const isFull = words.includes("--full");
const avaFlags = words.filter((word) => word.startsWith("-") && word !== "--full");
const paths = words.filter((word) => !word.startsWith("-"));

// Node parses these certificates at every start, and the tests only talk to loopback. Installations need them.
const { NODE_EXTRA_CA_CERTS: _, ...env } = process.env;
env.SEED ??= String(isFull ? seedOfCommit() : 1);
env.TEST_TIMES = join(mkdtempSync(join(tmpdir(), "concord-times-")), "times");
process.on("exit", () => rmSync(join(env.TEST_TIMES, ".."), { recursive: true }));
console.log(`SEED=${env.SEED} replays the random cases of this run`);
const total = { passed: 0, failed: 0, skipped: 0 };
/** Printed again at the end, because the output is long and CI may keep only its end. */
const failures = [];
/** The name of each child process that is running. */
const running = new Map();
if (env.TEST_DEADLINE) setTimeout(abort, Math.max(0, env.TEST_DEADLINE * 1000 - Date.now())).unref();

// A partial run leaves old bundles in place, because another run may be using them.
if (paths.length === 0) for (const folder of ["cmd", "scripts", "test"]) rmSync(`dist/${folder}`, { recursive: true, force: true });
const named = [...new Set((paths.length === 0 ? ["test/"] : paths).flatMap(testFilesAt))];
const [, modules] = await Promise.all([bundleCommand(), bundleTests(named)]);
const files = new TestFiles(modules);
if (paths.length > 0) await runFiles(named);
else if (isFull) await Promise.all([runFiles(named.filter((file) => !files.isQuick(file) || files.usesSeed(file))), runFullSteps()]);
else await Promise.all([runFiles(named.filter((file) => files.isQuick(file))), runQuickSteps()]);

console.log(summary());
process.exitCode = total.failed === 0 ? 0 : 1;

/** Each commit tries new random cases, and the same ones on every machine. Outside a git checkout the seed is random. */
function seedOfCommit() {
  const { status, stdout } = spawnSync("git", ["rev-parse", "HEAD^{tree}"], { encoding: "utf8" });
  return status === 0 ? parseInt(stdout.slice(0, 7), 16) : Math.floor(Math.random() * 2 ** 28);
}

function testFilesAt(prefix) {
  const all = readdirSync("test", { recursive: true }).map((name) => `test/${name.replaceAll("\\", "/")}`);
  const found = all.filter((file) => file.startsWith(prefix) && file.endsWith(".test.ts") && !file.includes("node_modules"));
  if (found.length > 0) return found;
  console.error(`no test file's path starts with ${prefix}`);
  process.exit(2);
}

async function runQuickSteps() {
  await step("format", ["node_modules/oxfmt/bin/oxfmt", "--check"]);
  // The lint rules need type information, so the linter also reports type errors, in the sources and the tests.
  await step("lint and types", ["node_modules/oxlint/bin/oxlint"]);
  await step("layers", ["node_modules/oxlint/bin/oxlint", "-c", ".ci/layers.mjs", "lib", "cmd"]);
  await simulate(1, { "": 50, "--ring": 5, "--zones": 5, "--primary": 10, "--voters": 5 });
}

async function runFullSteps() {
  await step("planted bugs", ["dist/scripts/test/sim/mutants.js"]);
  // From 400 seeds on, the simulator also fails if any event of lib/sim/coverage.ts never happened.
  await simulate(1, { "": 500, "--ring": 40, "--zones": 20, "--primary": 60, "--voters": 60 });
  await simulate(Number(env.SEED), { "": 100, "--ring": 10, "--zones": 10, "--primary": 20, "--voters": 10 });
}

async function simulate(from, seedsByMode) {
  for (const [mode, seeds] of Object.entries(seedsByMode)) {
    const args = ["simulate", mode, `--from=${from}`, `--seeds=${seeds}`].filter(Boolean);
    await step(args.join(" "), ["dist/cmd/main.js", ...args]);
  }
}

/** Prints one line on success, and the whole output on failure. A step has no timeouts, so it leaves the CPU to the tests. */
async function step(name, args) {
  const { code, output, seconds } = await node(name, args, { priority: constants.priority.PRIORITY_BELOW_NORMAL });
  total[code === 0 ? "passed" : "failed"]++;
  const lastLine = output.trim().split("\n").at(-1);
  console.log(code === 0 ? `✔ ${name} (${seconds} s) ${lastLine}` : failed(`${name} (exit code ${code})`, output));
}

/** Returns the whole report, and saves the reasons for the summary. In ava's output they follow a horizontal line. */
function failed(name, output) {
  const lines = stripVTControlCharacters(output)
    .split("\n")
    .filter((line) => line.trim() !== "");
  const reasonsAt = lines.findIndex((line) => /^ *─+$/u.test(line));
  const reasons = reasonsAt < 0 ? lines.slice(-REASON_LINES) : lines.slice(reasonsAt + 1, reasonsAt + REASON_LINES);
  failures.push(`✘ ${name}`, ...reasons.map((line) => line.slice(0, 240)), ...lines.filter((line) => line.includes("✘")));
  return `✘ ${name}\n${output}`;
}

/** Quick files share one ava. Each other file gets its own, which runs one test at a time, and so one cluster. */
async function runFiles(chosen) {
  const available = await withoutMissingTools(chosen);
  const quick = available.filter((file) => files.isQuick(file));
  if (quick.length > 0) await runAva(quick, `--concurrency=${FILES_MAX}`, process.stdout);
  const queue = files.longestFirst(available.filter((file) => !files.isQuick(file)));
  const work = async () => {
    while (queue.length > 0) console.log(await runAva([queue.shift()], "--serial"));
  };
  await Promise.all(Array.from({ length: CLUSTERS_MAX }, work));
}

/** Installs the programs that the files need. Returns the files that have all of theirs. */
async function withoutMissingTools(chosen) {
  const { needTool } = await import("../dist/scripts/test/torture/tools.js");
  const isFailure = env.CI === "true";
  let available = chosen;
  for (const tool of new Set(chosen.flatMap((file) => files.toolsOf(file)))) {
    try {
      needTool(tool);
    } catch (error) {
      const lost = available.filter((file) => files.toolsOf(file).includes(tool));
      for (const file of lost) console.log(isFailure ? failed(`cannot run ${file}`, error.message) : `- skipped ${file}: ${error.message}`);
      total[isFailure ? "failed" : "skipped"] += lost.length;
      available = available.filter((file) => !lost.includes(file));
    }
  }
  return available;
}

/** Adds the results to the total. Returns the output. */
async function runAva(sources, flag, echo) {
  const bundles = sources.map((file) => `dist/${file.replace(/\.ts$/, ".js")}`);
  const ava = ["node_modules/ava/entrypoints/cli.mjs", "--config=.ci/ava.config.js", flag, ...avaFlags];
  const name = sources.length === 1 ? sources[0] : "the quick tier";
  const { code, output } = await node(name, [...ava, ...bundles], { echo });
  // With --match, some of the named files may have no such test.
  if (output.includes("find any matching tests") && named.length > sources.length) return `- no matching test in ${sources[0]}`;
  const lines = stripVTControlCharacters(output).split("\n");
  const sum = (pattern) => lines.reduce((count, line) => count + Number(pattern.exec(line)?.[1] ?? 0), 0);
  // After a failure ava does not print how many tests passed.
  total.passed += sum(/^ *(\d+) tests? passed *$/) || lines.filter((line) => /^ {2}[✔√] /u.test(line)).length;
  total.skipped += sum(/^ *(\d+) tests? skipped *$/);
  if (code === 0) return `✔ ${sources[0]}\n${lines.filter((line) => /^ +[✔√ℹ-] /u.test(line)).join("\n")}`;
  total.failed += Math.max(1, sum(/^ *(\d+) (?:(?:tests?|hooks?) failed|uncaught exceptions?|unhandled rejections?) *$/));
  return failed(name, output);
}

/** Pairs of a file that has started and its duration in seconds, which is null until it ends. */
function fileTimes() {
  const rows = readFileSync(env.TEST_TIMES, { encoding: "utf8", flag: "a+" }).split("\n").filter(Boolean);
  return [...new Map(rows.map((row) => JSON.parse(row)))];
}

function summary() {
  const ended = fileTimes().filter(([, seconds]) => seconds !== null);
  const slowest = ended.sort(([, a], [, b]) => b - a).slice(0, 10);
  return [
    "\nThe slowest files:",
    ...slowest.map(([file, seconds]) => `${String(seconds).padStart(5)} s  ${file}`),
    ...(failures.length > 0 ? ["\nThe failures again:", ...failures] : []),
    `\nThe run took ${(process.uptime() / 60).toFixed(1)} minutes.`,
    `${total.passed} passed, ${total.failed} failed${total.skipped > 0 ? `, ${total.skipped} skipped` : ""}`,
  ].join("\n");
}

function abort() {
  const unfinished = fileTimes().flatMap(([file, seconds]) => (seconds === null ? [file] : []));
  failures.push("✘ The run has reached its deadline. Still running:", ...new Set([...running.values(), ...unfinished]));
  total.failed++;
  process.stdout.write(`${summary()}\n`, () => {
    // On this signal ava also ends its workers.
    for (const child of running.keys()) child.kill("SIGINT");
    process.exit(1);
  });
}

function node(name, args, { echo, priority }) {
  const startedMs = performance.now();
  const child = spawn(process.execPath, args, { env, stdio: ["ignore", "pipe", "pipe"] });
  running.set(child, name);
  child.on("close", () => running.delete(child));
  if (priority !== undefined) setPriority(child.pid, Math.max(priority, getPriority()));
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (text) => {
      output += text;
      echo?.write(text);
    });
  }
  return new Promise((resolve) => {
    child.on("close", (code, signal) =>
      resolve({ code: code ?? signal, output, seconds: Math.round((performance.now() - startedMs) / 1000) }),
    );
  });
}
