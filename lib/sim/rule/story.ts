/** Prints a schedule that breaks a merge rule as a story: the writes, the messages, and the value that was lost or resurrected. */
import type { Flaw } from "./play.ts";
import type { Entry } from "./rule.ts";
import type { Disk, Step } from "./schedule.ts";

export interface Story {
  readonly lines: readonly string[];
  /** Describes the error after the last line. */
  readonly end: readonly string[];
}

const CRASHES: Readonly<Record<Disk, string>> = {
  kept: "crashes, and starts again with what is on its disk",
  empty: "loses its disk, and starts empty",
  old: "starts again with the copy of its disk",
};

export function formatStory(steps: readonly Step[], flaw: Flaw): Story {
  const lines: string[] = [];
  /** Maps a step's index to its line number, starting at 1. */
  const lineOf = new Map<number, number>();
  const sent = new Map<number, { readonly line: number; readonly to: string; arrived: boolean }>();
  for (const [at, step] of steps.slice(0, flaw.step + 1).entries()) {
    if (step.kind === "arrive") {
      const message = sent.get(step.message);
      if (message === undefined) continue;
      const { line, to, arrived } = message;
      message.arrived = true;
      // The message arrives immediately, so merge the two lines.
      if (!arrived && line === lines.length) lines[line - 1] = lines[line - 1]!.replace(", but the message is delayed", "");
      else lines.push(`the message of step ${line} arrives at ${to}${arrived ? " once more" : ""}`);
    } else {
      lines.push(sentenceOf(step));
      if (step.kind === "send") sent.set(step.message, { line: lines.length, to: step.to, arrived: false });
    }
    lineOf.set(at, lines.length);
  }
  return { lines, end: endOf(flaw, (step) => `in step ${lineOf.get(step!)}`) };
}

function sentenceOf(step: Exclude<Step, { readonly kind: "arrive" }>): string {
  switch (step.kind) {
    case "write":
      return `${step.node} writes ${step.key} = ${step.value}`;
    case "delete":
      return `${step.node} deletes ${step.key}`;
    case "send":
      return `${step.node} sends its state to ${step.to}, but the message is delayed`;
    case "copy":
      return `the disk of ${step.node} is copied`;
    case "crash":
      return `${step.node} ${CRASHES[step.disk]}`;
  }
}

function endOf({ kind, node, entry, written, ended, problem }: Flaw, lineOf: (step: number | undefined) => string): string[] {
  const what = entry === undefined ? "" : shown(entry);
  switch (kind) {
    case "lost":
      return [`${node} has lost ${what}.`, `It was written ${lineOf(written)}, and no later write replaced or deleted it.`];
    case "back":
      return [
        `${node} holds ${what} again.`,
        `It was written ${lineOf(written)} and ${ended?.how} ${lineOf(ended?.step)}, and ${node} had seen that.`,
      ];
    case "twice":
      return [`${node} holds ${what} twice.`, `It was written once, ${lineOf(written)}.`];
    case "made up":
      return [`${node} holds ${what}.`, "That value was never written, or never reached this node."];
    case "broken":
      return [`The rule failed at ${node}.`, problem ?? ""];
  }
}

function shown({ key, value }: Entry): string {
  return `${key} = ${value}`;
}
