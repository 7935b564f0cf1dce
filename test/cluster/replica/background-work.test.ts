/** After a start, building the sketch alternates with a running repair. */
import test from "ava";
import { Sketches } from "../../../lib/cluster/repair/sketches.ts";
import { SketchBuilder } from "../../../lib/cluster/replica/background-work.ts";
import { START_MS } from "../../support/deterministic.ts";
import { json, openTestStore } from "../../support/stores.ts";

test("the sketch gets every second slice during a repair, all slices otherwise, and none once built", async (t) => {
  const { store } = await openTestStore("a");
  for (let n = 0; n < 1_000; n++) store.put(`k${n}`, json("1"), START_MS);
  const sketches = new Sketches(store, -1);
  const table = new SketchBuilder(sketches);
  const ran = [true, true, true, false, false].map((isRepairing) => table.step(isRepairing) !== undefined);
  t.deepEqual(ran, [true, false, true, true, true]);
  t.true(sketches.isReady);
  t.true(!table.isWanted);
  t.is(table.step(false), undefined);
});
