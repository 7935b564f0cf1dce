/** Each wrong node runs the one check that must catch it, and gets the hint that names its rule. */
import test from "ava";
import { STEPS } from "../../../../cmd/commands/lesson/build/steps.ts";
import { check, IMPATIENT, inParallel, solution } from "../programs.ts";
import { WRONG_NODES } from "../wrong-nodes.ts";

test("every check has a wrong node", (t) => {
  const names = STEPS.flatMap(({ checks }) => checks.map(({ name }) => name));
  t.deepEqual([...new Set(WRONG_NODES.flat().map(([, name]) => name))].sort(), names.sort());
});

for (const [at, nodes] of WRONG_NODES.entries())
  test.serial(`the wrong nodes of step ${at + 1} fail with their hints`, async (t) => {
    const missed: string[] = [];
    // Only Linux shows on which addresses a node listens.
    const possible = nodes.filter(([what]) => process.platform === "linux" || what !== "it listens on every address");
    // The last ones take longest.
    await inParallel(possible.toReversed(), async ([what, name, shown, ...edits]) => {
      const { stdout, exitCode } = await check(t, at + 1, await solution(t, at + 1, ...edits), `--only=${name}`, IMPATIENT, "--seed=1");
      // The goal is left out, because it may have the words of a hint.
      const failure = stdout.replace(/^[^]*?\(--only=.*/, "");
      if (exitCode !== 1 || !shown.test(failure)) missed.push(`${what}: ${stdout}`);
    });
    t.is(missed.join("\n"), "");
  });

test.serial("a node that keeps its name gets that hint from the first check that fails for it", async (t) => {
  const program = await solution(t, 5, ["randomUUID();", "String(flags.port);"]);
  const { stdout } = await check(t, 5, program, IMPATIENT, "--seed=2395");
  t.regex(/Hint: .*/.exec(stdout)?.[0] ?? stdout, /Draw a new name/);
});
