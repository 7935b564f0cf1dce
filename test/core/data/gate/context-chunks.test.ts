/** Contexts with thousands of gaps, which span many chunks, behave like a plain set of dots. So do their stored rows. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { ByteReader, ByteWriter, RANGES_MAX, readContext, readStoredContext, writeContext } from "../../../../lib/core/data/codec.ts";
import { Context } from "../../../../lib/core/data/context.ts";
import { DEFAULT_DIGEST_KEY } from "../../../../lib/core/data/digest.ts";
import type { StorageChange } from "../../../../lib/core/ports.ts";
import { ContextRows, loadContext } from "../../../../lib/core/rows/context-rows.ts";
import { hashOfContext } from "../../../../lib/core/data/context-hash.ts";
import { createMemoryStorage } from "../../../../lib/storage/memory/memory.ts";
import { compared } from "../../../support/explained.ts";
import { holds } from "../../../support/property.ts";

const WRITERS = ["aaaaaaaa", "bbbbbbbb"];
const SPAN = 6_000;

/** The model: one flag per dot, the second writer's behind the first's. */
type Plain = Uint8Array;

/** Runs of `length` counters, one in each `period`. */
const anyComb = fc.record({
  writer: fc.nat({ max: 1 }),
  from: fc.integer({ min: 1, max: SPAN - 1 }),
  span: fc.oneof(fc.nat({ max: 8 }), fc.nat({ max: SPAN }), fc.constant(SPAN)),
  period: fc.integer({ min: 2, max: 5 }),
  length: fc.integer({ min: 1, max: 3 }),
  isBackwards: fc.boolean(),
});
type Comb = typeof anyComb extends fc.Arbitrary<infer T> ? T : never;

function paint(context: Context, plain: Plain, { writer, from, span, period, length, isBackwards }: Comb): void {
  const end = Math.min(SPAN - 1, from + span);
  const starts = length >= period ? [from] : Array.from({ length: 1 + Math.floor((end - from) / period) }, (_, i) => from + i * period);
  for (const start of isBackwards ? starts.toReversed() : starts) {
    const last = length >= period ? end : Math.min(end, start + length - 1);
    const flags = plain.subarray(writer * SPAN + start, writer * SPAN + last + 1);
    assert.equal(context.addRange(WRITERS[writer]!, start, last), flags.includes(0));
    flags.fill(1);
  }
}

function built(combs: readonly Comb[]): [Context, Plain] {
  const [context, plain] = [new Context(), new Uint8Array(2 * SPAN)];
  for (const comb of combs) paint(context, plain, comb);
  return [context, plain];
}

const anyCombs = fc.array(anyComb, { maxLength: 4 });

function rangesIn(plain: Plain, writer: number): number[] {
  const ranges: number[] = [];
  for (let counter = 1; counter <= SPAN; counter++) {
    const [before, here] = [plain[writer * SPAN + counter - 1], counter < SPAN ? plain[writer * SPAN + counter] : 0];
    if (before !== here) ranges.push(here === 1 ? counter : counter - 1);
  }
  return ranges;
}

function assertSame(context: Context, plain: Plain): void {
  const expected = WRITERS.map((_, writer) => rangesIn(plain, writer));
  assert.equal(WRITERS.map((writer) => context.rangesOf(writer)).join("|"), expected.join("|"));
  assert.deepEqual(
    [context.rangeCount, context.incarnationCount, context.dotCount()],
    [expected.flat().length / 2, expected.filter(({ length }) => length > 0).length, plain.reduce((sum, flag) => sum + flag, 0)],
  );
}

const union = (a: Plain, b: Plain): Plain => a.map((flag, i) => flag | b[i]!);
const difference = (a: Plain, b: Plain): Plain => a.map((flag, i) => flag & ~b[i]!);

test("every operation equals that of a plain set, and leaves its operands as they were", async (t) => {
  await holds(
    t,
    fc.property(anyCombs, anyCombs, fc.integer({ min: 1, max: 2_000 }), (some, others, max) => {
      const [[a, plainA], [b, plainB]] = [built(some), built(others)];
      const rest = difference(plainA, plainB);
      assertSame(a.minus(b), rest);
      assert.equal(b.covers(a), !rest.includes(1));
      assert.equal(a.overlaps(b), difference(plainA, rest).includes(1));
      assert.equal(a.equals(b), Buffer.from(plainA).equals(plainB));
      const joined = a.clone();
      joined.join(b);
      assertSame(joined, union(plainA, plainB));
      joined.subtract(b);
      assertSame(joined, rest);
      const fromParts = new Context();
      for (const part of a.partsOutside(b, max)) {
        assert.ok(part.rangeCount <= max && !fromParts.overlaps(part));
        fromParts.join(part);
      }
      assertSame(fromParts, rest);
      const cut = a.minus(b, max);
      assert.ok(fromParts.covers(cut) && (cut.exceptionCount > max || cut.equals(fromParts)));
      assert.ok(a.covers(a.lowerBound(max)) && a.lowerBound(max).exceptionCount === Math.min(max, a.exceptionCount));
      assert.ok(a.upperBound().covers(a) && a.covers(a.lastRanges()) && a.lastRanges().upperBound().equals(a.upperBound()));
      assert.ok(a.covers(a.lastRanges(max)) && a.lastRanges(max).exceptionCount <= max);
      for (let at = 1; at < 2 * SPAN; at += 7) assert.equal(a.hasCounter(WRITERS[Math.floor(at / SPAN)]!, at % SPAN), plainA[at] === 1);
      assertSame(a, plainA);
      assertSame(b, plainB);
    }),
    { numRuns: 300 },
  );
});

test("a copy shares chunks with its original, but no change", async (t) => {
  await holds(
    t,
    fc.property(anyCombs, anyCombs, anyCombs, (first, ofOriginal, ofCopy) => {
      const [original, plain] = built(first);
      const [copy, plainCopy] = [original.clone(), plain.slice()];
      for (const comb of ofOriginal) paint(original, plain, comb);
      for (const comb of ofCopy) paint(copy, plainCopy, comb);
      assertSame(original, plain);
      assertSame(copy, plainCopy);
      assertSame(original.minus(copy), difference(plain, plainCopy));
    }),
  );
});

test("the stored rows follow every change, also across restarts", async (t) => {
  const anyBatch = fc.record({ added: anyCombs, removed: fc.array(anyComb, { maxLength: 1 }), restarts: fc.boolean() });
  await holds(
    t,
    fc.asyncProperty(fc.array(anyBatch, { minLength: 2, maxLength: 6 }), async (batches) => {
      const reader = createMemoryStorage();
      let [context, plain] = built([]);
      let rows = new ContextRows();
      for (const { added, removed, restarts } of batches) {
        for (const comb of added) paint(context, plain, comb);
        const [gone, plainGone] = built(removed);
        context.subtract(gone);
        plain = difference(plain, plainGone);
        const changes: StorageChange[] = [];
        rows.write(context, WRITERS, (key, value) => changes.push({ key, value }));
        await reader.write(changes);
        assertSame(loadContext(reader), plain);
        for (const { key, value } of reader.range("c", "d", 1_000).rows) assert.ok(Buffer.from(value).equals(rows.valueAt(context, key)!));
        if (restarts) context = loadContext(reader);
        if (restarts) rows = new ContextRows(context);
      }
    }),
  );
});

function everyOther(ranges: number): Context {
  const context = new Context();
  for (let n = 1; n <= ranges; n++) context.addRange(WRITERS[0]!, 2 * n, 2 * n);
  return context;
}

test("one more dot among 100,000 gaps writes under 3 kB", (t) => {
  const [context, rows] = [everyOther(100_000), new ContextRows()];
  rows.write(context, WRITERS, () => undefined);
  let bytes = 0;
  context.addRange(WRITERS[0]!, 1_001, 1_001);
  rows.write(context, WRITERS, (key, value) => (bytes += key.length + (value?.length ?? 0)));
  t.true(bytes > 0 && bytes < 3_000, `${bytes} bytes`);
});

test("on both sides of a frame's limit, the hash depends on the set and not on its chunks", (t) => {
  const context = everyOther(RANGES_MAX);
  const encoded = (): ByteReader => {
    const writer = new ByteWriter();
    writeContext(writer, context);
    return new ByteReader(writer.view());
  };
  const hashOf = (dots: Context): string => Buffer.from(hashOfContext(DEFAULT_DIGEST_KEY, dots), "latin1").toString("hex");
  t.is(hashOf(readContext(encoded())), "2bf45e787d838254", "the hash that version 0.8.0 computes");
  context.addRange(WRITERS[0]!, 2 * RANGES_MAX + 2, 2 * RANGES_MAX + 2);
  t.throws(() => readContext(encoded()), { code: "malformed" });
  const other = readStoredContext(encoded());
  const before = hashOf(context);
  // Moves one dot, and then moves it back.
  const [here, there] = [2_000, 3_001].map((counter) => ({ incarnation: WRITERS[0]!, counter }));
  other.remove(here!);
  other.add({ incarnation: WRITERS[0]!, counter: 2 * RANGES_MAX + 9 });
  t.not(hashOf(other), before);
  other.add(there!);
  other.add(here!);
  other.subtract(Context.of([there!, { incarnation: WRITERS[0]!, counter: 2 * RANGES_MAX + 9 }]));
  t.is(hashOf(other), before);
});

test("a long comparison is cut into parts, also if each writer has only a few chunks", (t) => {
  const writers = Array.from({ length: 100 }, (_, at) => String(at).padStart(8, "w"));
  // Built twice, because shared chunks are not compared.
  const [mine, theirs] = [new Context(), new Context()];
  for (const context of [mine, theirs])
    for (const writer of writers) for (let counter = 2; counter <= 4_000; counter += 2) context.addRange(writer, counter, counter);
  const parts = [...mine.partsOutside(theirs, 1_024)];
  t.true(...compared(parts.length, ">=", 6));
  t.true(parts.every(({ isEmpty }) => isEmpty));
});
