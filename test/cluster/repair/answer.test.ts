/**
 * Repair responses, page by page and without a session. For any page size, the pages together contain every live dot that is new to the
 * initiator, with all values of its key, and cover the responder's whole context.
 */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { decodeSiblings } from "../../../lib/core/data/codec.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { formatDot, type Dot } from "../../../lib/core/data/dot.ts";
import { dotsOf } from "../../../lib/core/data/entry.ts";
import { decodeFrame, encodeFrame } from "../../../lib/core/wire/frame.ts";
import type { RepairAnswer, WireEntry } from "../../../lib/core/wire/message.ts";
import { absoluteOf } from "../../../lib/core/data/relative-context.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { ANSWER_BYTES } from "../../../lib/cluster/repair/answer.ts";
import { LargeDots } from "../../../lib/cluster/repair/answer-page.ts";
import { START_MS } from "../../support/deterministic.ts";
import { histories } from "../../support/histories.ts";
import { holds } from "../../support/property.ts";
import { dots, json, liveDots, openTestStore } from "../../support/stores.ts";
import { World } from "../../support/world.ts";
import { answerRequest } from "../../support/repair-answer.ts";
import { everyOf, related } from "../../support/explained.ts";

const NOW = START_MS;

const ask = (store: Store, seen: Context, bytesMax = ANSWER_BYTES): RepairAnswer =>
  answerRequest(store, { kind: "repair-request", exchange: 7, seen, bytesMax, count: 0, cells: 0 });

interface PageOf extends RepairAnswer {
  /** The response's context, as the initiator decodes it. */
  readonly theirs: Context;
}

/** Requests all pages of a repair, as an initiator would. */
function pagesOf(store: Store, seen: Context, bytesMax: number): PageOf[] {
  const pages: PageOf[] = [];
  const known = seen.clone();
  for (let more = true; more;) {
    const page = ask(store, known, bytesMax);
    assert.ok(!page.more || !known.covers(page.covered), "a page that is not the last covers something");
    pages.push({ ...page, theirs: absoluteOf(page.context, known) });
    known.join(page.covered);
    more = page.more;
  }
  return pages;
}

const bytesOf = ({ key, record, gone }: WireEntry): number => key.length + record.length + 16 * gone.length;
const named = (entries: readonly WireEntry[]): Dot[] =>
  entries.flatMap(({ record }) => (record.length === 0 ? [] : dotsOf(decodeSiblings(record))));

test("an up-to-date initiator gets no entries, only the current summary and context", async (t) => {
  const { store } = await openTestStore("a");
  store.put("k", json("1"), NOW);
  const answer = ask(store, store.context);
  t.deepEqual([answer.exchange, answer.entries.length, answer.more, answer.covered.isEmpty], [7, 0, false, true]);
  t.deepEqual(answer.summary, store.summary());
  t.true(...related(absoluteOf(answer.context, store.context), "equals", store.context));
  const whole = ask(store, new Context());
  store.put("k", json("2"), NOW);
  t.false(absoluteOf(whole.context, new Context()).equals(store.context), "the context is a copy that later writes do not change");
});

test("an empty initiator gets each live key once, with all its values and none that were superseded", async (t) => {
  const { store } = await openTestStore("a");
  store.put("k", json("1"), NOW);
  store.put("k", json("2"), NOW);
  for (const text of ["3", "4"]) store.put("l", json(text, { observed: [] }), NOW);
  const { entries, more } = ask(store, new Context());
  t.deepEqual(
    entries.map(({ key, gone }) => [key, gone.length]),
    [
      ["k", 0],
      ["l", 0],
    ],
  );
  t.deepEqual(named(entries), dots(store.incarnation!, 2, 3, 4));
  t.false(more);
});

test("a key with one new sibling is sent with all its siblings", async (t) => {
  const { store } = await openTestStore("a");
  store.put("k", json("1"), NOW);
  const seen = store.context.clone();
  store.put("k", json("2", { observed: [] }), NOW);
  store.put("other", json("3"), NOW);
  t.deepEqual(named(ask(store, seen).entries), dots(store.incarnation!, 1, 2, 3));
});

test("remembered deletions are listed under their keys", async (t) => {
  const { store } = await openTestStore("a");
  for (const key of ["k", "l", "m"]) store.put(key, json("1"), NOW);
  const seen = store.context.clone();
  store.remove("k", undefined, NOW);
  store.remove("l", undefined, NOW);
  store.put("l", json("again"), NOW);
  const answer = ask(store, seen);
  t.deepEqual(
    answer.entries.map(({ key, record, gone }) => [key, record.length > 0, gone.map(({ counter }) => counter)]),
    [
      ["k", false, [4]],
      ["l", true, [5]],
    ],
  );
});

test("pages of any size are bounded and cover the same dots, and only the last is a snapshot", async (t) => {
  const anyPages = fc.constantFrom(1, 60, 200, 1000, ANSWER_BYTES);
  await holds(
    t,
    fc.asyncProperty(histories({ sides: 2, steps: 40, repairs: true }), anyPages, async (steps, bytesMax) => {
      const world = await World.create(2, 3);
      for (const step of steps) await step(world);
      const [mine, theirs] = [world.store(0), world.store(1)];
      const pages = pagesOf(mine, theirs.context, bytesMax);
      const last = pages.at(-1)!;
      const covered = theirs.context.clone();
      for (const { entries, covered: part, theirs: context } of pages) {
        covered.join(part);
        assert.ok(mine.context.covers(part));
        assert.ok(mine.context.covers(context));
        assert.ok(entries.slice(0, -1).reduce((sum, entry) => sum + bytesOf(entry), 0) < bytesMax + 16 * 40);
        assert.equal(new Set(entries.map(({ key }) => key)).size, entries.length, "no key twice in one page");
      }
      assert.ok(last.theirs.equals(mine.context));
      assert.deepEqual(last.summary, mine.summary());
      const sent = new Set(pages.flatMap(({ entries }) => named(entries)).map(formatDot));
      const unseen = new Set(fresh(mine, theirs.context));
      assert.deepEqual(
        [...unseen].filter((dot) => !sent.has(dot)),
        [],
      );
    }),
    { numRuns: 100 },
  );
});

function fresh(store: Store, seen: Context): string[] {
  const known = new Set([...seen.incarnations()].flatMap((incarnation) => expand(incarnation, seen.rangesOf(incarnation))));
  return liveDots(store).filter((dot) => !known.has(dot));
}

function expand(incarnation: string, ranges: readonly number[]): string[] {
  const all: string[] = [];
  for (let i = 0; i < ranges.length; i += 2)
    for (let n = ranges[i]!; n <= ranges[i + 1]!; n++) all.push(formatDot({ incarnation, counter: n }));
  return all;
}

test("a page fits in a frame even if many deleted keys were rewritten with large values", async (t) => {
  const { store } = await openTestStore("a");
  const keys = Array.from({ length: 200 }, (_, n) => `k${n}`);
  for (const key of keys) store.put(key, json("1"), NOW);
  for (const key of keys) store.remove(key, undefined, NOW);
  for (const key of keys) store.put(key, { contentType: "text/plain", value: Buffer.alloc(100_000, 97), expiresAtMs: 0 }, NOW);
  const pages = pagesOf(store, new Context(), ANSWER_BYTES);
  const sizes = pages.map((page) => encodeFrame(page).length);
  t.true(Math.max(...sizes) < ANSWER_BYTES + 120_000, `${Math.max(...sizes)} bytes`);
  t.true(...everyOf(pages, (page) => decodeFrame(encodeFrame(page)).ok));
  t.is(new Set(pages.flatMap(({ entries }) => entries.map(({ key }) => key))).size, keys.length);
});

test("small entries overtake large ones, but new writes do not starve them, for one initiator after another", async (t) => {
  const { store } = await openTestStore("a");
  const value = Buffer.alloc(0.6 * ANSWER_BYTES, 97);
  for (const key of ["A", "B", "C"]) store.put(key, { contentType: "text/plain", value, expiresAtMs: 0 }, NOW);
  const large = new LargeDots();
  const keysOfPages = (): string[] => {
    const seen = new Context();
    return [1, 2, 3].map(() => {
      store.put("hot", json("1"), NOW);
      const request = { kind: "repair-request", exchange: 7, seen, bytesMax: ANSWER_BYTES, count: 0, cells: 0 } as const;
      const { entries, covered } = answerRequest(store, request, undefined, undefined, large);
      seen.join(covered);
      return entries.map(({ key }) => key).join();
    });
  };
  t.deepEqual(keysOfPages(), ["hot", "A,B", "C,hot"]);
  t.deepEqual(keysOfPages(), ["hot", "A,B", "C,hot"]);
});

test("a page ends at the work limit even if it has no live entries", async (t) => {
  const { store } = await openTestStore("a");
  const gaps = new Context();
  for (let n = 1; n <= 20_000; n++) gaps.addRange("bbbbbbbb", 2 * n, 2 * n);
  store.joinContext(gaps);
  const pages = pagesOf(store, new Context(), ANSWER_BYTES);
  t.true(pages.length > 3 && pages.length < 8, `${pages.length} pages`);
  t.true(...everyOf(pages, ({ entries }) => entries.length === 0));
  t.true(
    pages.slice(0, -1).every(({ context }) => context.gained.exceptionCount <= 64),
    "and its context is a small lower bound",
  );
  t.true(...related(pages.at(-1)!.theirs, "equals", store.context));
});
