/**
 * `npm test`: runs every check and ends with "N passed, N failed". Each ava test counts as one, and so does each other step.
 * `npm test -- PATH... [--FLAG...]` runs only the test files whose path starts with a PATH, and passes the flags to ava.
 */
import { spawn, spawnSync } from "node:child_process";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { constants, getPriority, setPriority } from "node:os";
import { stripVTControlCharacters } from "node:util";
import { bundleCommand, bundleTests } from "./bundle.mjs";

const AVA = ["node_modules/ava/entrypoints/cli.mjs", "--config=.ci/ava.config.js"];

// Node parses these certificates at every start, and the tests only talk to loopback.
delete process.env.NODE_EXTRA_CA_CERTS;
process.env.SEED ??= String(seedOfCommit());
console.log(`SEED=${process.env.SEED} replays the random cases of this run`);
const total = { passed: 0, failed: 0, skipped: 0 };

const avaFlags = process.argv.slice(2).filter((word) => word.startsWith("-"));
const paths = process.argv.slice(2).filter((word) => !word.startsWith("-"));
const files = [...new Set((paths.length === 0 ? ["test/"] : paths).flatMap(testFilesAt))];

// A partial run leaves old bundles in place, because another run may be using them.
if (paths.length === 0) for (const folder of ["cmd", "scripts", "test"]) rmSync(`dist/${folder}`, { recursive: true, force: true });
const [, modules] = await Promise.all([bundleCommand(), bundleTests(files)]);
const available = await skipUnavailableSuites();
await Promise.all([runAva(available), paths.length === 0 && runOtherChecks()]);
console.log(`\n${total.passed} passed, ${total.failed} failed${total.skipped > 0 ? `, ${total.skipped} skipped` : ""}`);
process.exitCode = total.failed === 0 ? 0 : 1;

/** Each commit tries new random cases, and CI tries the same ones as the commit's author. Outside a git checkout the seed is random. */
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

async function runOtherChecks() {
  await step("format", ["node_modules/oxfmt/bin/oxfmt", "--check"]);
  // The lint rules need type information, so the linter also reports type errors, in the sources and the tests (.oxlintrc.json).
  await step("lint and types", ["node_modules/oxlint/bin/oxlint"]);
  await step("planted bugs", ["dist/scripts/test/sim/mutants.js"]);
  // From 400 seeds on, the simulator also fails if any event of lib/sim/coverage.ts never happened.
  await step("simulation", ["dist/cmd/main.js", "simulate", "--seeds=500"]);
  await step("simulation of rings", ["dist/cmd/main.js", "simulate", "--ring", "--seeds=40"]);
  await step("simulation of zones", ["dist/cmd/main.js", "simulate", "--zones", "--seeds=20"]);
  await step("simulation of a primary", ["dist/cmd/main.js", "simulate", "--primary", "--seeds=60"]);
}

/** Installs the system programs that tests need. Returns the test files that have all their programs. */
async function skipUnavailableSuites() {
  const { needTool } = await import("../dist/scripts/test/torture/tools.js");
  const needs = new Map(files.map((file) => [file, toolsOf(file)]));
  const isFailure = process.env.CI === "true";
  for (const tool of new Set([...needs.values()].flat())) {
    try {
      needTool(tool);
    } catch (error) {
      for (const [file, tools] of needs) {
        if (!tools.includes(tool)) continue;
        console.log(`${isFailure ? "✘ cannot run" : "- skipped"} ${file}: ${error.message}`);
        total[isFailure ? "failed" : "skipped"]++;
        needs.delete(file);
      }
    }
  }
  return [...needs.keys()];
}

/** The programs that a test file asks for with `needTool`, itself or in the fixtures that it imports. */
function toolsOf(file) {
  const reached = new Set([file]);
  for (const module of reached) for (const { path } of modules[module].imports) if (path.startsWith("test/")) reached.add(path);
  const texts = [...reached].map((path) => readFileSync(path, "utf8"));
  return texts.flatMap((text) => [...text.matchAll(/needTool\("([\w-]+)"\)/g)].map(([, tool]) => tool));
}

/** Prints one line on success, and the whole output on failure. A step has no deadline, so it leaves the CPU to the tests. */
async function step(name, args) {
  const { code, output, seconds } = await node(args, { priority: constants.priority.PRIORITY_BELOW_NORMAL });
  total[code === 0 ? "passed" : "failed"]++;
  const lastLine = output.trim().split("\n").at(-1);
  console.log(code === 0 ? `✔ ${name} (${seconds} s) ${lastLine}` : `✘ ${name} (exit code ${code})\n${output}`);
  return code === 0;
}

async function runAva(sources) {
  if (sources.length === 0) return;
  const bundles = sources.map((file) => `dist/${file.replace(/\.ts$/, ".js")}`);
  const { code, output, seconds } = await node([...AVA, ...avaFlags, ...bundles], { echo: process.stdout });
  const lines = stripVTControlCharacters(output).split("\n");
  const sum = (pattern) => lines.reduce((count, line) => count + Number(pattern.exec(line)?.[1] ?? 0), 0);
  // After a failure ava does not print how many tests passed.
  total.passed += sum(/^ *(\d+) tests? passed *$/) || lines.filter((line) => /^ {2}[✔√] /u.test(line)).length;
  total.skipped += sum(/^ *(\d+) tests? skipped *$/);
  if (code !== 0) total.failed += Math.max(1, sum(/^ *(\d+) (?:(?:tests?|hooks?) failed|uncaught exceptions?|unhandled rejections?) *$/));
  console.log(`${code === 0 ? "✔" : "✘"} tests (${seconds} s)`);
}

function node(args, { echo, priority }) {
  const startedMs = performance.now();
  const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "pipe"] });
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
