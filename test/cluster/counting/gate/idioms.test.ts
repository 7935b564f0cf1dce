/** Each increment counts once, whether it is sent alone, in a transaction or in a script. The oracle knows only the commands. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { holds } from "../../../support/property.ts";
import { filledIn, IDIOMS, sumOf } from "../idioms.ts";
import { FORMS, Sites } from "../sites.ts";

/** Without meetings of pairs, the nodes are split throughout. `rest` gives the sweep time to remove zeros. */
const KINDS = ["count", "count", "count", "count", "collect", "collect", "meet", "meet", "meet all", "rest"] as const;

const step = fc.record({ kind: fc.constantFrom(...KINDS), node: fc.nat(2), amount: fc.integer({ min: 1, max: 99 }) });

for (const [name, { count, read, collects, total = sumOf }] of Object.entries(IDIOMS))
  test.serial(name, async (t) => {
    const sites = await Sites.create(3);
    let keys = 0;
    const property = fc.asyncProperty(fc.array(step, { minLength: 8, maxLength: 20, size: "max" }), async (steps) => {
      // The forms use keys of their own, and so share one schedule.
      const runs = FORMS.map((form) => ({ form, key: `k${keys++}`, collected: 0 }));
      const amounts: number[] = [];
      for (const [at, { kind, node, amount }] of steps.entries()) {
        if (kind === "meet") await sites.meet(node, (node + 1) % 3);
        else if (kind === "meet all") await sites.meet();
        else if (kind === "rest") await sites.together(12_000, node, (node + 1) % 3);
        else if (kind === "count") {
          amounts.push(amount);
          for (const { form, key } of runs) await sites.run(node, filledIn(count, key, amount, `id${at}`), form);
        } else if (collects !== undefined)
          for (const run of runs)
            run.collected += Number((await sites.run(0, filledIn(collects[amount % collects.length]!, run.key), run.form))[0]);
      }
      await sites.together(12_000);
      await sites.meet();
      for (const { form, key, collected } of runs)
        assert.equal(collected + Number(await sites.agreed(filledIn(read, key))), total(amounts), form);
    });
    await holds(t, property, { numRuns: 12 });
  });
