/** `concord lesson --step` with real processes: what must pass, what it prints, and programs that do not even start. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { StudentCluster } from "../../../../cmd/commands/lesson/build/cluster.ts";
import { lesson } from "../../../../cmd/commands/lesson/lesson.ts";
import { MAIN } from "../../../support/launch.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";
import { needTool } from "../../../torture/tools.ts";
import { runCommand } from "../../terminal.ts";
import { check, COURSE, IMPATIENT, inParallel, PATIENT, solution } from "../programs.ts";

needTool("python3");
needTool("go");

/** Runs a Python program on a machine whose name cannot be looked up. */
const PYTHON = [
  ...["python3", "-c"],
  "import runpy, socket, sys, time; socket.getfqdn = lambda *_: time.sleep(9999); runpy.run_path(sys.argv.pop(1))",
];

test.serial("checkers that run at the same time share no port, also before their nodes listen", async (t) => {
  // Among this many random ports, some would be equal.
  const clusters = Array.from({ length: 100 }, () => new StudentCluster([], ""));
  t.teardown(() => Promise.all(clusters.map((cluster) => cluster.close())));
  for (const cluster of clusters) await cluster.open();
  t.is(new Set(clusters.flatMap(({ nodes, fourth }) => [...nodes, fourth].map(({ port }) => port))).size, 400);
});

test.serial("a real node passes every step, Python the third, and the last solution the second", async (t) => {
  const cases = [
    ["all", [process.execPath, ...MAIN, "serve", "--memory"], /real Concord nodes.*\nScore: 5 of 5 steps, (\d+) of \1 checks\.\n$/],
    [3, [...PYTHON, join(COURSE, "3-ping-and-repair/node.py")], /Step 3 is done/],
    [2, await solution(t, 5), /- A push is one POST \/replicate[^]*Step 2 is done/],
  ] as const;
  await inParallel(cases, async ([step, command, end]) => {
    const { stdout, exitCode } = await check(t, step, command, PATIENT, "--seed=1");
    t.is(exitCode, 0, stdout);
    t.regex(stdout, end);
  });
});

test.serial("each starter answers a ping, and lacks the next route", async (t) => {
  const starter = (ending: string): string => join(COURSE, `starters/node.${ending}`);
  const commands = [
    [process.execPath, starter("ts")],
    [...PYTHON, starter("py")],
    ["go", "run", starter("go")],
  ];
  await inParallel(commands, async (command) => {
    const { stdout } = await check(t, 1, command, PATIENT, "--only=ping,values");
    t.regex(stdout, /✓ A ping gets a pong[^]*✗ Any JSON value[^]*The last lines of node1:\n.*Listening on port/);
  });
});

test.serial("--json has the score, every check and the logs", async (t) => {
  const { bytes, exitCode, logs } = await check(
    t,
    "all",
    await solution(t, 2),
    "--json",
    IMPATIENT,
    "--seed=7",
    "--only=ping,push,hash,delete",
  );
  const { checks, ...score } = JSON.parse(bytes.toString());
  t.is(exitCode, 1);
  t.deepEqual(score, { stepsDone: 2, passed: 2, total: 4, design: "pairs", seed: "7", logs });
  const results = (checks as { name: string; result: string }[]).map(({ name, result }) => `${name} ${result}`);
  t.deepEqual(results, ["ping passed", "push passed", "hash failed", "delete not reached"]);
  t.regex(checks[2].failure.hint, /GET \/store\/hash answers/);
  t.deepEqual(readdirSync(logs), ["messages.log", "node1.log", "node2.log", "node3.log", "node4.log"]);
  t.regex(readFileSync(join(logs, "messages.log"), "utf8"), /node1 > node2: POST \/replicate \{"key":.* => 200 /);
});

test.serial("a step fails if an earlier one does", async (t) => {
  const { stdout } = await check(t, 5, await solution(t, 5, ["value !== undefined", "value != null"]), PATIENT);
  t.regex(stdout, /^Step 1: a server\n✗[^]*are values too/);
  t.notRegex(stdout, /Step 2|is done/);
});

test.serial("the panic of a Go handler is shown, without its stack", async (t) => {
  const file = join(await temporaryFolder(t), "node.go");
  const route = 'var store map[string]int; http.HandleFunc("/store", func(http.ResponseWriter, *http.Request) { store["k"] = 1 })';
  writeFileSync(file, readFileSync(join(COURSE, "starters/node.go"), "utf8").replace("flag.Parse()", `$&; ${route}`));
  const { stdout } = await check(t, 1, ["go", "run", file], PATIENT, "--only=values");
  t.regex(stdout, /the node's log says why[^]*panic serving .*: assignment to entry in nil map\n\nThe whole logs/);
});

test.serial("the checker waits for a program that starts slowly, and says so", async (t) => {
  const slow = ["sh", "-c", 'echo warming up; sleep 4; exec "$@"', "sh", ...(await solution(t, 1))];
  const { stderr, exitCode, stdout } = await check(t, 1, slow, "--wait=3", "--only=ping");
  t.is(exitCode, 0, stdout);
  t.regex(stderr, /node1 is still starting.*Waiting up to 60 s[^]*port of --port[^]*warming up/);
});

test.serial("a program that cannot start, ends, hangs or answers nonsense is named", async (t) => {
  const server = (handler: string) => [
    ...[process.execPath, "-e"],
    `require("http").createServer((q, r) => { ${handler} }).listen(Number(process.argv[1].slice(7)), "127.0.0.1")`,
    "--",
  ];
  const cases = [
    [["sh", "-c", "sleep 600"], "--wait=1", /none within 20 s\s+Hint: Listen on 127\.0\.0\.1/],
    [["python3", "-c", "import argparse; argparse.ArgumentParser().parse_args()"], PATIENT, /all four flags[^]*unrecognized arguments/],
    [server("q.method === 'GET' && r.end('<p>')"), IMPATIENT, /200 <p> \(which is not JSON\)[^]*The program hangs/],
  ] as const;
  await inParallel(cases, async ([command, wait, shown]) => {
    t.regex((await check(t, 1, command, wait)).stdout, shown);
  });
  t.regex((await check(t, 1, ["python3 node.py"])).failure, /"python3 node.py" cannot be started \(ENOENT\)/);
  t.regex((await check(t, 1, ["./README.md"])).failure, /\(EACCES\): make it executable/);
  t.regex(
    (await runCommand(lesson, ["--step=1", "python3", "-u", "node.py"])).failure,
    /or the -- before it: concord lesson --step=1 -- COMMAND/,
  );
  t.regex((await check(t, 6, ["sh"])).failure, /the steps are 1 to 5/);
  t.regex((await check(t, 1, ["sh"], "--only=hash")).failure, /has no check "hash"; it has ping, values/);
  t.regex((await check(t, 1, [])).failure, /the command that starts your node is missing/);
});

function runs(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

test.serial("Ctrl+C ends the nodes, and what they have started", async (t) => {
  const file = join(await temporaryFolder(t), "pids");
  writeFileSync(file, "");
  const program = ["sh", "-c", `sleep 600 & echo $$ $! >> ${file}; wait`];
  const checker = spawn(process.execPath, [...MAIN, "lesson", "--step=2", "--only=push", PATIENT, "--", ...program]);
  t.teardown(() => checker.kill());
  const pids = (): number[] => (readFileSync(file, "utf8").match(/\d+/g) ?? []).map(Number);
  await waitFor("three nodes", () => pids().length === 6);
  checker.kill("SIGINT");
  t.deepEqual(await once(checker, "exit"), [130, null]);
  await waitFor("the processes to end", () => !pids().some(runs));
});

test.serial("a node ends also where there are no process groups, as on Windows", async (t) => {
  const platform = Object.getOwnPropertyDescriptor(process, "platform")!;
  const command = await solution(t, 1, ["const store =", "console.log(`pid ${process.pid}`); $&"], ['"pong"', '"other"']);
  Object.defineProperty(process, "platform", { value: "win32" });
  const { stdout } = await check(t, 1, command, PATIENT, "--only=ping").finally(() => Object.defineProperty(process, "platform", platform));
  t.regex(stdout, /pid \d+/);
  t.false(runs(Number(/pid (\d+)/.exec(stdout)![1])));
});
