/**
 * `npm test`: runs every check and ends with "N passed, N failed". Each ava test counts as one, and so does each other step.
 * `npm run test:quick` runs only the tests of pure code.
 */
import { spawn, spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { stripVTControlCharacters } from "node:util";

const TSC = "node_modules/typescript/bin/tsc";
const AVA = ["node_modules/ava/entrypoints/cli.mjs", "--config=.ci/ava.config.js"];
const PURE_TESTS = ["dist/test/core/**", "dist/test/cluster/**"];

// Node parses these certificates at every start, and the tests only talk to loopback.
delete process.env.NODE_EXTRA_CA_CERTS;
process.env.SEED ??= String(seedOfCommit());
console.log(`SEED=${process.env.SEED} replays the random cases of this run`);
const total = { passed: 0, failed: 0, skipped: 0 };

for (const folder of ["cmd", "lib", "test", "examples"]) rmSync(`dist/${folder}`, { recursive: true, force: true });
const compiled = step("compile", [TSC, "-p", ".ci/tsconfig.test.json"]);
if (process.argv.includes("--quick")) {
  if (await compiled) await runAva(PURE_TESTS);
} else {
  await Promise.all([compiled, checkSources()]);
  if (await compiled) {
    await Promise.all([
      step("simulation", ["dist/cmd/main.js", "simulate", "--seeds=500"]).then(() =>
        step("simulation of rings", ["dist/cmd/main.js", "simulate", "--ring", "--seeds=40"]),
      ),
      step("planted bugs", ["dist/test/sim/mutants.js"]),
    ]);
    await runAva(await skipUnavailableSuites());
  }
}
console.log(`\n${total.passed} passed, ${total.failed} failed${total.skipped > 0 ? `, ${total.skipped} skipped` : ""}`);
process.exitCode = total.failed === 0 ? 0 : 1;

/** Each commit tries new random cases, and CI tries the same ones as the commit's author. Outside a git checkout the seed is random. */
function seedOfCommit() {
  const { status, stdout } = spawnSync("git", ["rev-parse", "HEAD^{tree}"], { encoding: "utf8" });
  return status === 0 ? parseInt(stdout.slice(0, 7), 16) : Math.floor(Math.random() * 2 ** 28);
}

async function checkSources() {
  await step("format", ["node_modules/oxfmt/bin/oxfmt", "--check"]);
  // The lint rules need type information, so the linter also reports type errors, in the sources and the tests (.oxlintrc.json).
  await step("lint and types", ["node_modules/oxlint/bin/oxlint"]);
}

/** Installs the system programs that tests need. Returns ava patterns that exclude the suites whose programs are still missing. */
async function skipUnavailableSuites() {
  const { findUnavailableSuites } = await import("../dist/test/support/system-programs.js");
  const unavailable = findUnavailableSuites();
  const isFailure = process.env.CI === "true";
  for (const { file, reason } of unavailable) {
    console.log(`${isFailure ? "✘ cannot run" : "- skipped"} ${file}: ${reason}`);
    total[isFailure ? "failed" : "skipped"]++;
  }
  return ["dist/test/**", ...unavailable.map(({ file }) => `!dist/${file.replace(/\.ts$/, ".js")}`)];
}

/** Prints one line on success, and the whole output on failure. */
async function step(name, args) {
  const { code, output, seconds } = await node(args);
  total[code === 0 ? "passed" : "failed"]++;
  const lastLine = output.trim().split("\n").at(-1);
  console.log(code === 0 ? `✔ ${name} (${seconds} s) ${lastLine}` : `✘ ${name} (exit code ${code})\n${output}`);
  return code === 0;
}

async function runAva(patterns) {
  const { code, output, seconds } = await node([...AVA, ...patterns], process.stdout);
  const lines = stripVTControlCharacters(output).split("\n");
  const sum = (pattern) => lines.reduce((count, line) => count + Number(pattern.exec(line)?.[1] ?? 0), 0);
  // After a failure ava does not print how many tests passed.
  total.passed += sum(/^ *(\d+) tests? passed *$/) || lines.filter((line) => /^ {2}[✔√] /u.test(line)).length;
  if (code !== 0) total.failed += Math.max(1, sum(/^ *(\d+) (?:(?:tests?|hooks?) failed|uncaught exceptions?|unhandled rejections?) *$/));
  console.log(`${code === 0 ? "✔" : "✘"} tests (${seconds} s)`);
}

function node(args, echo) {
  const startedMs = performance.now();
  const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "pipe"] });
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
