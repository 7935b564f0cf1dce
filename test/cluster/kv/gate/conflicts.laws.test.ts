/** Runs conflict-laws.ts. */
import test from "ava";
import { compared } from "../../../support/explained.ts";
import { holds, perRuns } from "../../../support/property.ts";
import { CONFLICT_LAWS } from "../conflict-laws.ts";

for (const { title, property, numRuns, reached } of CONFLICT_LAWS) {
  test(title, async (t) => {
    await holds(t, property, { numRuns });
    t.true(...compared(reached.conflicts, ">", perRuns(30)));
  });
}
