/**
 * Runs the commands of the five stores that Concord can replace, in a shell and in an empty folder. Only the ports differ from what a user
 * types, because the usual ones may be in use on this machine. defaults.test.ts checks the default ports.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import type { ExecutionContext } from "ava";
import { keepLines, plainEnvironment } from "../support/processes.ts";
import { MAIN, ROOT } from "../support/launch.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { needTool } from "../torture/tools.ts";

needTool("curl");

const PROGRAM = [process.execPath, join(ROOT, MAIN.at(-1)!)].map((word) => `'${word}'`).join(" ");

export interface Started {
  /** Both output streams. */
  readonly lines: string[];
  readonly exitCode: Promise<number | null>;
  /** Resolves with the first line that matches. */
  prints(pattern: RegExp | string): Promise<string>;
  type(text: string): void;
  endInput(): void;
  /** Resolves when the process has exited. */
  kill(signal: NodeJS.Signals): Promise<unknown>;
}

export interface Shell {
  readonly folder: string;
  /** `command` is one program, optionally after variable assignments. */
  readonly start: (command: string) => Started;
  readonly run: (command: string, input?: string) => Promise<{ readonly exitCode: number | null; readonly output: string }>;
  /** Resolves with the status and the body, as in `404 {"error":"Key not found"}`. */
  readonly curl: (words: string) => Promise<string>;
}

export async function openShell(t: ExecutionContext): Promise<Shell> {
  const folder = await temporaryFolder(t);
  const start = (command: string): Started => {
    const line = `exec env ${command.replace(/(?<=^| )concord(?= |$)/, PROGRAM)}`;
    const child = spawn("sh", ["-c", line], { cwd: folder, env: { ...plainEnvironment(), no_proxy: "*" } });
    const lines: string[] = [];
    for (const stream of [child.stdout, child.stderr]) keepLines(stream, lines);
    const exitCode = once(child, "close").then(([code]) => code as number | null);
    const kill = (signal: NodeJS.Signals): Promise<unknown> => (child.kill(signal), exitCode);
    // A program may exit without reading its input.
    child.stdin.on("error", () => undefined);
    t.teardown(async () => {
      await kill("SIGKILL");
      if (!t.passed && command.includes("concord")) t.log([command, ...lines].join("\n"));
    });
    const prints = (pattern: RegExp | string): Promise<string> =>
      waitFor(`${command} to print ${pattern}`, () =>
        lines.find((one) => (typeof pattern === "string" ? one.includes(pattern) : pattern.test(one))),
      );
    return { lines, exitCode, prints, kill, type: (text) => void child.stdin.write(text), endInput: () => void child.stdin.end() };
  };
  const run: Shell["run"] = async (command, input = "") => {
    const started = start(command);
    started.type(input);
    started.endInput();
    return { exitCode: await started.exitCode, output: started.lines.join("\n") };
  };
  const curl = async (words: string): Promise<string> =>
    (await run(`curl -s -w '\\n%{http_code}\\n' ${words}`)).output.replace(/^(.*?)\n+(\d+)$/s, "$2 $1");
  return { folder, start, run, curl };
}
