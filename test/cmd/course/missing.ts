/** Runs `concord lesson --check`, and expects these texts in what it reports as missing. */
import type { ExecutionContext } from "ava";
import { lesson } from "../../../cmd/commands/lesson/lesson.ts";
import { runCommand } from "../terminal.ts";

export async function assertMissing(t: ExecutionContext, argv: readonly string[], expected: readonly string[]): Promise<void> {
  const { exitCode, stdout } = await runCommand(lesson, [...argv, "--check"]);
  const missing = stdout.split("\n").filter((line) => line.startsWith("  Missing: "));
  t.is(exitCode, 1, stdout);
  t.is(missing.length, expected.length, stdout);
  for (const [at, text] of expected.entries()) t.true(missing[at]!.includes(text), stdout);
}
