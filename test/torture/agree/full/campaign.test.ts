/** The bounded version of `npm run torture -- agree`, on loopback. */
import test from "ava";
import { runBounded } from "../../bounded.ts";
import { runCampaign } from "../campaign.ts";
import { PROCESS_FAULTS } from "../faults.ts";
import { compared } from "../../../support/explained.ts";

test("agreed keys stay linearizable under kills and pauses, and the checker finds a planted bug", async (t) => {
  const plan = { faults: PROCESS_FAULTS, plants: ["conditions are not sent"], faultMs: 1_000, thinkMs: 60 } as const;
  const { figures } = await runBounded(t, (seeds) => runCampaign(seeds, plan), 4);
  t.deepEqual(figures.found, plan.plants);
  t.true(...compared(figures.replies, ">=", 500));
});
