/** A child process of `concord simulate`. It plays one seed for each message, and ends with its parent. */
import { playSeed } from "../../../lib/sim/campaign.ts";
import type { PlanLimits } from "../../../lib/sim/generate/generate.ts";

process.on("message", ({ seed, limits }: { seed: number; limits: PlanLimits }) => {
  // Deferred, so that an unhandled rejection ends the process during the seed that caused it.
  void playSeed(seed, limits).then((result) => setImmediate(() => process.send!(result, () => undefined)));
});

// On Ctrl-C the parent waits for this seed, and then reports.
process.on("SIGINT", () => undefined);
