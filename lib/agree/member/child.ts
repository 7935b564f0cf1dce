/** One run of the etcd process. It ends with this process, even if this one is killed. */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { Duplex } from "node:stream";
import { etcdEnvironment } from "./program.ts";

export interface ChildOptions {
  readonly program: string;
  readonly args: readonly string[];
  readonly cwd: string;
  /** A temporary folder to delete if this process dies. */
  readonly temporary: string | undefined;
  readonly onLine: (line: string) => void;
}

export interface ChildEnd {
  /** The exit code or signal, and etcd's most telling message. */
  readonly why: string;
  /** `removed`: the group has dropped this member. `damaged`: etcd failed on the contents of its folder. */
  readonly fault: "removed" | "damaged" | undefined;
}

export interface Child {
  readonly pid: number | undefined;
  readonly ended: Promise<ChildEnd>;
  /** Lets a leader hand over first, and kills the process if that takes longer than `waitMs`. */
  stop(waitMs?: number): Promise<void>;
}

/**
 * The shell becomes etcd, and leaves a subshell that reads from a pipe to this process. A line means that etcd has ended. The end of the
 * pipe without a line means that this process has died.
 */
const GUARD = `
(read -r _ <&3 || { kill -9 $$; [ -z "$0" ] || { sleep 1; rm -rf -- "$0"; }; }) >/dev/null 2>&1 &
exec "$@" 3<&-`;

const STOP_MS = 2_000;

export function startChild({ program, args, cwd, temporary = "", onLine }: ChildOptions): Child {
  // Detached, so that Ctrl-C in a terminal reaches only the node, which still needs etcd to finish its requests.
  const child = spawn("/bin/sh", ["-c", GUARD, temporary, program, ...args], {
    cwd,
    env: etcdEnvironment(),
    detached: true,
    stdio: ["ignore", "ignore", "pipe", "pipe"],
  });
  const output = new ChildOutput();
  const ended = new Promise<ChildEnd>((resolve) => {
    child.once("error", (error) => resolve({ why: error.message, fault: undefined }));
    child.once("close", (code, signal) => resolve(output.end(signal ?? `exit code ${code}`)));
  });
  if (child.pid !== undefined) {
    const guard = (child.stdio[3] as Duplex).on("error", () => undefined).resume();
    child.once("exit", () => guard.end("\n"));
    createInterface({ input: child.stderr! }).on("line", (line) => onLine(output.add(line)));
  }
  return {
    pid: child.pid,
    ended,
    async stop(waitMs = STOP_MS) {
      child.kill("SIGTERM");
      const timer = setTimeout(() => child.kill("SIGKILL"), waitMs);
      await ended;
      clearTimeout(timer);
    },
  };
}

const REMOVED = /permanently removed from the cluster|data-dir used by this member must be removed/;
const DAMAGED =
  /panic|SIGBUS|unexpected fault address|crc|corrupt|invalid database|wal(?:pb)?: |snap: |unexpected EOF|failed to (?:read|open) WAL/i;
/** A new folder would meet these again. */
const ENVIRONMENT = /no space left|permission denied|too many open files|already in use|cannot allocate|read-only file system|locked/;
const LINE_CHARS_MAX = 300;

/** Finds the reason for an exit in etcd's log. */
class ChildOutput {
  #fatal: string | undefined;
  #last = "";
  #isRemoved = false;

  /** Returns the line without the JSON around it. */
  add(line: string): string {
    const { level, text } = parseLine(line);
    this.#isRemoved ||= REMOVED.test(text);
    if (level === "fatal" || level === "panic" || /^(?:panic|fatal error|unexpected fault)/.test(text)) this.#fatal ??= `${level} ${text}`;
    if (text !== "") this.#last = text;
    return text;
  }

  end(status: string): ChildEnd {
    const message = this.#fatal?.trim() ?? (status.startsWith("SIG") ? "" : this.#last);
    const isDamaged = this.#fatal !== undefined && DAMAGED.test(message) && !ENVIRONMENT.test(message);
    const why = message === "" ? status : `${status}, ${message.slice(0, LINE_CHARS_MAX)}`;
    return { why, fault: this.#isRemoved ? "removed" : isDamaged ? "damaged" : undefined };
  }
}

function parseLine(line: string): { readonly level: string; readonly text: string } {
  try {
    const { level = "", msg = line, error } = JSON.parse(line) as Record<string, string | undefined>;
    return { level, text: error === undefined ? msg : `${msg}: ${error}` };
  } catch {
    return { level: "", text: line };
  }
}
