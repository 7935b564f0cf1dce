/** The fast path for writes must be indistinguishable from the general path. Two stores get the same writes, one by each path. */
import assert from "node:assert/strict";
import test from "ava";
import fc from "fast-check";
import { Policies } from "../../../lib/core/policy/names.ts";
import type { LocalWrite } from "../../../lib/core/store/change.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { holdsAsync } from "../../support/property.ts";
import { inconsistencies, json, openTestStore } from "../../support/stores.ts";

const KEYS = ["a", "b\xc3\xa4", "max:a", "sum:a"];
const policies = new Policies([
  { prefix: "max:", policy: "max" },
  { prefix: "sum:", policy: "counter" },
]);

const bytes = fc.record({
  contentType: fc.constantFrom("text/plain", "application/vnd.concorde+xml", "ä/ö", "t".repeat(200)),
  value: fc.constantFrom(0, 64, 65, 127, 128, 2_048, 2_049).map((length) => Buffer.alloc(length, "xyz")),
  expiresAtMs: fc.constant(0),
});
const others: Partial<LocalWrite>[] = [{ observed: [] }, { expiresAtMs: 2 ** 45 }, { parts: "fields" }, { writtenMs: 5 }];
const step = fc.record({
  key: fc.constantFrom(...KEYS),
  input: fc.oneof(
    bytes,
    fc.constantFrom("1", '"a"', '{"b":1, "a":2}').map((text) => json(text)),
    fc.constantFrom(...others).map((more) => json('{"c":3}', more)),
  ),
  before: fc.constantFrom("nothing", "nothing", "persist", "remove", "renounce", "touch"),
  nowMs: fc.constantFrom(1_000, 2 ** 41 + 2 ** 31 + 5),
});

/** Records each listener call, with the store's key count at that moment. */
function listenTo(store: Store): unknown[] {
  const calls: unknown[] = [];
  store.listen((...args) => calls.push(args));
  store.listenToSiblings((...args) => calls.push([...args, store.keyCount]));
  return calls;
}

const removalsOf = (store: Store) => KEYS.flatMap((key) => store.recentRemovals.of(key).map(({ dot, by, written }) => [dot, by, written]));

test("both paths produce identical rows, notifications and recent removals", async (t) => {
  let [replaced, declined] = [0, 0];
  await holdsAsync(
    t,
    fc.asyncProperty(fc.constantFrom("n", "nöde", "n".repeat(60)), fc.array(step, { maxLength: 30, size: "max" }), async (name, steps) => {
      const [fast, general] = [await openTestStore(name, { policies }), await openTestStore(name, { policies })];
      const calls = [listenTo(fast.store), listenTo(general.store)];
      for (const { key, input, before, nowMs } of steps) {
        for (const { store, persist } of [fast, general]) {
          const [held] = store.read(key);
          if (before === "persist") await persist();
          if (before === "remove") store.remove(key, undefined, nowMs);
          if (before === "renounce") store.rotateIncarnation();
          if (before === "touch" && held !== undefined)
            store.put(key, { ...held, expiresAtMs: 0, observed: [held.dot], isStored: true, touches: [held] }, nowMs);
        }
        const expected = general.store.put(key, input, nowMs);
        const got = fast.store.putFast(key, input, nowMs);
        if (got === undefined) {
          declined++;
          fast.store.put(key, input, nowMs);
          continue;
        }
        replaced += got.gone.length;
        assert.deepEqual([got.before, got.after, got.dots, got.gone], [expected.before, expected.after, expected.dot, expected.entry.gone]);
      }
      await Promise.all([fast.persist(), general.persist()]);
      assert.deepEqual(fast.storage.range("", "\xff", 1_000), general.storage.range("", "\xff", 1_000));
      assert.deepEqual(calls[0], calls[1]);
      assert.deepEqual(removalsOf(fast.store), removalsOf(general.store));
      assert.deepEqual(inconsistencies(fast.store), []);
    }),
  );
  t.true(replaced > 20 && declined > 20, `${replaced} replaced, ${declined} declined`);
});

test("many writes in one millisecond, with ticks of up to three bytes", async (t) => {
  const { store } = await openTestStore("n");
  for (let i = 0; i <= 2 ** 14 + 1; i++) assert.equal(store.putFast("a", json("1"), 1_000)?.after[0]?.stamp.tick, i);
  t.deepEqual(inconsistencies(store), []);
});
