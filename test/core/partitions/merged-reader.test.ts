import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { MergedReader, type RangeReader } from "../../../lib/core/partitions/merged-reader.ts";
import type { StorageKey } from "../../../lib/core/ports.ts";
import { holds } from "../../support/property.ts";

/** A reader over sorted keys. `calls` counts its range reads. */
function readerOf(keys: readonly string[], calls = { ranges: 0 }): Required<RangeReader> {
  const within = (from: StorageKey, to: StorageKey): string[] => keys.filter((key) => key >= from && key < to);
  const page = (found: string[], limit: number) => {
    calls.ranges++;
    return { rows: found.slice(0, limit).map((key) => ({ key, value: Buffer.from(key) })), more: found.length > limit };
  };
  return {
    get: (key) => (keys.includes(key) ? Buffer.from(key) : undefined),
    range: (from, to, limit) => page(within(from, to), limit),
    rangeBack: (from, to, limit) => page(within(from, to).reverse(), limit),
    count: (from, to, limit) => ({ count: Math.min(limit, within(from, to).length), next: within(from, to)[limit] }),
  };
}

const anyKey = fc.string({ unit: fc.constantFrom("a", "b", "c"), maxLength: 4 });
const anySpread = fc
  .tuple(fc.integer({ min: 0, max: 6 }), fc.uniqueArray(fc.tuple(anyKey, fc.nat(60)), { selector: ([key]) => key, size: "large" }))
  .map(([partitions, placed]) => {
    const parts = Array.from({ length: partitions }, (_, at) => placed.flatMap(([key, pick]) => (pick % partitions === at ? [key] : [])));
    return { whole: readerOf(parts.flat().sort()), parts: parts.map((keys) => readerOf(keys.sort())) };
  });

test("any sequence of ranges reads as from one storage", async (t) => {
  const anyStep = fc.record({ skipTo: fc.option(anyKey, { freq: 2 }), limit: fc.integer({ min: 1, max: 12 }) });
  await holds(
    t,
    fc.property(anySpread, fc.boolean(), fc.array(anyStep), ({ whole, parts }, isBack, steps) => {
      const merged = new MergedReader(parts);
      const method = isBack ? "rangeBack" : "range";
      let edge = isBack ? "d" : "";
      for (const { skipTo, limit } of steps) {
        edge = skipTo ?? edge;
        const [from, to] = isBack ? ["", edge] : [edge, "d"];
        const page = merged[method](from, to, limit);
        assert.deepEqual(page, whole[method](from, to, limit));
        if (page.rows.length > 0) edge = page.rows.at(-1)!.key + (isBack ? "" : "\0");
      }
    }),
  );
});

test("each count is exact up to where it ends", async (t) => {
  await holds(
    t,
    fc.property(anySpread, fc.integer({ min: 1, max: 10 }), ({ whole, parts }, limit) => {
      for (let from: string | undefined = ""; from !== undefined;) {
        const { count, next }: { count: number; next: string | undefined } = new MergedReader(parts).count!(from, "d", limit);
        assert.equal(count, whole.count(from, next ?? "d", Infinity).count);
        assert.ok(next === undefined || next > from);
        from = next;
      }
    }),
  );
});

test("small steps do not query every partition again", (t) => {
  const calls = { ranges: 0 };
  const keysOf = (partition: number) => Array.from({ length: 10 }, (_, n) => String(1000 + 64 * n + partition));
  const merged = new MergedReader(Array.from({ length: 64 }, (_, partition) => readerOf(keysOf(partition), calls)));
  for (let step = 0; step < 100; step++) t.is(merged.range(String(1000 + 2 * step), "2", 1).rows[0]!.key, String(1000 + 2 * step));
  t.true(calls.ranges <= 64 + 200, `${calls.ranges} reads`);
});
