/** The bounded version of `npm run torture -- damage`. */
import test from "ava";
import { runBounded } from "../bounded.ts";
import { run } from "../damage.ts";

const SEEDS = 24;

test("a damaged data file is repaired from the peer, or rejected with recovery advice, and can be rescued", async (t) => {
  const { figures, report } = await runBounded(t, run, SEEDS);
  t.is(figures.unaffected + figures.healed + figures.refused, SEEDS);
  t.true(figures.healed > 0 && figures.refused > 0 && figures.rescued > 0, report);
});
