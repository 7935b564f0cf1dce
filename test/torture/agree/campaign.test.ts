/** The bounded version of `npm run torture -- agree`, on loopback. */
import test from "ava";
import { runCampaign } from "./campaign.ts";
import { PROCESS_FAULTS } from "./faults.ts";

test("agreed keys stay linearizable under kills and pauses, and the checker finds a planted bug", async (t) => {
  const lines: string[] = [];
  const plan = { from: 1, count: 4, faults: PROCESS_FAULTS, plants: ["conditions are not sent"], faultMs: 1_000, thinkMs: 60 } as const;
  const { broken, found, replies } = await runCampaign(plan, (line) => lines.push(line));
  t.log(lines.join("\n"));
  t.deepEqual([broken, found], [[], plan.plants]);
  t.true(replies >= 500);
});
