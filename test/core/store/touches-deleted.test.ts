/** The record of values deleted before their expiry: it is bounded and survives a restart. */
import test from "ava";
import { StoreBudget } from "../../../lib/core/store/budget.ts";
import { EarlyDeletions, TouchState } from "../../../lib/core/store/touches.ts";
import { Overlay } from "../../../lib/core/rows/overlay.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { createSibling } from "../../support/states.ts";

const at = (ms: number) => ({ stamp: { ms, tick: 0 }, expiresAtMs: 1_000 });
const dot = { incarnation: "aaaaaaaa", counter: 1 };

test("a value deleted before its expiry is recorded by timestamp, and an expired one is not", (t) => {
  const deletions = new EarlyDeletions(new Overlay(createMemoryStorage()));
  deletions.onDeleted("k", [createSibling(dot, at(5)), createSibling(dot, at(7)), createSibling(dot, { stamp: { ms: 9, tick: 0 } })], 999);
  t.deepEqual(
    [5, 7, 8].map((ms) => deletions.has("k", { ms, tick: 0 })),
    [true, true, false],
  );
  deletions.onDeleted("k", [createSibling(dot, at(6))], 999);
  t.true(deletions.has("k", { ms: 7, tick: 0 }), "a late copy of an older value was deleted after it");
  deletions.onDeleted("l", [createSibling(dot, at(5))], 1_000);
  t.false(deletions.has("l", { ms: 5, tick: 0 }));
});

test("a store and a partition remember as many deletions as the guarantees state", (t) => {
  const remembered = [undefined, 64, 256].map((partitions) => {
    const budget = partitions === undefined ? undefined : new StoreBudget(partitions, 1);
    const { earlyDeletions } = new TouchState(new Overlay(createMemoryStorage()), budget);
    const keys = Array.from({ length: 17_000 }, (_, i) => `k${i}`);
    for (const key of keys) earlyDeletions.onDeleted(key, [createSibling(dot, at(1))], 0);
    return keys.filter((key) => earlyDeletions.has(key, { ms: 1, tick: 0 })).length;
  });
  t.deepEqual(remembered, [16_384, 1_024, 256]);
});

test("only the most recent deletions are kept, also across a restart", async (t) => {
  const storage = createMemoryStorage();
  let overlay = new Overlay(storage);
  let deletions = new EarlyDeletions(overlay, 3);
  const restart = async (): Promise<void> => {
    await storage.write(overlay.take());
    overlay = new Overlay(storage);
    deletions = new EarlyDeletions(overlay, 3);
  };
  const known = (): string => ["a", "b", "c", "d", "e"].filter((key) => deletions.has(key, { ms: 1, tick: 0 })).join("");
  for (const [i, key] of ["a", "b", "a", "c"].entries()) deletions.onDeleted(key, [createSibling(dot, at(i + 1))], 0);
  t.is(known(), "abc", "a was deleted again later");
  await restart();
  t.is(known(), "abc");
  deletions.onDeleted("d", [createSibling(dot, at(8))], 0);
  t.is(known(), "acd");
  deletions.onDeleted("e", [createSibling(dot, at(9))], 0);
  t.is(known(), "cde");
});
