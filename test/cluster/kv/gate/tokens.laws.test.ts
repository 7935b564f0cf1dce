/** Runs token-laws.ts. */
import test from "ava";
import { compared } from "../../../support/explained.ts";
import { holds, perRuns } from "../../../support/property.ts";
import { TOKEN_LAWS } from "../token-laws.ts";

for (const { title, property, numRuns, reached } of TOKEN_LAWS) {
  test(title, async (t) => {
    await holds(t, property, { numRuns });
    t.true(...compared(reached.cases, ">", perRuns(numRuns / 8)));
  });
}
