/** The rules of the cluster time, on random stories of reboots and wrong clocks (model.ts). */
import test from "ava";
import * as fc from "fast-check";
import { holds } from "../../../support/property.ts";
import { ModelCluster, SHAPES } from "../model.ts";

for (const shape of SHAPES)
  test(`${shape}: nodes share one time, keep a right one, and neither remove values nor end locks early`, async (t) => {
    await holds(
      t,
      fc.property(fc.noShrink(fc.noBias(fc.nat())), (seed) => new ModelCluster(shape, seed).play()),
      { numRuns: 24 },
    );
  });
