/** The memtable compared with a Map: lookups, ranges, counts and checkpoints. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { indexAt } from "../../lib/core/data/layout.ts";
import { prefixOf } from "../../lib/core/partitions/partition-rows.ts";
import type { Storage, StorageChange, StoragePage } from "../../lib/core/ports.ts";
import { RowPack } from "../../lib/core/rows/row-pack.ts";
import { blockAt } from "../../lib/storage/row-format/index-block.ts";
import { TranslatedStorage } from "../../lib/storage/row-format/translated-storage.ts";
import { checkpoint } from "../../lib/storage/wal/checkpoint.ts";
import { Memtable } from "../../lib/storage/wal/memtable.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { Overlaid } from "../../lib/storage/wal/overlaid.ts";
import { RowOrder } from "../../lib/storage/wal/row-order.ts";
import { put, rowsOf, text } from "../contract/storage-engine.ts";
import { holds } from "../support/property.ts";

const ALL = ["", "\xff"] as const;
const [ONE, OTHER] = ["aaaaaaaa", "aaaaaaa\xff"];

/** Counters at block and byte boundaries. Keys of other lengths sort between the index keys. */
const indexKey = fc
  .tuple(fc.constantFrom(ONE, OTHER), fc.constantFrom(1, 2, 14, 15, 16, 17, 31, 255, 256, 257, 2 ** 32 - 1))
  .map((dot) => indexAt(...dot));
const plainKey = fc.oneof(
  { weight: 4, arbitrary: indexKey },
  indexKey.map((name) => `${name}\0`),
  fc.constantFrom("e", "ea", "eb", "h", "i", `i${ONE}`, "j", "x"),
);
/** The same rows in a single store and in two partitions, and keys that sort between the partitions. */
const key = fc.oneof(
  { weight: 8, arbitrary: fc.tuple(fc.constantFrom("", "", prefixOf(0), prefixOf(255)), plainKey).map((parts) => parts.join("")) },
  fc.constantFrom("P", prefixOf(0), `${prefixOf(0)}\xff`, prefixOf(255), "Rp"),
);
const value = fc.option(
  fc.tuple(fc.constantFrom(0, 1, 2, 3, 40), fc.nat(255)).map(([length, byte]) => Buffer.alloc(length, byte)),
  { nil: undefined, freq: 3 },
);
const batch = fc.array(fc.record({ key, value }), { maxLength: 25, size: "max" });

function tableOf(...batches: readonly (readonly StorageChange[])[]): Memtable {
  const table = new Memtable();
  for (const one of batches) table.apply(RowPack.of(one));
  return table;
}

async function storageOf(...batches: readonly (readonly StorageChange[])[]): Promise<Storage> {
  const storage = createMemoryStorage();
  for (const one of batches) await storage.write(one);
  return storage;
}

test("ranges in both directions and counts match a storage that received every batch", async (t) => {
  const asked = fc.array(fc.tuple(fc.oneof(key, fc.constant("")), fc.oneof(key, fc.constant("\xff")), fc.nat(12)), { minLength: 4 });
  await holds(
    t,
    fc.asyncProperty(batch, batch, batch, batch, asked, async (stored, older, newer, newest, ranges) => {
      const [tree, whole] = [await storageOf(stored), await storageOf(stored, older, newer, newest)];
      const count: Storage["count"] = (from, to) => ({ count: rowsOf(tree, from, to).length, next: undefined });
      // Reuse a table that was filled and sorted before.
      const fresh = tableOf(older);
      fresh.clear();
      fresh.apply(RowPack.of(newer));
      const overlaid = new Overlaid({ ...tree, count }, [fresh, tableOf(older)], []);
      overlaid.page(...ALL, 1, false);
      fresh.apply(RowPack.of(newest));
      for (const [from, to, limit] of ranges) {
        assert.deepEqual(overlaid.page(from, to, limit, false), whole.range(from, to, limit));
        assert.deepEqual(overlaid.page(from, to, limit, true), whole.rangeBack!(from, to, limit));
        assert.equal(overlaid.count(from, to, 1_000).count, rowsOf(whole, from, to).length);
      }
      const said = new Map([...newer, ...newest].map((row) => [row.key, row.value ?? null]));
      assert.equal(fresh.size, said.size);
      for (const { key: name } of [...older, ...newer, ...newest]) assert.deepEqual(fresh.get(name), said.get(name));
    }),
    { numRuns: 300 },
  );
});

test("a page reads few LMDB rows beyond its end, even if all are overwritten", async (t) => {
  const rows = (age: string) => Array.from({ length: 2_000 }, (_, i) => put(`e${1_000 + i}`, age));
  const tree = await storageOf(rows("old"));
  let read = 0;
  const counted = (page: StoragePage): StoragePage => ((read += page.rows.length), page);
  const below: Storage = {
    ...tree,
    range: (...asked) => counted(tree.range(...asked)),
    rangeBack: (...asked) => counted(tree.rangeBack!(...asked)),
  };
  const overlaid = new Overlaid(below, [tableOf(rows("new"))], []);
  for (const isBack of [false, true]) {
    read = 0;
    const page = overlaid.page(...ALL, 10, isBack);
    t.deepEqual([page.rows.map((row) => text(row.value)), page.more], [new Array(10).fill("new"), true]);
    t.true(read <= 20, `${read} rows were read`);
  }
});

test("a checkpoint gives the same result as writing each batch", async (t) => {
  await holds(
    t,
    fc.asyncProperty(batch, batch, batch, fc.integer({ min: 1, max: 9 }), async (stored, first, second, rangeRows) => {
      const below = await storageOf(stored);
      await checkpoint({ below, rangeRows }, tableOf(first, second), []);
      assert.deepEqual(rowsOf(below, ...ALL), rowsOf(await storageOf(stored, first, second), ...ALL));
    }),
    { numRuns: 400 },
  );
});

test("a key written 1,000 times is checkpointed as one value and two index blocks", async (t) => {
  const tree = createMemoryStorage();
  const given: StorageChange[] = [];
  const below = new TranslatedStorage({ ...tree, write: (rows) => (given.push(...rows), tree.write(rows)) });
  await below.write([put(indexAt(ONE, 20), "k")]);
  given.length = 0;
  const writes = Array.from({ length: 1_000 }, (_, i) => [
    put("ek", String(i)),
    { key: indexAt(ONE, 20 + i), value: undefined },
    put(indexAt(ONE, 21 + i), "k"),
  ]);
  await checkpoint({ below }, tableOf(...writes), []);
  t.deepEqual(
    given.map((row) => row.key),
    ["ek", blockAt(indexAt(ONE, 20)), blockAt(indexAt(ONE, 1_020))],
  );
});

test("overwriting with a value of almost the same size uses no more memory", (t) => {
  const table = tableOf([put("ek", "aa")]);
  const { bytes } = table;
  for (let i = 0; i < 100; i++) table.apply(RowPack.of([put("ek", "b".repeat(1 + (i % 3)))]));
  t.is(table.bytes, bytes);
});

test("rows stay sorted however many are added between two reads", async (t) => {
  await holds(
    t,
    fc.property(fc.uniqueArray(fc.nat(999), { maxLength: 120, size: "max" }), fc.integer({ min: 1, max: 40 }), (numbers, addedMax) => {
      const rows = new RowPack();
      const order = new RowOrder(rows, addedMax);
      for (const number of numbers) {
        const row = rows.end;
        rows.add(String(number), undefined);
        order.add(row);
      }
      assert.deepEqual(
        Array.from(order.places, (row) => rows.keyOf(row)),
        numbers.map(String).sort(),
      );
    }),
  );
});
