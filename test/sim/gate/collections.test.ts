/** Seeds that play collections, which the lowest seeds do not reach. */
import test from "ava";
import { hasExpiringCollections } from "../../../lib/sim/checks/expiring-collections.ts";
import { hasStreamRecords } from "../../../lib/sim/checks/stream-records.ts";
import { generatePlan } from "../../../lib/sim/generate/generate.ts";
import { simulate } from "../../../lib/sim/simulate.ts";
import { longTest } from "../../support/long.ts";
import { everyOf } from "../../support/explained.ts";

test("a hash with a TTL and a list keep their members through the faults", async (t) => {
  const plans = Array.from({ length: 4 }, (_, at) => generatePlan(1_006 + 20 * at)).filter(hasExpiringCollections);
  for (const plan of plans) t.is((await simulate(plan)).failure, undefined, `seed ${plan.seed}`);
});

test("new seeds play expiring collections both in stars and in full meshes", (t) => {
  const plans = Array.from({ length: 20 }, (_, at) => generatePlan(1_798_000_000_000 + at)).filter(hasExpiringCollections);
  t.deepEqual(
    plans.map(({ hubs }) => (hubs === undefined ? "mesh" : "star")),
    ["star", "mesh"],
  );
});

longTest("a capped stream keeps its records and its last id through the faults, also on a ring", async (t) => {
  const plans = [...[2_013, 2_033, 2_053, 2_073].map((seed) => generatePlan(seed)), generatePlan(2_013, { ring: true })];
  t.true(...everyOf(plans, hasStreamRecords));
  for (const plan of plans) t.is((await simulate(plan)).failure, undefined, `seed ${plan.seed}`);
});

test("a scrub that removes damaged members keeps the count right", async (t) => {
  t.is((await simulate(generatePlan(1_766))).failure, undefined);
});

longTest("collections keep their members while the partitions of a ring move", async (t) => {
  for (const seed of [100, 120, 1_006]) t.is((await simulate(generatePlan(seed, { ring: true }))).failure, undefined, `seed ${seed}`);
});
