/** The bounded version of `npm run torture -- fuzz`. */
import test from "ava";
import { runBounded } from "../bounded.ts";
import { run } from "../fuzz.ts";

const INPUTS = 2_500;

test("bad input never crashes the node, causes a server error, or changes data when it is rejected", async (t) => {
  const { figures, report } = await runBounded(t, run, INPUTS);
  t.is(figures.inputs, INPUTS);
  t.true((figures.responses["2xx"] ?? 0) > 100 && figures.unchanged > 100, report);
});
