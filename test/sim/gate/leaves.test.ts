/** Simulated schedules in which nodes leave the cluster. */
import test from "ava";
import { runSeeds } from "../../../lib/sim/campaign.ts";
import { generatePlan } from "../../../lib/sim/generate/generate.ts";
import { simulate } from "../../../lib/sim/simulate.ts";
import { longTest } from "../../support/long.ts";

longTest("nodes leave for good, return, leave together and give up, and nothing is lost or revived", async (t) => {
  const { failed, coverage } = await runSeeds({ from: 1, count: 12, limits: { faults: ["leave"] } });
  t.deepEqual(failed, []);
  for (const name of ["leave-for-good", "leave-and-return", "leave-simultaneous", "leave-given-up"] as const)
    t.true(coverage.of(name) > 0, name);
});

test("nodes leave in one plan of twenty, also in a campaign of new seeds", (t) => {
  for (const from of [100, 1_798_000_000_000]) {
    const plans = Array.from({ length: 60 }, (_, at) => generatePlan(from + at));
    t.is(plans.filter(({ faults }) => faults.some(({ kind }) => kind === "leave")).length, 3, `from ${from}`);
  }
});

test.serial("a node that leaves before the cluster has an id does not generate one, and is accepted when it returns", async (t) => {
  t.is((await simulate(generatePlan(79, { faults: ["leave", "reorder"] }))).failure, undefined);
});
