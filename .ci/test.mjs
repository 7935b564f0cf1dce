/**
 * `npm test` runs the quick tier, and `npm run test:full` (--full) the full one: test/README.md. Both end with "N passed, N failed", where
 * each ava test counts as one, and so does each other step.
 * `npm test -- PATH... [--FLAG...]` runs the test files of any tier whose path starts with a PATH, and passes the flags to ava.
 * `npm test -- --gate PATH...` adds what `npm test` leaves to the gate: the files in gate/ folders, the linter and more seeds.
 * `npm run test:full -- --failed` runs the parts that have failed or not run since the last whole run began.
 * With TEST_DEADLINE, a Unix time in seconds, a run that has not ended by then fails. Without it, only each step and file has a limit.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus, setPriority, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { stripVTControlCharacters } from "node:util";
import { bundleTests, importsOf } from "./bundle.mjs";
import { beginWholeRun, hasBegun, hasPassed, noteResult, secondsOf } from "./parts.mjs";
import { describe, grouped } from "./tiers.mjs";

/** The upper limit leaves each test process a block of ports (test/support/ports.ts). */
const PARTS_MAX = Math.min(2 * availableParallelism() + 1, 7);
/** A further part of the full tier starts if the cores together were idle for this long within a second. */
const IDLE_MS = 300;
const PROGRESS_EVERY_MS = 20_000;
const REASON_LINES = 60;
/** For each child process: a step, a file, or a group of quick files. */
const STEP_MINUTES = 35;
/** Against a part of normal priority, this leaves a tenth of a core. */
const NICENESS = 10;

const words = process.argv.slice(2);
const isFull = words.includes("--full");
const isRerun = words.includes("--failed");
const isGate = words.includes("--gate");
const avaFlags = words.filter((word) => word.startsWith("-") && !["--full", "--failed", "--gate"].includes(word));
const paths = words.filter((word) => !word.startsWith("-"));
const isWhole = paths.length === 0;
/** A long run shows its progress and its failures. A run of named files shows each test. */
const isQuiet = isWhole || isGate;
if (isRerun && !(isFull && hasBegun)) {
  console.error("--failed continues a run of the full tier in this checkout: begin one with npm run test:full");
  process.exit(2);
}
if (isFull && !isRerun && isWhole) beginWholeRun();

// Node parses these certificates at every start, and the tests only talk to loopback. Installations need them.
const { NODE_EXTRA_CA_CERTS: certificates, ...env } = process.env;
env.INSTALL_CA_CERTS = certificates;
// The tests start thousands of processes, and this saves a quarter of each start.
env.NODE_COMPILE_CACHE ??= resolve("node_modules/.cache/compiled");
env.SEED ??= String(isFull ? seedOfVersion() : 1);
const QUICK = { TEST_TIER: "quick", PROPERTY_RUNS: env.PROPERTY_RUNS ?? "0.25" };
env.TEST_TIMES = join(mkdtempSync(join(tmpdir(), "concord-times-")), "times");
process.on("exit", () => rmSync(join(env.TEST_TIMES, ".."), { recursive: true }));
console.log(`SEED=${env.SEED} replays the random cases of this run`);
const total = { passed: 0, failed: 0, skipped: 0 };
/** Printed again at the end, because the output is long and CI may keep only its end. */
const failures = [];
/** For the progress. The total counts a part's tests when it ends. */
let testsSeen = 0;
/** The name of each child process that is running. */
const running = new Map();
if (env.TEST_DEADLINE) setTimeout(abort, Math.max(0, env.TEST_DEADLINE * 1000 - Date.now()), "has reached its deadline").unref();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => abort(`got ${signal}`));
process.on("exit", () => [...running.keys()].forEach(killGroup));

// A partial run leaves old bundles in place, because another run may be using them.
if (isWhole) for (const folder of ["scripts", "test"]) rmSync(`dist/${folder}`, { recursive: true, force: true });
const named = isWhole ? [] : [...new Set(paths.flatMap(testFilesAt))];
const files = isWhole || isGate ? testFilesAt("test/") : named;
const modules = await importsOf(files);
const described = files.map((file) => describe(file, modules));
const due = [...namedParts(), ...(isWhole || isGate ? tierParts() : [])].filter(isDue);
const bundles = await bundleTests(due.map(({ tests }) => tests.map(({ file }) => file)));
const parts = await withoutMissingTools(due.map((part, at) => ({ ...part, bundle: bundles[at] })));
if (isQuiet) setInterval(showProgress, PROGRESS_EVERY_MS).unref();
const steps = !isFull && (isWhole || isGate) ? tierSteps() : [];
const { alone = [], files: own = [], groups = [] } = Object.groupBy(parts, kindOf);
// A group keeps one core busy, and starts no processes. So it can use the time that a file of alone/ spends waiting.
const { lastFiller } = await runAlone(alone, groups);
await Promise.all([lastFiller, runTogether([...own, ...steps, ...groups])]);

console.log(summary());
process.exitCode = total.failed === 0 ? 0 : 1;

/** The same for all commits of a release, so that its parts can run at different times. */
function seedOfVersion() {
  const [major, minor] = JSON.parse(readFileSync("package.json", "utf8")).version.split(".").map(Number);
  return (100 * major + minor) * 1_000_000;
}

function isDue(part) {
  return !isRerun || !hasPassed(part);
}

function testFilesAt(prefix) {
  const all = readdirSync("test", { recursive: true }).map((name) => `test/${name.replaceAll("\\", "/")}`);
  const found = all.filter((file) => file.startsWith(prefix) && file.endsWith(".test.ts") && !file.includes("node_modules"));
  if (found.length > 0) return found.sort();
  console.error(`no test file's path starts with ${prefix}`);
  process.exit(2);
}

/** Each named file gets a process, and runs its long tests too. */
function namedParts() {
  return described.filter(({ file }) => named.includes(file)).map((test) => ({ name: test.file, tests: [test] }));
}

/** Of the light files, the full tier runs only the long tests. The gate runs their others. */
function tierParts() {
  const isChosen = ({ tier, isLight, hasLongTests }) => (isFull ? !isLight || hasLongTests : tier === (isGate ? "gate" : "quick"));
  return grouped(described.filter(isChosen), isFull ? 6 : 4).map((tests, at) => ({
    name: tests.length > 1 ? `group ${at + 1}` : tests[0].file,
    tests,
    more: isFull ? { TEST_TIER: tests[0].isLight ? "long" : "full" } : QUICK,
  }));
}

/** The parts that are not ava's. Each counts as one test. */
function tierSteps() {
  const oxlint = "node_modules/oxlint/bin/oxlint";
  // The lint rules need type information, so the linter also reports type errors, in the sources and the tests.
  if (isGate)
    return [
      { name: "lint and types", args: [oxlint] },
      ...simulations({ "": 20, "--ring": 2, "--zones": 1, "--primary": 2, "--voters": 1 }),
    ];
  return [
    { name: "format", args: ["node_modules/oxfmt/bin/oxfmt", "--check"] },
    { name: "layers", args: [oxlint, "-c", ".ci/layers.mjs", "lib", "cmd"] },
    ...simulations({ "": 3 }),
  ];
}

function simulations(seedsByMode) {
  return Object.entries(seedsByMode).map(([mode, seeds]) => {
    // Shrinking can take a quarter of an hour from the tests beside it. The replay of a failing seed does it.
    const args = ["simulate", mode, "--from=1", `--seeds=${seeds}`, "--jobs=1", "--no-shrink"].filter(Boolean);
    return { name: args.join(" "), args: ["dist/cmd/main.js", ...args] };
  });
}

function kindOf({ tests }) {
  if (tests.length > 1) return "groups";
  return tests[0].tier === "alone" ? "alone" : "files";
}

/** Runs the files one at a time. Meanwhile takes parts out of `spare`, and runs them one at a time with a low priority. */
async function runAlone(all, spare) {
  let isOver = all.length === 0;
  const behind = async () => {
    while (!isOver && spare.length > 0) await run({ ...spare.shift(), isBehind: true });
  };
  const lastFiller = behind();
  for (const part of all) await run(part);
  isOver = true;
  // Waiting for it here would leave a core idle for minutes.
  return { lastFiller };
}

/** Parts that are known to take long start first, or one of them would run by itself at the end. */
async function runTogether(all) {
  const started = [];
  for (const part of all.toSorted((a, b) => secondsOf(b.name) - secondsOf(a.name))) {
    await untilRoom();
    started.push(run(part));
  }
  await Promise.all(started);
}

/**
 * Some files with processes keep two cores busy, and others mostly wait. Their nodes ping and their clients write for as long as they run,
 * so on crowded cores a file takes half as much CPU time again.
 */
async function untilRoom() {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0);
  while (running.size >= (isFull ? 2 : PARTS_MAX)) {
    const before = idleMs();
    await sleep(1_000);
    if (running.size < PARTS_MAX && idleMs() - before > IDLE_MS) return;
  }
}

function run(part) {
  return part.tests === undefined ? runStep(part) : runAva(part);
}

async function runStep(part) {
  const { code, output } = await node(part);
  total[code === 0 ? "passed" : "failed"]++;
  if (code !== 0) failed(`${part.name} (exit code ${code})`, output);
}

/** Saves the reasons for the summary. In ava's output they follow a horizontal line. */
function failed(name, output) {
  const lines = stripVTControlCharacters(output)
    .split("\n")
    .filter((line) => line.trim() !== "");
  const reasonsAt = lines.findIndex((line) => /^ *─+$/u.test(line));
  const reasons = reasonsAt < 0 ? lines.slice(-REASON_LINES) : lines.slice(reasonsAt + 1, reasonsAt + REASON_LINES);
  failures.push(`✘ ${name}`, ...reasons.map((line) => line.slice(0, 240)), ...lines.filter((line) => line.includes("✘")));
}

/** Installs the programs that the files need. Returns the parts that have all of theirs. */
async function withoutMissingTools(all) {
  const { needTool } = await import("../dist/scripts/test/torture/tools.js");
  const isFailure = env.CI === "true";
  const toolsOf = ({ tests }) => tests.flatMap(({ tools }) => tools);
  let kept = all;
  for (const tool of new Set(all.flatMap(toolsOf))) {
    try {
      needTool(tool);
    } catch (error) {
      const lost = kept.filter((part) => toolsOf(part).includes(tool));
      for (const { name } of lost) {
        if (isFailure) failed(`cannot run ${name}`, error.message);
        else console.log(`- skipped ${name}: ${error.message}`);
      }
      total[isFailure ? "failed" : "skipped"] += lost.length;
      kept = kept.filter((part) => !lost.includes(part));
    }
  }
  return kept;
}

/** Adds the results to the total. */
async function runAva(part) {
  const { name, tests, bundle } = part;
  // A long file stops at its first failure, because each further one could cost another timeout.
  const flags = tests[0].isLight ? [] : ["--fail-fast"];
  const ava = ["node_modules/ava/entrypoints/cli.js", "--config=.ci/ava.config.js", ...flags, ...avaFlags];
  const { code, output } = await node({ ...part, args: [...ava, bundle] });
  // With --match, some of the named files may have no such test.
  if (output.includes("find any matching tests") && due.length > 1) return;
  const lines = stripVTControlCharacters(output).split("\n");
  const sum = (pattern) => lines.reduce((count, line) => count + Number(pattern.exec(line)?.[1] ?? 0), 0);
  // After a failure ava does not print how many tests passed.
  total.passed += sum(/^ *(\d+) tests? passed *$/) || lines.filter(isPassedTest).length;
  total.skipped += sum(/^ *(\d+) tests? skipped *$/);
  if (code === 0) return;
  total.failed += Math.max(1, sum(/^ *(\d+) (?:(?:tests?|hooks?) failed|uncaught exceptions?|unhandled rejections?) *$/));
  failed(name, output);
}

/** For each file that has started: the sums of its tests' seconds, and the test that is running (test/support/ava.ts). */
function fileTimes() {
  const rows = readFileSync(env.TEST_TIMES, { encoding: "utf8", flag: "a+" }).split("\n").filter(Boolean);
  return [...new Map(rows.map((row) => JSON.parse(row)))].map(([file, times]) => ({ file, ...times }));
}

function showProgress() {
  const names = [...running.values()].map(shortName).join(", ");
  console.log(`${Math.round(process.uptime())} s: ${testsSeen} tests have passed, and ${total.failed} failed; running ${names}`);
}

function shortName(name) {
  return name.replace(/^test\/|\.test\.ts$/g, "");
}

function summary() {
  const slowest = fileTimes().sort((a, b) => b.seconds - a.seconds);
  return [
    "\nThe slowest files:",
    ...slowest
      .slice(0, 10)
      .map(({ file, seconds, cpu }) => `${seconds.toFixed(1).padStart(7)} s ${cpu.toFixed(1).padStart(6)} CPU ${file}`),
    ...(failures.length > 0 ? ["\nThe failures again:", ...failures] : []),
    `\nThe run took ${(process.uptime() / 60).toFixed(1)} minutes.`,
    `${total.passed} passed, ${total.failed} failed${total.skipped > 0 ? `, ${total.skipped} skipped` : ""}`,
  ].join("\n");
}

function abort(why) {
  const unfinished = fileTimes().flatMap(({ file, title }) => (title === undefined ? [] : [`${file}: ${title}`]));
  failures.push(`✘ The run ${why}. Still running:`, ...new Set([...running.values(), ...unfinished]));
  total.failed++;
  process.stdout.write(`${summary()}\n`, () => process.exit(1));
}

/** Prints the output as it comes, each line after the name. A quiet run prints it only after a failure, without the passed tests. */
async function node(part) {
  const { name, args, more, isBehind } = part;
  const startedMs = performance.now();
  // In its own process group, so that the nodes that it starts end with it.
  const child = spawn(process.execPath, args, { env: { ...env, ...more }, stdio: ["ignore", "pipe", "pipe"], detached: true });
  running.set(child, name);
  if (isBehind) lowerPriority(child);
  let output = "";
  const show = (line) => line.trim() !== "" && console.log(`[${shortName(name)}] ${line}`);
  const print = (line) => {
    // A failure's stack has one of these for each earlier test of its process.
    if (/^ +at .*node_modules\/ava\//.test(line)) return;
    output += `${line}\n`;
    if (isPassedTest(line)) testsSeen++;
    if (!isQuiet || line.includes("✘")) show(line);
  };
  for (const input of [child.stdout, child.stderr]) createInterface({ input }).on("line", print);
  const timer = setTimeout(() => {
    print(`✘ did not end within ${STEP_MINUTES} minutes`);
    killGroup(child);
  }, STEP_MINUTES * 60_000);
  child.once("exit", () => killGroup(child));
  const [code, signal] = await once(child, "close");
  clearTimeout(timer);
  running.delete(child);
  const seconds = (performance.now() - startedMs) / 1000;
  if (isQuiet && code !== 0) for (const line of output.split("\n")) if (!isPassedTest(line)) show(line);
  if (isFull || isGate || code !== 0) show(`ended after ${Math.round(seconds)} s`);
  if (isFull && avaFlags.length === 0) noteResult(part, code === 0, seconds);
  return { code: code ?? signal, output };
}

function isPassedTest(line) {
  return /^ {2}[✔√] /u.test(stripVTControlCharacters(line));
}

function lowerPriority({ pid }) {
  try {
    setPriority(pid, NICENESS);
    // Linux may share the cores among sessions first, and a detached child has its own (sched(7), "The autogroup feature").
    writeFileSync(`/proc/${pid}/autogroup`, String(NICENESS));
  } catch {
    // This system has no such groups.
  }
}

function killGroup({ pid }) {
  try {
    process.kill(-pid, "SIGKILL");
  } catch {
    // All its processes have ended.
  }
}
