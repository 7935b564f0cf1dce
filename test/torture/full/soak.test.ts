/** The bounded version of `npm run torture -- soak`: two short rounds. */
import { testOnLinux } from "../../support/linux.ts";
import { CALM, runBounded } from "../bounded.ts";
import { run } from "../soak.ts";

testOnLinux("overwrites, deletes and faults leak no resources", async (t) => {
  const { figures, report } = await runBounded(t, (seeds) => run(seeds, { faultsPerRound: 1, faultEveryMs: 2_000, clients: CALM }), 2);
  t.is(figures.rounds, 2);
  t.true(figures.acknowledged > 30 && figures.samples.length === 2, report);
});

testOnLinux("applications and faults leak no resources with voters", async (t) => {
  const { figures, report } = await runBounded(t, (seeds) => run(seeds, { faultsPerRound: 1, faultEveryMs: 2_000, hasVoters: true }), 2);
  t.is(figures.samples.length, 2, report);
});
