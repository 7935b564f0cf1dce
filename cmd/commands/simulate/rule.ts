/** `concord simulate --rule`: tests a student's merge rule in the simulator and explains a failure step by step. */
import { existsSync, realpathSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { judge, type Verdict } from "../../../lib/sim/rule/judge.ts";
import { ruleIn, type Held, type MergeRule } from "../../../lib/sim/rule/rule.ts";
import { formatStory } from "../../../lib/sim/rule/story.ts";
import { EXIT, Failure, usageFailure } from "../../cli/exit.ts";
import { printable, type Output } from "../../cli/terminal.ts";

/** A faulty rule usually fails within a few schedules. A correct rule passes all of them in about a second. */
export const SCHEDULES = 500;

/** Rejects with a Failure if the file is missing, cannot be loaded, or does not export a merge rule. */
export async function loadRule(file: string): Promise<MergeRule> {
  const rule = await importFile(file).then(ruleIn);
  if (typeof rule !== "string") return withLocations(rule, file);
  throw usageFailure(`--rule=${file} is not a merge rule: ${rule}; start from examples/11-your-own-merge-rule/rule.ts`);
}

/** Adds the place in the student's file to each error that the rule throws. */
function withLocations(rule: MergeRule, file: string): MergeRule {
  const run = (call: () => Held): Held => {
    try {
      return call();
    } catch (error) {
      if (error instanceof Error) error.message += locationIn(error, file);
      throw error;
    }
  };
  return {
    NOTHING: rule.NOTHING,
    write: (held, entry) => run(() => rule.write(held, entry)),
    remove: (held, key, dot) => run(() => rule.remove(held, key, dot)),
    merge: (mine, theirs) => run(() => rule.merge(mine, theirs)),
  };
}

/** The innermost stack frame in the file, such as " (data/rule.ts, line 38)". A frame names a file by its path or its URL. */
function locationIn({ stack = "" }: Error, file: string): string {
  const path = existsSync(file) ? realpathSync(file) : resolve(file);
  const frames = stack
    .split("\n")
    .filter((line) => /^\s+at /.test(line) && (line.includes(path) || line.includes(pathToFileURL(path).href)));
  const line = /:(\d+):\d+\)?$/.exec(frames[0] ?? "")?.[1];
  return line === undefined ? "" : ` (${file}, line ${line})`;
}

async function importFile(file: string): Promise<Readonly<Record<string, unknown>>> {
  try {
    return (await import(pathToFileURL(resolve(file)).href)) as Readonly<Record<string, unknown>>;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === "ERR_MODULE_NOT_FOUND" && message.includes(resolve(file))) throw usageFailure(`--rule=${file}: there is no such file`);
    throw new Failure(
      EXIT.usage,
      `--rule=${file} cannot be loaded: ${error instanceof Error ? `${error.name}: ${message}${locationIn(error, file)}` : String(error)}`,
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
  return verdict.failed === undefined ? EXIT.done : EXIT.checkFailed;
}

function linesOf({ seeds, failed }: Verdict): string[] {
  if (failed === undefined) return [`${seeds} schedules with partitions, crashes and late messages: the rule holds`];
  const { seed, steps, stepsBefore, flaw } = failed;
  const { lines, end } = formatStory(steps, flaw);
  return [
    `schedule ${seed} breaks the rule; shrunk from ${stepsBefore} steps to these:`,
    "",
    ...lines.map((line, i) => `${String(i + 1).padStart(3)}. ${line}`),
    "",
    ...end,
  ];
}
