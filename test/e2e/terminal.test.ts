/** Nodes and commands in a real terminal, which script(1) provides, and with a log that nobody reads. */
import { execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { closeSync, constants, existsSync, openSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { ExecutionContext } from "ava";
import { testOnLinux } from "../support/linux.ts";
import { compared, everyOf } from "../support/explained.ts";
import { sendRaw } from "../support/http.ts";
import { MAIN, ROOT, scriptOf } from "../support/launch.ts";
import { PATIENCE_MS } from "../support/patience.ts";
import { freePort } from "../support/ports.ts";
import { pairs, putAll } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { needTool } from "../torture/tools.ts";

needTool("script");

const CONCORD = [process.execPath, ...MAIN].map((word) => `'${word}'`).join(" ");
const [CTRL_S, CTRL_Q] = ["\x13", "\x11"];

function inTerminal(t: ExecutionContext, line: string) {
  const child = spawn("script", ["--quiet", "--return", "--command", line, "/dev/null"], { cwd: ROOT, stdio: ["pipe", "pipe", "inherit"] });
  t.teardown(() => child.kill("SIGKILL"));
  let screen = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => (screen += text));
  return {
    type: (keys: string) => child.stdin.write(keys),
    screen: () => screen,
    isOpen: () => child.exitCode === null,
    closed: once(child, "close"),
  };
}

const answers = (port: number) =>
  waitFor(
    "an answer",
    async () => (await fetch(`http://127.0.0.1:${port}/ping`, { signal: AbortSignal.timeout(PATIENCE_MS) }).catch(() => undefined))?.ok,
  );

/** The node logs a warning for this before it closes the connection. */
const makeItLog = (port: number) => sendRaw(`http://127.0.0.1:${port}`, "PING\r\nHost: localhost\r\n");

/** The shell reads a line after the Ctrl-S, so the terminal has stopped before the command starts. */
async function startAfterCtrlS(t: ExecutionContext, command: string) {
  const [port, folder] = [await freePort(), await temporaryFolder(t)];
  const terminal = inTerminal(t, `echo $$ > ${folder}/pid; read line; exec ${CONCORD} ${command} --port=${port} --data=${folder}/data`);
  terminal.type(`${CTRL_S}\n`);
  const pidFile = join(folder, "pid");
  const pid = await waitFor("the shell", () => existsSync(pidFile) && Number(readFileSync(pidFile, "utf8")));
  // A node that waits for its terminal would outlive the test.
  t.teardown(() => terminal.isOpen() && process.kill(pid, "SIGKILL"));
  await answers(port);
  await makeItLog(port);
  await answers(port);
  t.notRegex(terminal.screen(), /listens on/);
  return { ...terminal, pid };
}

for (const command of ["serve --peers=", "up --nodes=1 --page-port=0"]) {
  testOnLinux(`${command}: after Ctrl-S it serves, and stops on SIGTERM`, async (t) => {
    const { pid, closed } = await startAfterCtrlS(t, command);
    process.kill(pid, "SIGTERM");
    t.deepEqual(await closed, [0, null]);
  });
}

testOnLinux("after Ctrl-Q the waiting lines appear in order, and so does the last one", async (t) => {
  const { pid, closed, type, screen } = await startAfterCtrlS(t, "serve --peers=");
  type(CTRL_Q);
  await waitFor("the waiting lines", () => screen().includes("sent HTTP"));
  process.kill(pid, "SIGTERM");
  await closed;
  t.regex(screen(), /listens on[^]*sent HTTP[^]*has stopped.*\r\n$/);
});

/** Returns the descriptor of a pipe that has no room, and its path. */
async function fullPipe(t: ExecutionContext): Promise<[number, string]> {
  const path = join(await temporaryFolder(t), "pipe");
  execFileSync("mkfifo", [path]);
  const pipe = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  t.teardown(() => closeSync(pipe));
  const fill = (): never => {
    for (;;) writeSync(pipe, "\n".repeat(4_096));
  };
  t.throws(fill, { code: "EAGAIN" });
  return [pipe, path];
}

testOnLinux("a node whose log's pipe is full serves, and stops on SIGTERM", async (t) => {
  const [[pipe], port] = [await fullPipe(t), await freePort()];
  const args = [...MAIN, "serve", `--port=${port}`, "--peers=", "--memory"];
  const node = spawn(process.execPath, args, { cwd: ROOT, stdio: ["ignore", pipe, pipe] });
  t.teardown(() => node.kill("SIGKILL"));
  await answers(port);
  await makeItLog(port);
  node.kill("SIGTERM");
  await waitFor("the exit", () => (node.exitCode ?? node.signalCode) !== null);
  t.is(node.exitCode, 0);
});

testOnLinux("a blocked log keeps its last 5,000 lines, and counts the others in its own format", async (t) => {
  const [pipe, path] = await fullPipe(t);
  const writer = spawn(process.execPath, scriptOf("test/e2e/log-child.ts"), { stdio: ["ignore", pipe, "pipe"] });
  t.teardown(() => writer.kill("SIGKILL"));
  t.is(String(await once(writer.stderr!, "data")), "written");
  const read = execFileSync("sed", ['/"20000"/q', path], { encoding: "utf8", timeout: PATIENCE_MS }).split("\n").filter(Boolean);
  const lines = read.map((line) => JSON.parse(line) as { readonly level: string; readonly message: string });
  t.like(lines.slice(0, 2), [{ message: "1" }, { level: "warn", message: "log lines dropped while the output was blocked: 14999" }]);
  t.deepEqual(
    lines.slice(2).map(({ message }) => Number(message)),
    Array.from({ length: 5_000 }, (_, i) => 15_001 + i),
  );
});

testOnLinux("a backup shows the share that is done, on one line of any width", async (t) => {
  const node = await new NodeProcess(t, await freePort(), { folder: await temporaryFolder(t) }).start();
  await putAll(
    node,
    pairs("k", 40_000, () => randomBytes(24).toString("hex")),
  );
  // The slow reader makes the backup last, however fast the machine is.
  const slowly = 'while [ "$(head -c 65536 | wc -c)" -gt 0 ]; do sleep 0.1; done';
  for (const [columns, line] of [
    [39, /^copying: \d+ %(?:, about \d+ (?:s|min) left)?$/],
    [20, /^copying: \d+ %$/],
    [8, /^\d+ %$/],
  ] as const) {
    const { closed, screen } = inTerminal(t, `stty cols ${columns} rows 24; ${CONCORD} backup - --node=${node.url} | { ${slowly}; }`);
    await closed;
    const drawn = screen().split("\r\u001b[K").slice(1, -1);
    t.true(...everyOf(drawn, (text) => line.test(text) && text.length < columns));
    const shares = drawn.map((text) => Number(/\d+/.exec(text)![0]));
    t.true(...compared(shares[0]!, "<", 50));
    t.true(...compared(shares.at(-1)!, ">", 50));
  }
});
