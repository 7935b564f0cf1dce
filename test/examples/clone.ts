/**
 * A temporary folder that looks like a fresh clone, so that a lesson's commands run as written and have their own data/. Each terminal is a
 * process group that ends with the lesson.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { stripVTControlCharacters } from "node:util";
import { ROOT } from "../support/launch.ts";
import { PATIENCE_MS } from "../support/patience.ts";
import { listenOn } from "../support/ports.ts";
import { PORTS } from "./compare.ts";

/** Four digits, so that columns are as wide as in the lessons, and below the ephemeral range. */
const [PORT_MIN, PORT_MAX] = [3_000, 9_990];
/** The ports in that range that `fetch` blocks. */
const BLOCKED_PORTS: readonly number[] = [3659, 4045, 4190, 5060, 5061, 6000, 6566, 6665, 6666, 6667, 6668, 6669, 6679, 6697];
/** Also the ports that the pages name, so that a translated port is never mistaken for one of them. */
const AVOIDED_PORTS: readonly number[] = [...BLOCKED_PORTS, 8000, 8006];

export interface Terminal {
  /** All lines so far. */
  readonly lines: readonly string[];
  /** Sends SIGINT to the process group, like Ctrl-C. */
  interrupt(): Promise<void>;
}

export interface Clone {
  readonly folder: string;
  /** The first node's port. The page of `npm start` uses the port before it. */
  readonly firstPort: number;
  /** Resolves with the command's output when it exits. Variables that it sets are kept for the next command. */
  run(command: string): Promise<string[]>;
  open(command: string): Terminal;
  write(file: string, text: string): void;
  read(file: string): string;
  remove(): Promise<void>;
}

/** With `compiles`, commands run exactly as written, also those of npm. */
export async function makeClone({ compiles }: { readonly compiles: boolean }): Promise<Clone> {
  const folder = mkdtempSync(join(tmpdir(), "concord-lesson-"));
  const names = readdirSync(ROOT).filter((name) => !/^(\.git|data|.*\.log)$/.test(name));
  for (const name of names) symlinkSync(join(ROOT, name), join(folder, name));
  const adapt = (command: string): string => withPatience(compiles ? command : withoutNpm(command));
  // curl prints a progress meter when its output is a pipe, which a reader at a terminal would not see.
  writeFileSync(join(folder, ".curlrc"), "no-progress-meter\n");
  const ports = await reservePorts();
  const firstPort = ports.first;
  const env = environment(folder, firstPort);
  const terminals: Terminal[] = [];
  return {
    folder,
    firstPort,
    run: (command) => runCommand(`[ -f .variables ] && . ./.variables\n${adapt(command)}\n${SAVE_VARIABLES}`, folder, env),
    open(command) {
      // `npm start` derives the ports of its nodes from this variable.
      const own = command.startsWith("npm start") ? { ...env, CONCORD_PORT: String(firstPort) } : env;
      const terminal = openTerminal(spawnShell(adapt(command), folder, own));
      terminals.push(terminal);
      return terminal;
    },
    write(file, text) {
      mkdirSync(dirname(join(folder, file)), { recursive: true });
      writeFileSync(join(folder, file), text);
    },
    read: (file) => readFileSync(join(folder, file), "utf8"),
    async remove() {
      await Promise.all(terminals.map((terminal) => terminal.interrupt()));
      rmSync(folder, { recursive: true, force: true });
      ports.release();
    },
  };
}

/** npm would add half a second to each start. */
function withoutNpm(command: string): string {
  return command.replace(/^npm start( --)?/, "exec node cmd/concord up");
}

/** The course's checker would take a busy machine for a slow node. */
function withPatience(command: string): string {
  return command.replace("concord lesson --step=", `concord lesson --wait=${PATIENCE_MS / 4_000} --step=`);
}

function environment(folder: string, firstPort: number): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(([name]) => !/^(CONCORD_|FORCE_COLOR$|NODE_OPTIONS$)/.test(name));
  return {
    ...Object.fromEntries(inherited),
    NO_COLOR: "1",
    // examples/wait.sh then shows its error before the command is killed.
    WAIT_SECONDS: String(PATIENCE_MS / 1000 - 10),
    CONCORD_PATIENCE: String(PATIENCE_MS / 4_000),
    CURL_HOME: folder,
    no_proxy: "localhost,127.0.0.1",
    CONCORD_NODE: `http://127.0.0.1:${firstPort}`,
  };
}

/** Each command gets a new shell. The pages' own variables have lower-case names, and stay unexported as in a reader's shell. */
const SAVE_VARIABLES = "{ export -p; set | grep '^[a-z]*='; } > .variables";

function spawnShell(command: string, folder: string, env: NodeJS.ProcessEnv): ChildProcess {
  return spawn("sh", ["-c", command], { cwd: folder, env, detached: true, stdio: ["ignore", "pipe", "pipe"] });
}

async function runCommand(command: string, folder: string, env: NodeJS.ProcessEnv): Promise<string[]> {
  const child = spawnShell(command, folder, env);
  const text = collect(child);
  const ended = new Promise<boolean>((resolve) => child.once("close", () => resolve(true)));
  const inTime = await Promise.race([ended, sleep(PATIENCE_MS, undefined, { ref: false })]);
  if (inTime === true) return linesOf(text());
  signalGroup(child, "SIGKILL");
  throw new Error(`the command timed out after ${PATIENCE_MS / 1000} s: ${command}\n${text()}`);
}

function openTerminal(child: ChildProcess): Terminal {
  const text = collect(child);
  const ended = new Promise<boolean>((resolve) => child.once("close", () => resolve(true)));
  return {
    get lines() {
      return linesOf(text());
    },
    async interrupt() {
      signalGroup(child, "SIGINT");
      if ((await Promise.race([ended, sleep(PATIENCE_MS, undefined, { ref: false })])) === true) return;
      signalGroup(child, "SIGKILL");
      await ended;
    },
  };
}

function collect({ stdout, stderr }: ChildProcess): () => string {
  let text = "";
  for (const stream of [stdout, stderr]) stream?.setEncoding("utf8").on("data", (chunk: string) => (text += chunk));
  return () => text;
}

function linesOf(text: string): string[] {
  const lines = stripVTControlCharacters(text).split("\n");
  return lines.at(-1) === "" ? lines.slice(0, -1) : lines;
}

/** After the leader has exited, its id may belong to another process group. */
function signalGroup(child: ChildProcess, signal: NodeJS.Signals): void {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  process.kill(-child.pid, signal);
}

interface Ports {
  readonly first: number;
  release(): void;
}

/** Listening on the port before the range reserves the range, so that concurrent lessons do not collide. */
async function reservePorts(): Promise<Ports> {
  const count = 1 + PORTS;
  for (;;) {
    const before = PORT_MIN + (1 + count) * Math.floor((Math.random() * (PORT_MAX - PORT_MIN)) / (1 + count));
    if (AVOIDED_PORTS.some((port) => port > before && port <= before + count)) continue;
    const held = await listenOn(before);
    if (held === undefined) continue;
    held.unref();
    const others = await Promise.all(Array.from({ length: count }, (_, i) => listenOn(before + 1 + i)));
    for (const other of others) other?.close();
    if (others.every((other) => other !== undefined)) return { first: before + 2, release: () => void held.close() };
    held.close();
  }
}
