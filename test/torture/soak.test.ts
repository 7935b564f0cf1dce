/** The bounded version of `npm run torture -- soak`: two short rounds. */
import test from "ava";
import { CALM } from "./bounded.ts";
import { runSoak } from "./soak.ts";

test("overwrites, deletes and faults leak no resources", async (t) => {
  const lines: string[] = [];
  const figures = await runSoak({
    from: 1,
    rounds: 2,
    faultsPerRound: 1,
    faultEveryMs: 2_000,
    clients: CALM,
    log: (line) => lines.push(line),
  });
  t.log(lines.at(-1));
  t.deepEqual(figures.broken, [], lines.join("\n"));
  t.is(figures.rounds, 2);
  t.true(figures.acknowledged > 30 && figures.samples.length > 2, lines.at(-1));
});
