/** Choosing a repair strategy from prior knowledge and cost. An ordinary outage never needs a sketch. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { Context } from "../../../lib/core/data/context.ts";
import { differencesAtMost, dotsShownBy, initialStrategy, nextCells, type StoreState } from "../../../lib/cluster/repair/strategy.ts";
import { cellsFor, SKETCH_CELLS_MAX } from "../../../lib/cluster/repair/sketch.ts";
import { holds } from "../../support/property.ts";

const OPTIONS = { entryBytes: 64, firstCells: 96 };

/** A store with a run of consecutive dots, of which each `every`th is unseen. */
function holding(count: number, every = Infinity): StoreState {
  const context = new Context();
  if (every === Infinity) context.addRange("aaaaaaaa", 1, count);
  else for (let n = 1; n <= count; n += every) context.addRange("aaaaaaaa", n, n + every - 2);
  return { context, count };
}

test("an ordinary outage uses a delta repair without a sketch, whatever the counts", (t) => {
  const mine = holding(1_000_000);
  for (const count of [undefined, 0, 999_000, 1_000_000, 5_000_000]) {
    const { kind, theirCells } = initialStrategy(mine, { count }, OPTIONS);
    t.deepEqual([kind, theirCells], ["delta", 0]);
  }
});

test("if the contexts explain nothing, the first request asks for a sketch sized by the counts", (t) => {
  const mine = holding(100_000);
  for (const hint of [{ sameContext: true }, { doubted: true }]) {
    t.like(initialStrategy(mine, { ...hint, count: 100_010 }, OPTIONS), { kind: "delta", theirCells: 96 });
    t.is(initialStrategy(mine, { ...hint, count: 101_000 }, OPTIONS).theirCells, cellsFor(1000));
    t.is(initialStrategy(mine, { ...hint, count: 100_010 }, undefined).theirCells, 0, "not without a local sketch");
  }
  t.is(
    initialStrategy(holding(17), { sameContext: true, count: 17 }, OPTIONS).theirCells,
    0,
    "not if the whole store is smaller than the sketch",
  );
});

test("a delta comes first, whatever the number of gaps", (t) => {
  for (const count of [300, 3000, 30_000]) t.like(initialStrategy(holding(count, 3), { count }, OPTIONS), { kind: "delta", theirCells: 0 });
});

test("an empty node requests everything", (t) => {
  t.is(initialStrategy({ context: new Context(), count: 0 }, { count: 1_000_000 }, OPTIONS).kind, "full");
});

test("contexts and counts bound the difference: new keys count once, rewritten ones twice, deleted ones once", async (t) => {
  const size = { max: 200 };
  await holds(
    t,
    fc.property(fc.nat(size), fc.nat(size), fc.nat(size), fc.nat(size), (inserted, rewritten, deleted, mine) => {
      const [a, b] = [new Context(), new Context()];
      for (const context of [a, b]) context.addRange("aaaaaaaa", 1, 1000);
      const theirs = inserted + rewritten + deleted;
      if (theirs > 0) b.addRange("bbbbbbbb", 1, theirs);
      if (mine > 0) a.addRange("cccccccc", 1, mine);
      const bound = differencesAtMost({ context: a, count: 1000 + mine }, { context: b, count: 1000 + inserted - deleted });
      const differences = inserted + 2 * rewritten + deleted + mine;
      assert.ok(bound >= differences, `${bound} for ${differences}`);
      if (mine === 0 && [inserted, rewritten, deleted].filter((some) => some > 0).length === 1) assert.equal(bound, differences);
    }),
  );
});

test("the next sketch fits the estimate, or grows 14 or 4 times, while it is worth its cost", (t) => {
  t.is(nextCells(1000, 0, 1e6, OPTIONS), cellsFor(1000));
  t.is(nextCells(3, 0, 1e6, OPTIONS), 96);
  t.is(nextCells(1000, 96, 1e6, OPTIONS), cellsFor(1000));
  t.is(nextCells(10, 96, 1e6, OPTIONS), 14 * 96);
  t.is(nextCells(10, 96, 100 * 64, OPTIONS), 14 * 96);
  t.is(nextCells(10, 96, 80, OPTIONS), 4 * 96);
  t.is(nextCells(10, 96, 10, OPTIONS), 0);
  t.is(nextCells(1_000_000, 0, 1e9, OPTIONS), 0);
  t.is(nextCells(1, SKETCH_CELLS_MAX, 1e9, OPTIONS), 0);
});

test("dotsShownBy is the inverse of cellsFor", (t) => {
  for (const dots of [1, 2, 10, 50, 100, 1000, 50_000]) {
    const shown = dotsShownBy(cellsFor(dots));
    t.true(shown >= dots - 1 && shown <= dots + 1, `${dots}: ${shown}`);
  }
  t.is(dotsShownBy(1), 1);
});
