/** A collection keeps its older writers in a row of their own, which changes the cost of a write and nothing else. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { memberKey } from "../../../lib/core/collections/entries.ts";
import { decodeSummary, emptySummary, encodeSummary, OLDER_WRITERS, SUMMARY } from "../../../lib/core/collections/rows.ts";
import { seenDots, seenDotsLater } from "../../../lib/core/collections/seen.ts";
import { LISTED_MAX, type WriterCount } from "../../../lib/core/collections/writers.ts";
import { Scrub } from "../../../lib/core/store/scrub.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { START_MS } from "../../support/deterministic.ts";
import { createDrivenNode, createHeldStorage } from "../../support/driven-nodes.ts";
import { longTestIf } from "../../support/long.ts";
import { holds } from "../../support/property.ts";
import { damage, json, openTestStore, type TestStore } from "../../support/stores.ts";
import { addFieldsOfWriters } from "../../support/used-store.ts";
import { change, jsonAt, remove, rowKeys, set, write } from "./support.ts";

const CROWD = LISTED_MAX + 100;
const OLDER_ROW = `${OLDER_WRITERS}k`;

async function crowded(writers = CROWD, isCurrent = true): Promise<TestStore> {
  const opened = await openTestStore("a");
  opened.store.level = { isCurrent };
  addFieldsOfWriters(opened.store, writers, START_MS);
  await opened.persist();
  return opened;
}

/** Each run gives one change to a range of writers. */
const anyRun = fc.record({ from: fc.nat(700), length: fc.nat(400), counter: fc.integer({ min: 1, max: 4 }), adds: fc.boolean() });

test("writers are counted as in one map, through any changes, repackings and encodings", async (t) => {
  const law = fc.asyncProperty(fc.array(anyRun, { minLength: 4, maxLength: 8 }), async (runs) => {
    const rows = createMemoryStorage();
    const model = new Map<string, WriterCount>();
    let summary = { ...emptySummary(), isClearing: true };
    for (const { from, length, counter, adds } of [{ from: 0, length: CROWD, counter: 2, adds: true }, ...runs]) {
      const [earlier, listedEarlier] = [summary.writers, [...summary.writers]];
      const writers = earlier.clone();
      for (let at = from; at < from + length; at++) {
        const name = String((at * 7_919) % 10_007).padStart(8, "0");
        const { live = 0, highest = 0 } = model.get(name) ?? {};
        const left = live + (adds ? 1 : -1);
        if (left <= 0 || counter > highest) model.delete(name);
        if (left > 0) model.set(name, { live: left, highest: Math.max(highest, counter) });
        writers.count(name, counter, adds ? 1 : -1);
        assert.equal(writers.has(name), left > 0);
      }
      assert.deepEqual([...earlier], listedEarlier);
      const packed = writers.repacked() ?? writers;
      await rows.write([{ key: OLDER_ROW, value: packed.olderRow }]);
      summary = decodeSummary(encodeSummary({ ...summary, writers: packed })!, "k", rows);
      const { size, values, latest } = summary.writers;
      assert.equal([...summary.writers].length, model.size);
      assert.deepEqual(new Map(summary.writers), model);
      assert.deepEqual([size, values], [model.size, model.values().reduce((sum, { live }) => sum + live, 0)]);
      assert.deepEqual([...latest], [...model].slice(model.size - latest.size));
    }
  });
  await holds(t, law, { numRuns: 24 });
});

for (const writers of [2_000, 60_000]) {
  longTestIf(writers > 2_000)(`with ${writers} writers, an HSET writes under 20 kB, also with a TTL`, async (t) => {
    const storage = createHeldStorage((await crowded(writers)).storage);
    await storage.stopHolding();
    const node = await createDrivenNode("b", { storage });
    await write(node, { touch: true, ttlMs: 60_000 });
    await change(node, "hash", set("new", "1"), set("f7", "2"));
    const sizes = storage.batches.map((batch) => batch.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0));
    t.deepEqual(
      sizes.map((bytes) => bytes < 20_000),
      [true, true],
    );
  });
}

test("the row appears with the first change at the new cluster level, and goes with its collection", async (t) => {
  const { store, storage, persist } = await crowded(CROWD, false);
  t.is(storage.get(OLDER_ROW), undefined);
  store.level = { isCurrent: true };
  store.put(memberKey("k", "hash", "new"), json("1"), START_MS);
  await persist();
  t.not(storage.get(OLDER_ROW), undefined);
  t.is(new Scrub(store).runToEnd().kind, "sound");
  const node = await createDrivenNode("b", { storage });
  await write(node);
  t.deepEqual(rowKeys(node, OLDER_WRITERS), []);
});

test("a deletion with a token spares what was added since, also after old members were removed", async (t) => {
  const node = await createDrivenNode("b", { storage: (await crowded()).storage });
  await change(node, "hash", set("own", "1"));
  await change(node, "hash", ...Array.from({ length: 100 }, (_, at) => remove(`f${at}`)));
  const { token } = node.kv.get("k")!;
  await change(node, "hash", set("unseen", "1"));
  await write(node, { token });
  t.deepEqual(Object.keys(jsonAt(node) as object), ["unseen"]);
});

test("the token of a write stops at the gaps that the context had at that write", async (t) => {
  const { store, persist } = await crowded();
  const [first] = store.read(memberKey("k", "hash", "f0"));
  const { incarnation } = first!.dot;
  const tokensNow = () => {
    const state = store.stateOf("k", START_MS);
    return [seenDots(state, store.context), seenDotsLater(state, store, undefined)] as const;
  };
  const whole = tokensNow();
  // As a rebuild or damage leaves it.
  store.context.addRange(incarnation, 3, 3);
  store.context.remove(first!.dot);
  const cut = tokensNow();
  store.context.addRange(incarnation, 1, 2);
  await persist();
  t.notDeepEqual(cut[0], whole[0]);
  for (const [atOnce, later] of [whole, cut, tokensNow()]) t.deepEqual(later(), atOnce);
});

test("a summary that is written in the middle of its batch still names the stored row", async (t) => {
  const { store, storage, persist } = await crowded(LISTED_MAX);
  const field = (key: string) => memberKey(key, "hash", "new");
  // The summaries are written when 256 wait.
  store.put(field("k"), json("1"), START_MS);
  for (let at = 0; at < 255; at++) store.put(field(`other${at}`), json("1"), START_MS);
  store.remove(field("k"), undefined, START_MS);
  await persist();
  const { writers } = decodeSummary(storage.get(`${SUMMARY}k`)!, "k", storage);
  t.deepEqual([writers.size, writers.olderRow?.length], [LISTED_MAX, storage.get(OLDER_ROW)?.length]);
});

test("a damaged row is rebuilt, and a wrong one is never used", async (t) => {
  const { storage, reopen } = await crowded();
  const summary = Buffer.from(storage.get(`${SUMMARY}k`)!);
  damage(storage, OLDER_ROW);
  const { store } = await reopen();
  t.deepEqual([store.collections.summaryOf("k")!.writers.size, storage.get(OLDER_ROW)], [CROWD, undefined]);

  // The row's hash follows the flags, and three numbers end the summary.
  summary[summary.length - 6]! ^= 1;
  await storage.write([{ key: `${SUMMARY}k`, value: summary }]);
  const wrong = (await reopen()).store;
  t.throws(() => wrong.collections.summaryOf("k"), { code: "damaged" });
  wrong.put(memberKey("k", "hash", "new"), json("1"), START_MS);
  t.is(wrong.collections.summaryOf("k")!.writers.size, CROWD + 1);
});
