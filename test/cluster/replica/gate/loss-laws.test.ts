/** Runs the laws of lost values and of very large conflicts. */
import test from "ava";
import type * as fc from "fast-check";
import { holds } from "../../../support/property.ts";
import { LOSS_LAWS } from "../loss-laws.ts";

for (const { title, property, numRuns } of LOSS_LAWS) test.serial(title, (t) => holds(t, property as fc.Property<unknown>, { numRuns }));
