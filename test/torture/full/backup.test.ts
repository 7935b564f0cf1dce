/** The bounded version of `npm run torture -- backup`. */
import test from "ava";
import { runBounded } from "../bounded.ts";
import { run } from "../backup.ts";

const ROUNDS = 4;

test("backups of a busy node restore every write acknowledged before they started", async (t) => {
  const { figures, report } = await runBounded(t, run, ROUNDS);
  t.is(figures.kills, 1);
  t.true(figures.backups >= 3 && figures.checked > 100, report);
});
