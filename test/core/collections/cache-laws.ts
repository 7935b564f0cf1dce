/** Unwritten summaries (derived.ts), recent pages (recent-pages.ts) and coalesced changes (coalesce.ts) alter no result. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { memberKey } from "../../../lib/core/collections/entries.ts";
import { rebuildDerived } from "../../../lib/core/collections/rebuild.ts";
import { withRecentPages } from "../../../lib/core/collections/pages/recent-pages.ts";
import {
  copyOfSummary,
  decodeSummary,
  isEmptySummary,
  LEFTOVER,
  LISTED,
  MIXED,
  SUMMARY,
  type Summary,
} from "../../../lib/core/collections/rows.ts";
import { rowsIn } from "../../../lib/core/collections/stored-members.ts";
import { take } from "../../../lib/core/collections/view.ts";
import { CollectionWriter } from "../../../lib/core/collections/writer.ts";
import { entryAt } from "../../../lib/core/data/layout.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { json, openTestStore } from "../../support/stores.ts";
import { CommandNodes } from "./command-nodes.ts";

const anyNumber = fc.nat(30);

/** `#` stands for a number, and `%` for a small one. The first command adds a member. */
const COMMANDS = [
  "RPUSH k #; LPUSH k #; LPOP k; RPOP k 3; LRANGE k # -1; LINDEX k -#; LREM k -1 #; LTRIM k 1 -2; LLEN k",
  "ZADD k # m#; ZPOPMIN k; ZPOPMAX k 2; ZRANGE k 0 #; ZREVRANGEBYSCORE k # -inf LIMIT 0 3; ZREM k m#; ZCARD k",
  "XADD k 7-* f #; XTRIM k MAXLEN #; XDEL k 7-#; XRANGE k 7-# + COUNT 2; XREVRANGE k + - COUNT 2; XLEN k",
  "HSET k f% #; HINCRBY k f% #; HINCRBY k f% -#; HDEL k f%; HGET k f%; HPEXPIRE k 5000 FIELDS 1 f%; HLEN k",
].map((text) => text.split("; "));

function anyLine(forms: readonly string[]): fc.Arbitrary<string> {
  const parts = fc.tuple(fc.constantFrom(...forms), anyNumber, fc.nat(2));
  return parts.map(([form, number, small]) => form.replaceAll("#", String(number + 1)).replace("%", String(small)));
}

const anySchedule = fc.constantFrom(...COMMANDS).chain((forms) => {
  const lines = fc.array(anyLine([...forms, ...forms, "PEXPIRE k 5000", "DEL k"]), { minLength: 1, maxLength: 8 });
  const steps = fc.array(fc.record({ at: fc.nat(1), lines, waitMs: fc.constantFrom(0, 0, 0, 10_000) }), { maxLength: 6, size: "max" });
  return fc.tuple(fc.array(anyLine(forms.slice(0, 1)), { maxLength: 30, size: "max" }), steps);
});

/** A single command has a view and a batch of its own, so it gets nothing from either cache. */
export const SHARED_COMMIT_LAW = fc.asyncProperty(anySchedule, async ([additions, steps]) => {
  const [shared, single] = [await CommandNodes.create(2), await CommandNodes.create(2)];
  for (const { at, lines, waitMs } of [{ at: 0, lines: additions, waitMs: 0 }, ...steps]) {
    const replies: unknown[] = [];
    for (const line of lines) replies.push(await single.run(at, line));
    assert.deepEqual(await shared.runTogether(at, lines), replies);
    for (const nodes of [shared, single]) {
      await nodes.converge();
      await nodes.wait(waitMs);
      await nodes.converge();
    }
    const [text] = single.texts();
    assert.deepEqual(shared.texts(), [text, text]);
  }
});

const anyFieldLine = anyLine(["HSET k f #", "HINCRBY k f #", "HINCRBY k f #", "HDEL k f"]);

/** The field `other` keeps the hash in existence. */
export const COALESCED_MERGE_LAW = fc.asyncProperty(
  fc.array(anyFieldLine, { minLength: 2, maxLength: 5 }),
  fc.array(anyFieldLine, { minLength: 1, maxLength: 2 }),
  async (lines, concurrent) => {
    const [shared, single] = [await CommandNodes.create(2), await CommandNodes.create(2)];
    for (const nodes of [shared, single]) {
      for (const line of ["HSET k other 1", "HINCRBY k f 100"]) await nodes.run(0, line);
      await nodes.converge();
      if (nodes === shared) await nodes.runTogether(0, lines);
      else for (const line of lines) await nodes.run(0, line);
      for (const line of concurrent) await nodes.run(1, line);
      await nodes.converge();
    }
    assert.deepEqual(shared.texts(), single.texts());
  },
);

const anyChange = fc.record({
  action: fc.constantFrom("put", "put", "remove", "merge", "read", "persist", "lose"),
  key: fc.constantFrom("a", "b"),
  name: fc.constantFrom("x", "y", "z"),
});

/** Leaves out the bounds, which a running summary may overstate. */
function exactPartOf(summary: Summary | undefined): unknown {
  return summary === undefined || isEmptySummary(summary) ? undefined : [summary.sum, summary.counts, summary.bytes];
}

export const SUMMARY_LAW = fc.asyncProperty(fc.array(anyChange, { maxLength: 30, size: "max" }), async (changes) => {
  const [own, peer] = [await openTestStore("own"), await openTestStore("peer")];
  const { collections } = own.store;
  const given: [Summary, Summary][] = [];
  for (const { action, key, name } of changes) {
    const member = memberKey(key, "hash", name);
    if (action === "put") own.store.put(member, json("1"), 1);
    else if (action === "remove") own.store.remove(member, undefined, 1);
    else if (action === "merge") own.store.merge(peer.store.put(member, json("22"), 1).entry, peer.store.context, 1);
    else if (action === "persist") await own.persist();
    else if (action === "lose" && collections.isUsed) {
      // As a scrub does with a damaged entry.
      collections.overlay.set(entryAt(member), undefined);
      Array.from(rebuildDerived(collections));
    }
    const expected = exactPartOf(collections.summarise(key));
    assert.equal(collections.has(key), expected !== undefined);
    const row = own.storage.get(SUMMARY + key);
    if (action === "persist") assert.deepEqual(exactPartOf(row && decodeSummary(row, key, own.storage)), expected);
    if (action !== "read") continue;
    const summary = collections.summaryOf(key);
    assert.deepEqual(exactPartOf(summary), expected);
    if (summary !== undefined) given.push([summary, copyOfSummary(summary)]);
  }
  for (const [summary, then] of given) assert.deepEqual([summary, ...summary.writers], [then, ...then.writers]);
});

const anyEntryChange = fc.record({
  action: fc.constantFrom("put", "put", "remove", "merge", "start", "delete", "hide", "continue", "persist"),
  entry: fc.constantFrom("k", memberKey("k", "hash", "x"), memberKey("k", "hash", "y"), memberKey("k", "set", "x")),
});

export const FLAG_LAW = fc.asyncProperty(fc.array(anyEntryChange, { maxLength: 30, size: "max" }), async (changes) => {
  const [own, peer] = [await openTestStore("own"), await openTestStore("peer")];
  const { collections, reader } = own.store;
  const writer = new CollectionWriter(own.store, "k", 1);
  for (const { action, entry } of changes) {
    if (action === "put") own.store.put(entry, json("1"), 1);
    else if (action === "remove") own.store.remove(entry, undefined, 1);
    else if (action === "merge") own.store.merge(peer.store.put(entry, json("22"), 1).entry, peer.store.context, 1);
    else if (action === "start") writer.startGeneration();
    else if (action === "continue") writer.continueClearing();
    else if (action === "persist") await own.persist();
    else writer.clear(action === "hide");
    const stored = [LISTED, LEFTOVER, MIXED].filter((kind) => reader.get(`${kind}k`) !== undefined);
    assert.deepEqual(
      stored.map((kind) => `${kind}k`),
      collections.flagsOf("k", collections.summarise("k")),
    );
    assert.deepEqual(
      [collections.listed, collections.mixed],
      [LISTED, MIXED].map((kind) => Number(stored.includes(kind))),
    );
  }
});

const anyRow = anyNumber.map((number) => `e${String(number).padStart(2, "0")}`);
const anyWalk = fc.tuple(anyRow, anyRow, fc.boolean(), fc.integer({ min: 1, max: 12 }));

export const PAGE_LAW = fc.asyncProperty(fc.uniqueArray(anyRow, { size: "max", maxLength: 20 }), fc.array(anyWalk), async (keys, walks) => {
  const storage = createMemoryStorage();
  await storage.write(keys.map((key) => ({ key, value: Buffer.from(key) })));
  const cached = withRecentPages(storage);
  for (const [from, to, isBack, count] of walks)
    assert.deepEqual(take(rowsIn(cached, from, to, isBack), count), take(rowsIn(storage, from, to, isBack), count));
});
