/** `concord simulate --rule`: has the simulator judge a merge rule that somebody has written to learn, and tells what breaks it as a story. */
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { judge, type Verdict } from "../../lib/sim/rule/judge.ts";
import { ruleIn, type MergeRule } from "../../lib/sim/rule/rule.ts";
import { tellStory } from "../../lib/sim/rule/story.ts";
import { EXIT, Failure, usageFailure } from "../cli/exit.ts";
import { printable, type Output } from "../cli/terminal.ts";

/** Those who have made a mistake meet it within a few; a second for those who have made none. */
export const SCHEDULES = 500;

/** Rejects with Failure: it is not there, is no program, or exports something else. */
export async function loadRule(file: string): Promise<MergeRule> {
  const rule = await importFile(file).then(ruleIn);
  if (typeof rule !== "string") return rule;
  throw usageFailure(`--rule=${file} is no merge rule: ${rule}; examples/11-your-own-merge-rule/rule.ts is one to begin with`);
}

async function importFile(file: string): Promise<Readonly<Record<string, unknown>>> {
  try {
    return (await import(pathToFileURL(resolve(file)).href)) as Readonly<Record<string, unknown>>;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === "ERR_MODULE_NOT_FOUND" && message.includes(resolve(file))) throw usageFailure(`--rule=${file}: there is no such file`);
    if (code === "ERR_UNKNOWN_FILE_EXTENSION")
      throw usageFailure(`--rule=${file}: this Node.js reads no TypeScript by itself; write it as JavaScript, or call this in a clone`);
    throw new Failure(
      EXIT.usage,
      `--rule=${file} cannot be loaded: ${error instanceof Error ? `${error.name}: ${message}` : String(error)}`,
    );
  }
}

/** Resolves with the exit code: 1 when the rule is broken. */
export async function judgeRule(file: string, from: number, count: number, stdout: Output): Promise<number> {
  const verdict = await judge(await loadRule(file), from, count);
  stdout.write(
    `${linesOf(verdict)
      .map((line) => printable(line))
      .join("\n")}\n`,
  );
  return verdict.failed === undefined ? EXIT.done : EXIT.notYet;
}

function linesOf({ seeds, failed }: Verdict): string[] {
  if (failed === undefined) return [`${seeds} schedules with cuts, crashes and late messages: the rule holds`];
  const { seed, steps, stepsBefore, flaw } = failed;
  const { lines, end } = tellStory(steps, flaw);
  return [
    `schedule ${seed} breaks the rule; of its ${stepsBefore} steps these are enough:`,
    "",
    ...lines.map((line, i) => `${String(i + 1).padStart(3)}. ${line}`),
    "",
    ...end,
  ];
}
