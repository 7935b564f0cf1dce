/** The scrub after a start gives way to a repair. */
import { setImmediate as nextTurn } from "node:timers/promises";
import test from "ava";
import { createScrubPace } from "../../../lib/server/maintenance/scrub-pace.ts";
import { waitFor } from "../../support/wait.ts";

test("the scrub after a start gets no slices while the node repairs, and goes on afterwards", async (t) => {
  const scrubber = { slices: 0, isRunning: true };
  let [asked, isRepairing] = [0, true];
  const replica = {
    scrubber,
    get repairingWith() {
      asked++;
      return isRepairing ? "b" : undefined;
    },
  };
  const pace = createScrubPace({ replica, scrubSlice: async () => scrubber.slices++ }, () => nextTurn());
  t.teardown(() => pace.stop());
  pace.start();
  await waitFor("three turns of the timer", () => asked >= 3);
  t.is(scrubber.slices, 0);
  isRepairing = false;
  await waitFor("the scrub to go on", () => scrubber.slices > 1);
});
