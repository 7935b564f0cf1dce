/** Tests the checker on a history recorded from three real nodes during ten faults. */
import { readFileSync } from "node:fs";
import test from "ava";
import { replay } from "./recorded.ts";
import { compared } from "../support/explained.ts";

const recorded = readFileSync("test/torture/recorded-history.br");

test("a recorded history has no violations, and nearly every simulated loss is detected", (t) => {
  const { ledger, contents } = replay(recorded);
  t.deepEqual(ledger.broken, []);
  t.true(...compared(ledger.counts().acknowledged, ">", 500));
  // The one undetected value has a concurrent write that may have replaced it.
  t.deepEqual(ledger.plantLosses(contents), { planted: 33, noticed: 32 });
});
