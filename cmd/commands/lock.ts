/** `concord lock`: runs a command while holding a lock. */
import { spawn } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { ClientError } from "../../lib/client/sdk/error.ts";
import type { Lock, LockOptions } from "../../lib/client/sdk/types.ts";
import { SEVERAL_NODES, withFailoverClient } from "../cli/client.ts";
import { createCommand, withTrailingWords, type Command, type Terminal } from "../cli/command.ts";
import { EXIT, Failure, usageFailure } from "../cli/exit.ts";
import { untilInterrupted } from "../cli/interrupt.ts";
import { printable } from "../cli/terminal.ts";
import { readTtl } from "../cli/write-flags.ts";

const FORWARDED = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"] as const;
const GROUP_POLL_MS = 50;
const KILL_AFTER_MS = 5_000;
/** The node runs, but cannot decide at present, as on the minority side of a partition. */
const UNDECIDED = /^(unavailable|unknown-outcome|overloaded|timeout)$/;

export const lock = withTrailingWords(withCommand);

function withCommand(words: readonly string[]): Command {
  return createCommand({
    name: "lock",
    summary: "runs a command while holding a lock",
    details: [
      "Write the command after --. It starts once the lock is acquired, with the fencing number in CONCORD_FENCE. The lock is renewed " +
        "while the command runs and released when it ends. On a cluster without --voters the name must be under an agreed prefix (concord serve " +
        "--agree --merge='lock:=agreed').",
      `If the lock is lost, the command gets SIGTERM, and SIGKILL after ${KILL_AFTER_MS / 1_000} s. After any signal, the lock is kept until the command's children have ended too, unless standard input is a terminal.`,
      `The exit code is the command's, ${EXIT.lockBusy} if the lock was not acquired in time, ${EXIT.lockLost} if it was lost, ` +
        `or ${EXIT.refused} if no node can be reached or the request is refused.`,
    ],
    args: {
      name: { type: "positional", required: true, description: "The lock's key." },
      ttl: { type: "string", valueHint: "10", default: "10", description: "Seconds until the lock expires if this process dies." },
      wait: {
        type: "string",
        valueHint: "60",
        description: "Seconds to wait while the lock is held or no majority can grant it; 0 tries once. Default: no limit.",
      },
      ...SEVERAL_NODES,
    },
    examples: [
      ["concord lock lock:report -- ./make-report.sh", "run the script on one machine at a time"],
      ["concord lock lock:nightly --wait=0 -- ./nightly.sh", "skip the job if it is already running"],
    ],
    async run({ name, ttl, wait, ...connection }, terminal) {
      if (words.length === 0) throw usageFailure(`the command is missing: write concord lock ${name} -- COMMAND`);
      if (wait !== undefined && !/^\d{1,9}(\.\d+)?$/.test(wait))
        throw usageFailure(`--wait must be a number of seconds, such as 60 or 0, not ${JSON.stringify(wait)}`);
      const { ttlMs = 0 } = readTtl(ttl);
      if (ttlMs < 100 || ttlMs > 1e9) throw usageFailure(`--ttl must be from 0.1 to 1000000 seconds, not ${ttl}`);
      const options = { ttlMs, waitMs: wait === undefined ? Infinity : Number(wait) * 1_000, onWait: createWaitReporter(terminal) };
      return withFailoverClient(connection, async ({ store }) => {
        const held = await untilInterrupted("the command was not run", (signal) =>
          acquire((more) => store.lock(name, more), { ...options, signal }),
        );
        const code = await runWith(held, words, { ...terminal.env, CONCORD_LOCK: name, CONCORD_FENCE: String(held.fence) }).finally(() =>
          held.release(),
        );
        if (held.signal.aborted) throw new Failure(EXIT.lockLost, (held.signal.reason as Error).message);
        return code;
      });
    },
  });
}

function createWaitReporter({ stderr }: Terminal): (why: ClientError) => void {
  const reported = new Set<string>();
  return ({ code, detail }) => {
    if (!reported.has(code)) stderr.write(`concord lock: waiting: ${printable(detail)}\n`);
    reported.add(code);
  };
}

/** The client gives up after ten seconds without a decision, whereas the command waits for all of --wait. */
async function acquire(attempt: (options: LockOptions) => Promise<Lock>, options: LockOptions & { waitMs: number }): Promise<Lock> {
  const untilMs = performance.now() + options.waitMs;
  for (;;) {
    try {
      return await attempt({ ...options, waitMs: Math.max(0, untilMs - performance.now()) });
    } catch (error) {
      if (!(error instanceof ClientError && (error.code === "condition-failed" || UNDECIDED.test(error.code)))) throw error;
      if (performance.now() >= untilMs) throw new Failure(EXIT.lockBusy, `${error.detail}; the command was not run`);
    }
  }
}

function windowsWord(word: string): string {
  return /^[\w@+:./\\-]+$/.test(word) ? word : `"${word.replaceAll('"', '""')}"`;
}

/** Resolves with the exit code that a shell would report. */
async function runWith({ signal }: Lock, [program, ...args]: readonly string[], env: NodeJS.ProcessEnv): Promise<number> {
  if (signal.aborted) return EXIT.lockLost;
  // In a session of its own, a signal also reaches the command's children. But such a session could not use the terminal.
  const hasGroup = process.platform !== "win32" && process.stdin.isTTY !== true;
  const options = { stdio: "inherit", env, detached: hasGroup } as const;
  // Only the shell of Windows can start a .cmd file, such as npm.
  const child =
    process.platform === "win32"
      ? spawn([program!, ...args].map(windowsWord).join(" "), { ...options, shell: true })
      : spawn(program!, args, options);
  let wasSignalled = false;
  const send = (name: NodeJS.Signals): void => {
    wasSignalled = true;
    for (const target of hasGroup ? groupsOf(child.pid!).map((group) => -group) : [child.pid!]) kill(target, name);
  };
  // A terminal sends Ctrl-C and Ctrl-\ to the command itself.
  const forward = (name: NodeJS.Signals): void => {
    if (hasGroup || (name !== "SIGINT" && name !== "SIGQUIT")) send(name);
  };
  let timer: NodeJS.Timeout | undefined;
  const onLost = (): void => {
    send("SIGTERM");
    timer = setTimeout(() => send("SIGKILL"), KILL_AFTER_MS);
  };
  for (const name of FORWARDED) process.on(name, forward);
  signal.addEventListener("abort", onLost);
  try {
    const exitCode = await new Promise<number>((resolve, reject) => {
      child.once("exit", (code, name) => resolve(code ?? 128 + constants.signals[name!]));
      child.once("error", ({ code }: NodeJS.ErrnoException) => {
        const isMissing = code === "ENOENT";
        reject(new Failure(isMissing ? 127 : 126, `cannot run ${program!}: ${isMissing ? "there is no such program" : String(code)}`));
      });
    });
    // A shell dies of a signal at once, while its worker finishes a step. What a command leaves behind by itself is not waited for.
    if (hasGroup && wasSignalled) while (groupsOf(child.pid!).length > 0) await sleep(GROUP_POLL_MS);
    return exitCode;
  } finally {
    clearTimeout(timer);
    signal.removeEventListener("abort", onLost);
    for (const name of FORWARDED) process.off(name, forward);
  }
}

/** Returns false if the process or group has ended. */
function kill(target: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, signal);
  } catch {
    return false;
  }
}

/**
 * The process groups that still run in the session of this leader. `timeout` and shells with job control start groups of their own, which
 * only Linux lists. Zombies do not count, because the first process of a container may never collect them.
 */
function groupsOf(leader: number): number[] {
  if (process.platform !== "linux") return kill(-leader, 0) ? [leader] : [];
  const processes = readdirSync("/proc").flatMap((pid) => (/^\d+$/.test(pid) ? (statusOf(pid) ?? []) : []));
  return [...new Set(processes.filter(({ state, session }) => session === leader && state !== "Z").map(({ group }) => group))];
}

function statusOf(pid: string): { readonly state: string; readonly group: number; readonly session: number } | undefined {
  try {
    // The state, the parent, the group and the session follow the program's name.
    const [, state, group, session] = /.*\) (\S) \d+ (\d+) (\d+)/s.exec(readFileSync(`/proc/${pid}/stat`, "utf8"))!;
    return { state: state!, group: Number(group), session: Number(session) };
  } catch {
    return undefined;
  }
}
