/**
 * Runs a lesson's steps in order and checks each one. Replication is asynchronous, so a read-only block is polled for some seconds until
 * its output matches. A block that writes runs once.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { PATIENCE_MS } from "../support/patience.ts";
import type { Clone, Terminal } from "./clone.ts";
import { Translation } from "./compare.ts";
import type { Step } from "./lesson.ts";

/** An update of the lessons waits this long for each outdated block. */
const READ_AGAIN_MS = process.env.UPDATE_LESSONS === "1" ? 15_000 : PATIENCE_MS;
const POLL_EVERY_MS = 50;
/** Polling backs off, because each command is a process that competes with the nodes for CPU. */
const RUN_AGAIN_EVERY_MS_MAX = 1_000;

export interface Difference {
  readonly step: Step;
  readonly printed: readonly string[];
}

export interface Options {
  readonly clone: Clone;
  /** Returns whether to continue. */
  readonly onDifference: (difference: Difference) => boolean;
}

export async function runSteps(steps: readonly Step[], { clone, onDifference }: Options): Promise<void> {
  const translation = new Translation(clone.firstPort);
  const windows = new Map<string, Window>();
  for (const step of steps) {
    const difference = await runStep(step, clone, translation, windows);
    if (difference !== undefined && !onDifference({ step, printed: difference.map((line) => translation.output(line)) })) return;
  }
}

/** A terminal and the number of its lines that are already matched. */
interface Window {
  readonly terminal: Terminal;
  seen: number;
}

/** Returns the actual output if it differs from the expected output. */
async function runStep(step: Step, clone: Clone, translation: Translation, windows: Map<string, Window>): Promise<string[] | undefined> {
  const { kind, lines, expected } = step;
  const window = windows.get(step.terminal);
  if (kind === "start") {
    windows.set(step.terminal, { terminal: clone.open(translation.command(lines.join("\n"))), seen: 0 });
    return undefined;
  }
  if (kind === "file") return void clone.write(step.terminal, `${lines.join("\n")}\n`);
  if (kind === "commands") return runCommands(lines, expected, clone, translation);
  if (window === undefined) throw new Error(`nothing was started in terminal ${step.terminal}`);
  if (kind === "excerpt") return findLines(expected, window, translation);
  await window.terminal.interrupt();
  return undefined;
}

async function runCommands(
  lines: readonly string[],
  expected: readonly string[],
  clone: Clone,
  translation: Translation,
): Promise<string[] | undefined> {
  const commands = lines.map((line) => translation.command(line));
  const untilMs = commands.every(onlyReads) ? performance.now() + READ_AGAIN_MS : 0;
  for (let pauseMs = POLL_EVERY_MS; ; pauseMs = Math.min(2 * pauseMs, RUN_AGAIN_EVERY_MS_MAX)) {
    const printed: string[] = [];
    for (const command of commands) printed.push(...(await clone.run(command)));
    if (translation.areSame(expected, printed)) return undefined;
    if (performance.now() >= untilMs) return printed;
    await sleep(pauseMs);
  }
}

function onlyReads(command: string): boolean {
  const isRequest = command.startsWith("curl ") && !/ -X (POST|PUT|DELETE)|\/store(\?\S*)? .*-d /.test(command);
  return isRequest || /^node cmd\/concord (get|ls|status|conflicts|lesson) /.test(`${command} `);
}

/** Each expected line must match a different line of the terminal. */
async function findLines(expected: readonly string[], window: Window, translation: Translation): Promise<string[] | undefined> {
  const untilMs = performance.now() + PATIENCE_MS;
  for (;;) {
    const { lines } = window.terminal;
    const matched = new Set<number>();
    const allFound = expected.every((line) => {
      const at = lines.findIndex((printed, i) => i >= window.seen && !matched.has(i) && translation.isSame(line, printed));
      return at >= 0 && matched.add(at);
    });
    if (allFound) {
      window.seen = Math.max(window.seen, ...Array.from(matched, (at) => at + 1));
      return undefined;
    }
    if (performance.now() >= untilMs) return lines.slice(window.seen);
    await sleep(POLL_EVERY_MS);
  }
}
