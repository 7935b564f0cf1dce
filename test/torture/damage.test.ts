/** The bounded version of `npm run torture -- damage`. */
import test from "ava";
import { run } from "./damage.ts";

const SEEDS = 40;

test("a damaged data file is repaired from the peer, or rejected with recovery advice", async (t) => {
  const lines: string[] = [];
  const figures = await run(1, SEEDS, (line) => lines.push(line));
  t.log(lines.at(-1));
  t.deepEqual(figures.broken, []);
  t.is(figures.unaffected + figures.healed + figures.refused, SEEDS);
  t.true(figures.healed > 0 && figures.refused > 0, lines.at(-1));
});
