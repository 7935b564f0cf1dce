/** `concord lesson --step` with real processes: what must pass, and what must fail with which hint. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { transformSync } from "esbuild";
import { lesson } from "../../cmd/commands/lesson/lesson.ts";
import { MAIN, ROOT } from "../support/launch.ts";
import { PATIENCE_MS } from "../support/patience.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { needTool } from "../torture/tools.ts";
import { runCommand } from "./terminal.ts";

needTool("python3");

const COURSE = join(ROOT, "examples/build-your-own");
const PATIENT = `--wait=${PATIENCE_MS / 1_000}`;

/** A mistake that shows as a missing write takes this long to be found. The checks before it must fit in, also on a busy machine. */
const IMPATIENT = "--wait=12";

/** The command of a step's solution, with these parts of its text replaced. */
async function solution(t: ExecutionContext, step: number, ...edits: (readonly [string | RegExp, string])[]): Promise<string[]> {
  const name = readdirSync(COURSE).find((one) => one.startsWith(`${step}-`))!;
  let text = readFileSync(join(COURSE, name, "node.ts"), "utf8");
  for (const [find, replacement] of edits) {
    t.not(text.replace(find, replacement), text, `the solution has no ${String(find)}`);
    text = text.replace(find, replacement);
  }
  const folder = await temporaryFolder(t);
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
  writeFileSync(join(folder, "node.mjs"), transformSync(text, { loader: "ts" }).code);
  return [process.execPath, join(folder, "node.mjs")];
}

function check(step: number, command: readonly string[], ...flags: string[]) {
  return runCommand(lesson, [`--step=${step}`, ...flags, "--", ...command]);
}

test.serial("a real node passes every step, Python passes the third, and the last solution the earlier ones", async (t) => {
  const passes = async (step: number, command: readonly string[]): Promise<void> => {
    // A real node finds ways around the links, so the waits for a round of pings take their whole time.
    const { stdout, exitCode } = await check(step, command, command.includes("serve") ? IMPATIENT : PATIENT);
    t.is(exitCode, 0, stdout);
  };
  for (const step of [1, 2, 3, 4, 5]) await passes(step, [process.execPath, ...MAIN, "serve", "--memory"]);
  await passes(3, ["python3", join(COURSE, "3-ping-and-repair/node.py")]);
  for (const step of [1, 2, 3, 4]) await passes(step, await solution(t, 5));
});

test("each of the first solutions fails the next step", async (t) => {
  const runs = await Promise.all([1, 2, 3].map(async (step) => check(step + 1, await solution(t, step), "--wait=4")));
  for (const { exitCode, stdout } of runs) t.deepEqual([exitCode, stdout.includes("✓")], [1, false], stdout);
});

const PUSH = '  push("POST", "/replicate", { key, value });\n';
const STORED = /store\.set\(key, value\);/;

const MISTAKES: readonly (readonly [what: string, step: number, edit: readonly [string | RegExp, string], hint: RegExp])[] = [
  ["the first write wins", 1, [STORED, "if (!store.has(key)) $&"], /A write replaces the value/],
  ["0 counts as missing", 1, ["store.has(key) ?", "store.get(key) ?"], /0, false and "" are values too/],
  ["an object is the store", 1, ["store.has(key) ?", "store.has(key) || key in {} ?"], /Keep the pairs in a Map/],
  ["a replicated pair is pushed on", 2, [/ {2}return c.json\(\{ message: "Key-value/, `${PUSH}$&`], /must not push it on/],
  ["a failed push is not caught", 2, [/\.catch\(\(error: Error\).*;/, ";"], /has ended with exit code 1[^]*fetch failed[^]*has crashed/],
  [
    "the hash depends on the order",
    3,
    ["function storeHash(): string {", "$& return objectHash([...store.entries()]);"],
    /sort them first/,
  ],
  ["the hash lacks the values", 3, ["Buffer.from(sortedJson(value))", "Buffer.of()"], /Hash the values too/],
  ["a peer never counts as down again", 3, ["up.delete(peer)", "false"], /When a peer is back with another hash/],
  ["a deleted key is banned", 4, ['app.delete("/replicate"', "const banned = new Set();\n$&"], /must not ban its key/],
  ["a merge skips the keys that the peer lacks", 5, ["...entries.keys(), ", ""], /Push a deletion/],
  ["each node shows its own sibling", 5, [/\.toSorted\(.*?\)\)/, ""], /gives the same on every node/],
  ["a restarted node keeps its name", 5, ["randomUUID();", "String(flags.port);"], /Draw a new name/],
];

const BAN: readonly (readonly [string | RegExp, string])[] = [
  ["if (!store.delete(key))", "banned.add(key); $&"],
  [/store\.set\(key, value\);/g, "if (!banned.has(key)) $&"],
];

for (const [what, step, edit, hint] of MISTAKES)
  test.serial(`a mistake gets its hint: ${what}`, async (t) => {
    const { stdout, exitCode } = await check(step, await solution(t, step, edit, ...(step === 4 ? BAN : [])), IMPATIENT, "--seed=1");
    t.is(exitCode, 1, stdout);
    t.regex(stdout.split("✗")[1]!, hint);
  });

test("a program that cannot start, ends, hangs or answers nonsense is named", async (t) => {
  const server = (handler: string) => [
    ...[process.execPath, "-e"],
    `require("http").createServer((q, r) => { ${handler} }).listen(Number(process.argv[1].slice(7)), "127.0.0.1")`,
    "--",
  ];
  t.regex((await check(1, ["python3 node.py"])).failure, /"python3 node.py" cannot be started \(ENOENT\)/);
  t.regex(
    (await check(1, ["sh", "-c", "echo no such module >&2; exit 3"], PATIENT)).stdout,
    /exit code 3\. Its last lines:\s+no such module/,
  );
  t.regex((await check(1, ["sh", "-c", "sleep 600"], "--wait=1")).stdout, /expected: an answer to GET \/ping/);
  t.regex(
    (await check(1, server("q.method === 'GET' && r.end('<p>')"), IMPATIENT)).stdout,
    /200 <p> \(which is not JSON\)[^]*The program hangs/,
  );
  t.regex((await check(6, ["sh"])).failure, /the steps are 1 to 5/);
  t.regex((await check(1, [])).failure, /the command that starts your node is missing/);
});

test("Ctrl+C ends the nodes, and what they have started", async (t) => {
  const file = join(await temporaryFolder(t), "pids");
  writeFileSync(file, "");
  const program = ["sh", "-c", `sleep 600 & echo $$ $! >> ${file}; wait`];
  const checker = spawn(process.execPath, [...MAIN, "lesson", "--step=1", PATIENT, "--", ...program]);
  t.teardown(() => checker.kill());
  const pids = (): number[] => (readFileSync(file, "utf8").match(/\d+/g) ?? []).map(Number);
  await waitFor("three nodes", () => pids().length === 6);
  checker.kill("SIGINT");
  t.deepEqual(await once(checker, "exit"), [130, null]);
  const runs = (pid: number): boolean => {
    try {
      return process.kill(pid, 0);
    } catch {
      return false;
    }
  };
  await waitFor("the processes to end", () => !pids().some(runs));
});
