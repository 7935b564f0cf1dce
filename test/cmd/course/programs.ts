/** The programs of the course as commands, and the checker. */
import assert from "node:assert";
import { readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ExecutionContext } from "ava";
import { transformSync } from "esbuild";
import { lesson } from "../../../cmd/commands/lesson/lesson.ts";
import { ROOT } from "../../support/launch.ts";
import { PATIENCE_MS } from "../../support/patience.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { runWithStreams, type Written } from "../terminal.ts";

export const COURSE = join(ROOT, "examples/build-your-own");
export const PATIENT = `--wait=${PATIENCE_MS / 1_000}`;

/** A mistake that shows as a missing write takes this long to be found. What comes before it must fit in, also on a busy machine. */
export const IMPATIENT = "--wait=9";

export type Edit = readonly [find: string | RegExp, replacement: string];

/** The command of a step's solution, with these parts of its text replaced. */
export async function solution(t: ExecutionContext, step: number, ...edits: Edit[]): Promise<string[]> {
  const name = readdirSync(COURSE).find((one) => one.startsWith(`${step}-`))!;
  let text = readFileSync(join(COURSE, name, "node.ts"), "utf8");
  for (const [find, replacement] of edits) {
    assert.notEqual(text.replace(find, replacement), text, `the solution of step ${step} has no ${String(find)}`);
    text = text.replace(find, replacement);
  }
  const folder = await temporaryFolder(t);
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
  writeFileSync(join(folder, "node.mjs"), transformSync(text, { loader: "ts" }).code);
  return [process.execPath, join(folder, "node.mjs")];
}

/** `logs`: the folder that the checker has named. It is removed after the test. */
export async function check(
  t: ExecutionContext,
  step: number | "all",
  command: readonly string[],
  ...flags: string[]
): Promise<Written & { readonly logs: string }> {
  const run = await runWithStreams(lesson, [`--step=${step}`, ...flags, "--", ...command]);
  const logs = /(?:The whole logs are in |"logs":")([^"\n]+)/.exec(run.stdout)?.[1] ?? "";
  if (logs !== "") t.teardown(() => rmSync(logs, { recursive: true }));
  return { ...run, logs };
}

/** The checker mostly waits, so a few runs can share the machine. */
export async function inParallel<Item>(items: readonly Item[], run: (item: Item) => Promise<void>): Promise<void> {
  const rest = [...items];
  const work = async (): Promise<void> => {
    while (rest.length > 0) await run(rest.shift()!);
  };
  await Promise.all([work(), work(), work(), work()]);
}
