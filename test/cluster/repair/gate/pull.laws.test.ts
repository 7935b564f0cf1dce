/**
 * Property test of repair. Two or three stores go through random writes, lost messages, interruptions and restarts. After each has repaired
 * from all others, their bytes and contexts are equal, no acknowledged write is lost, and no deleted value is back.
 */
import test from "ava";
import * as fc from "fast-check";
import { histories } from "../../../support/histories.ts";
import { holds } from "../../../support/property.ts";
import { World } from "../../../support/world.ts";

for (const { sides, recentDeletionsMax, numRuns } of [
  { sides: 2, recentDeletionsMax: 1000, numRuns: 120 },
  { sides: 2, recentDeletionsMax: 1, numRuns: 120 },
  { sides: 3, recentDeletionsMax: 1000, numRuns: 60 },
  { sides: 3, recentDeletionsMax: 1, numRuns: 60 },
]) {
  test(`${sides} stores that remember ${recentDeletionsMax} deletions converge on the correct state`, async (t) => {
    await holds(
      t,
      fc.asyncProperty(histories({ sides, steps: 40, repairs: true }), async (steps) => {
        const world = await World.create(sides, recentDeletionsMax);
        for (const step of steps) await step(world);
        world.checkStores();
        world.converge();
        world.checkConverged();
      }),
      { numRuns },
    );
  });
}
