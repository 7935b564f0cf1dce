/** The bounded versions of `npm run torture -- kill`, `partition` and `history`. */
import test from "ava";
import { runBounded } from "../bounded.ts";
import { runCampaign } from "../campaign.ts";

const RUNS = [
  ["kill", 3, "nodes killed under load lose no acknowledged write"],
  ["partition", 3, "nodes converge after partitions, delays and pauses, without losing or resurrecting values"],
  ["history", 4, "no acknowledged write is lost under a mix of all faults"],
] as const;

for (const [name, faults, title] of RUNS)
  test(title, async (t) => {
    const { figures, report } = await runBounded(t, (seeds, calm) => runCampaign(name, seeds, calm), faults);
    t.is(figures.faults, faults);
    t.true(figures.acknowledged > 30 && figures.reads > 30, report);
  });
