/**
 * Runs one node of a local cluster as a child process and forwards its output.
 *
 * The child has its own process group, so Ctrl-C reaches only the parent, which then stops the nodes cleanly. Over the IPC channel, the
 * child reports that it is listening and receives the ports to block (wire-cutter.ts). When the channel closes, the child knows that the
 * parent is gone.
 */
import { spawn, type ChildProcess } from "node:child_process";
import type { Readable } from "node:stream";
import type { Environment } from "../../cli/environment.ts";
import type { NodePlan, Program } from "./plan.ts";
import type { CutPorts } from "./wire-cutter.ts";

export interface Ended {
  readonly exitCode: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface ChildNode {
  readonly plan: NodePlan;
  /** Undefined when the process could not be started. */
  readonly pid: number | undefined;
  /** Resolves when the node accepts requests. */
  readonly listening: Promise<void>;
  readonly ended: Promise<Ended>;
  readonly hasEnded: boolean;
  /** Returns false if the platform does not support the signal. */
  kill(signal: NodeJS.Signals): boolean;
  /** Blocks the node's connections to these ports. Replaces the previous list. Resolves when the node has applied it, or has ended. */
  cut(ports: readonly number[]): Promise<void>;
}

export type LineWriter = (line: string) => void;

/** Has the same extension as this file: .ts in the sources, .js in dist. */
const WIRE_CUTTER = new URL(`./wire-cutter${import.meta.url.slice(-3)}`, import.meta.url).href;

/** Longer lines are split at this length. */
const LINE_CHARS_MAX = 16 * 1024;

export function startChild(plan: NodePlan, program: Program, env: Environment, writeLine: LineWriter): ChildNode {
  const child = spawn(program.command, [...program.nodeFlags, `--import=${WIRE_CUTTER}`, program.script, ...plan.argv], {
    detached: true,
    env: Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith("CONCORD_"))),
    stdio: ["ignore", "pipe", "pipe", "ipc"],
  });
  const forwarded = [child.stdout, child.stderr].map((stream) => (stream === null ? Promise.resolve() : forwardLines(stream, writeLine)));
  let hasEnded = false;
  let acceptsCuts = false;
  let cutPorts: readonly number[] = [];
  // The node confirms the lists in order.
  const unconfirmed: (() => void)[] = [];
  const sendCuts = async (): Promise<void> => {
    if (!acceptsCuts || !child.connected) return;
    child.send({ cutPorts } satisfies CutPorts, () => undefined);
    await Promise.race([new Promise<void>((resolve) => unconfirmed.push(resolve)), ended]);
  };
  const ended = waitForExit(child).then(async (end) => {
    await Promise.all(forwarded);
    hasEnded = true;
    return end;
  });
  const listening = new Promise<void>((resolve) => {
    child.on("message", (message: { readonly listening?: number; readonly acceptsCuts?: true; readonly appliedCuts?: true }) => {
      if (message.listening !== undefined) resolve();
      if (message.appliedCuts === true) unconfirmed.shift()?.();
      if (message.acceptsCuts !== true) return;
      acceptsCuts = true;
      void sendCuts();
    });
  });
  return {
    plan,
    pid: child.pid,
    listening,
    ended,
    get hasEnded() {
      return hasEnded;
    },
    kill(signal) {
      try {
        // Windows ends a process at once on any signal. A node also stops cleanly when its channel closes.
        if (process.platform === "win32" && signal === "SIGTERM" && child.connected) {
          child.disconnect();
          return true;
        }
        return child.kill(signal);
      } catch {
        return false;
      }
    },
    cut(ports) {
      cutPorts = ports;
      return sendCuts();
    },
  };
}

function waitForExit(child: ChildProcess): Promise<Ended> {
  return new Promise((resolve) => {
    child.once("exit", (exitCode, signal) => resolve({ exitCode, signal }));
    child.once("error", () => resolve({ exitCode: null, signal: null }));
  });
}

/** Resolves when the stream has ended. */
function forwardLines(stream: Readable, writeLine: LineWriter): Promise<void> {
  let rest = "";
  stream.setEncoding("utf8");
  stream.on("data", (chunk: string) => {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) writeLine(line);
    for (; rest.length > LINE_CHARS_MAX; rest = rest.slice(LINE_CHARS_MAX)) writeLine(rest.slice(0, LINE_CHARS_MAX));
  });
  return new Promise((resolve) => {
    stream.once("close", () => {
      if (rest !== "") writeLine(rest);
      resolve();
    });
  });
}
