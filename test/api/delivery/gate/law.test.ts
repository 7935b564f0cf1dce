/** The law changes limits of the whole process, so it needs its own process. */
import test from "ava";
import { holds } from "../../../support/property.ts";
import { DELIVERY_LAW } from "../law.ts";

test(DELIVERY_LAW.title, (t) => holds(t, DELIVERY_LAW.property, { numRuns: DELIVERY_LAW.numRuns, endOnFailure: true }));
