/** The checker, held against what clients of three real nodes told it through ten kills, halts and cuts. */
import { readFileSync } from "node:fs";
import test from "ava";
import { replay } from "./recorded.ts";

const recorded = readFileSync("test/torture/recorded-history.br");

test("a recorded history raises no alarm, and nearly every value that is taken out of it does", (t) => {
  const { ledger, contents } = replay(recorded);
  t.deepEqual(ledger.broken, []);
  t.true(ledger.counts().acknowledged > 500);
  // The one that is left lies beside a value that was written at the same time, and may have replaced it.
  t.deepEqual(ledger.plantLosses(contents), { planted: 33, noticed: 32 });
});
