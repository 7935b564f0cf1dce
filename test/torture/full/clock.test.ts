/** The bounded version of `npm run torture -- clock`. */
import test from "ava";
import { runBounded } from "../bounded.ts";
import { run } from "../clock.ts";

const CASES = 3;

test("nodes keep pinging and converge despite clock skew, clock jumps and daylight saving changes", async (t) => {
  const { figures, report } = await runBounded(t, run, CASES);
  t.is(figures.cases, CASES);
  t.true(figures.acknowledged > 30 && figures.pings > 0, report);
});
