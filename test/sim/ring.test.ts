/** A sample of simulated rings. `concord simulate --ring` runs more. */
import test from "ava";
import { runSeeds } from "../../lib/sim/campaign.ts";
import { generatePlan } from "../../lib/sim/generate/generate.ts";
import { simulate } from "../../lib/sim/simulate.ts";
import { longTest } from "../support/long.ts";
import { compared } from "../support/explained.ts";

longTest("a sample of rings passes all checks while copies move", async (t) => {
  const { failed, coverage } = await runSeeds({ from: 4, count: 4, limits: { ring: true } });
  t.deepEqual(failed, []);
  for (const name of ["filled", "closed", "dropped-copy", "split-batch"] as const) t.true(coverage.of(name) > 0, name);
});

longTest("a sample of rings with zones passes all checks while whole zones fail", async (t) => {
  const { failed, coverage } = await runSeeds({ from: 1, count: 4, limits: { ring: "zones", nodes: 4, operations: 20, faults: [] } });
  t.deepEqual(failed, []);
  for (const name of ["zone-outage", "zone-outage-survived", "dropped-copy"] as const) t.true(coverage.of(name) > 0, name);
});

test("the same seed gives the same ring", async (t) => {
  const plan = generatePlan(2, { ring: true, nodes: 3 });
  t.deepEqual((await simulate(plan, { transcript: true })).transcript, (await simulate(plan, { transcript: true })).transcript);
});

test("the seeds plan rings of 3 to 20 nodes", (t) => {
  const sizes = Array.from({ length: 500 }, (_, seed) => generatePlan(seed, { ring: true, operations: 0 }).nodes.length);
  t.is(Math.min(...sizes), 3);
  t.true(...compared(Math.max(...sizes), ">", 16));
  t.true(...compared(Math.max(...sizes), "<=", 20));
});
