/** Damage that is aimed at touched values deletes none, and brings none back. */
import { simulate } from "../../lib/sim/simulate.ts";
import { compared } from "../support/explained.ts";
import { longTest } from "../support/long.ts";
import { damagedTouches } from "./damaged-touches.ts";

for (const [seeds, limits] of [
  [160, {}],
  [40, { ring: true }],
  [10, { primary: true }],
] as const)
  longTest(`${seeds} seeds with damaged touches pass: ${JSON.stringify(limits)}`, async (t) => {
    let lost = 0;
    for (let seed = 1; seed <= seeds; seed++) {
      const { failure, coverage } = await simulate(damagedTouches(seed, limits));
      t.is(failure, undefined, `seed ${seed}`);
      lost += coverage.of("set-apart");
    }
    t.true(...compared(lost, ">=", seeds));
  });
