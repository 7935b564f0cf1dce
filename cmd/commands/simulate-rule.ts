/** `concord simulate --rule`: tests a student's merge rule in the simulator and explains a failure step by step. */
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { judge, type Verdict } from "../../lib/sim/rule/judge.ts";
import { ruleIn, type MergeRule } from "../../lib/sim/rule/rule.ts";
import { formatStory } from "../../lib/sim/rule/story.ts";
import { EXIT, Failure, usageFailure } from "../cli/exit.ts";
import { printable, type Output } from "../cli/terminal.ts";

/** A faulty rule usually fails within a few schedules. A correct rule passes all of them in about a second. */
export const SCHEDULES = 500;

/** Rejects with a Failure if the file is missing, cannot be loaded, or does not export a merge rule. */
export async function loadRule(file: string): Promise<MergeRule> {
  const rule = await importFile(file).then(ruleIn);
  if (typeof rule !== "string") return rule;
  throw usageFailure(`--rule=${file} is not a merge rule: ${rule}; start from examples/11-your-own-merge-rule/rule.ts`);
}

async function importFile(file: string): Promise<Readonly<Record<string, unknown>>> {
  try {
    return (await import(pathToFileURL(resolve(file)).href)) as Readonly<Record<string, unknown>>;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === "ERR_MODULE_NOT_FOUND" && message.includes(resolve(file))) throw usageFailure(`--rule=${file}: there is no such file`);
    if (code === "ERR_UNKNOWN_FILE_EXTENSION")
      throw usageFailure(
        `--rule=${file}: this version of Node.js cannot load TypeScript; use JavaScript, or run the command in a clone of the repository`,
      );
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
