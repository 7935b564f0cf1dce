/** The record of values that clients ended before their expiry: it is bounded and survives a restart. */
import test from "ava";
import { DELETED } from "../../../lib/core/data/layout.ts";
import { StoreBudget } from "../../../lib/core/store/budget.ts";
import { EndedValues, TouchState } from "../../../lib/core/store/touches.ts";
import { Overlay } from "../../../lib/core/rows/overlay.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { createSibling } from "../../support/states.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { Quarantine } from "../../../lib/core/store/quarantine.ts";

const at = (ms: number) => ({ stamp: { ms, tick: 0 }, expiresAtMs: 1_000 });
const dot = { incarnation: "aaaaaaaa", counter: 1 };

function createState(budget?: StoreBudget): TouchState {
  const overlay = new Overlay(createMemoryStorage());
  return new TouchState(overlay, new Quarantine(overlay, new Context(), () => undefined), budget);
}

test("a value deleted before its expiry is recorded by timestamp, and an expired one is not", (t) => {
  const deletions = createState();
  deletions.onDeleted("k", [createSibling(dot, at(5)), createSibling(dot, at(7)), createSibling(dot, { stamp: { ms: 9, tick: 0 } })], 999);
  t.deepEqual(
    [5, 7, 8].map((ms) => deletions.hasEnded("k", createSibling(dot, at(ms)))),
    [true, true, false],
  );
  deletions.onDeleted("k", [createSibling(dot, at(6))], 999);
  t.true(deletions.hasEnded("k", createSibling(dot, at(7))), "a late copy of an older value was deleted after it");
  deletions.onDeleted("l", [createSibling(dot, at(5))], 1_000);
  t.false(deletions.hasEnded("l", createSibling(dot, at(5))));
});

test("a store and a partition remember as many deletions as the guarantees state", (t) => {
  const remembered = [undefined, 64, 256].map((partitions) => {
    const budget = partitions === undefined ? undefined : new StoreBudget(partitions, 1);
    const touches = createState(budget);
    const keys = Array.from({ length: 17_000 }, (_, i) => `k${i}`);
    for (const key of keys) touches.onDeleted(key, [createSibling(dot, at(1))], 0);
    return keys.filter((key) => touches.hasEnded(key, createSibling(dot, at(1)))).length;
  });
  t.deepEqual(remembered, [16_384, 1_024, 256]);
});

test("only the most recent deletions are kept, also across a restart", async (t) => {
  const storage = createMemoryStorage();
  let overlay = new Overlay(storage);
  let deletions = new EndedValues(overlay, DELETED, 3);
  const restart = async (): Promise<void> => {
    await storage.write(overlay.take());
    overlay = new Overlay(storage);
    deletions = new EndedValues(overlay, DELETED, 3);
  };
  const known = (): string => ["a", "b", "c", "d", "e"].filter((key) => deletions.has(key, { ms: 1, tick: 0 })).join("");
  for (const [i, key] of ["a", "b", "a", "c"].entries()) deletions.add(key, at(i + 1).stamp);
  t.is(known(), "abc", "a was deleted again later");
  await restart();
  t.is(known(), "abc");
  deletions.add("d", at(8).stamp);
  t.is(known(), "acd");
  deletions.add("e", at(9).stamp);
  t.is(known(), "cde");
});

test("overwrites evict no deletion, and those of one key evict no other", (t) => {
  const touches = createState(new StoreBudget(256, 1));
  const overwrite = (key: string, ms: number) =>
    touches.onOverwritten(key, [createSibling(dot, at(ms))], [dot], createSibling(dot, at(ms + 1)));
  const known = () => ["deleted", "overwritten"].filter((key) => touches.hasEnded(key, createSibling(dot, at(1))));
  touches.onDeleted("deleted", [createSibling(dot, at(1))], 0);
  overwrite("overwritten", 1);
  for (let ms = 1; ms < 1_000; ms++) overwrite("hot", ms);
  t.deepEqual(known(), ["deleted", "overwritten"]);
  for (let n = 0; n < 1_000; n++) overwrite(`k${n}`, 1);
  t.deepEqual(known(), ["deleted"]);
});

test("overwrites with tokens from other nodes evict no deletion", (t) => {
  const touches = createState(new StoreBudget(256, 1));
  touches.onEndedDots([dot], "deleted", 1);
  for (let counter = 2; counter < 1_000; counter++) touches.onEndedDots([{ ...dot, counter }], "overwritten", counter);
  t.deepEqual(
    [1, 2, 999].map((counter) => touches.hasNamed("k", createSibling({ ...dot, counter }))),
    [true, false, true],
  );
});
