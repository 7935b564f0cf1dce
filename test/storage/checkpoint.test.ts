/** Checkpoints in parts: the result is complete, and an unfinished one cannot be mistaken for a valid store. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import type { Storage, StorageChange } from "../../lib/core/ports.ts";
import { RowPack } from "../../lib/core/rows/row-pack.ts";
import { checkpoint } from "../../lib/storage/wal/checkpoint.ts";
import { Memtable } from "../../lib/storage/wal/memtable.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { put, rowsOf, type Row } from "../contract/storage-engine.ts";
import { holds } from "../support/property.ts";

const KEYSTONE = "m";
const ALL = ["", "\xff"] as const;

/** The rows of the storage after each batch. */
function watched(storage: Storage): { readonly below: Storage; readonly states: (readonly Row[])[] } {
  const states: (readonly Row[])[] = [];
  const write = async (batch: readonly StorageChange[]): Promise<void> => {
    await storage.write(batch);
    states.push(rowsOf(storage, ...ALL));
  };
  return {
    below: { get: (key) => storage.get(key), range: (...asked) => storage.range(...asked), write, close: () => storage.close() },
    states,
  };
}

/** Every row has an older value. */
function tableOf(rows: readonly StorageChange[]): Memtable {
  const table = new Memtable();
  table.apply(RowPack.of(rows.map(({ key }) => ({ key, value: undefined }))));
  table.apply(RowPack.of(rows));
  return table;
}

const hasStone = (rows: readonly Row[]): boolean => rows.some(([key]) => key === KEYSTONE);

test("a checkpoint in parts writes the same rows, and the keystone is absent between parts", async (t) => {
  const names = fc.uniqueArray(fc.constantFrom(..."abcdefghijklnopqrstuvwxyz"), { minLength: 1 });
  await holds(
    t,
    fc.asyncProperty(names, fc.integer({ min: 1, max: 9 }), fc.boolean(), async (keys, partRows, changesStone) => {
      const rows = [...keys, ...(changesStone ? [KEYSTONE] : [])].sort().map((key) => put(key, "new"));
      const mark = [put("~", "mark")];
      const [parted, whole] = [createMemoryStorage(), createMemoryStorage()];
      for (const storage of [parted, whole]) await storage.write([put(KEYSTONE, "old"), put("b", "old")]);
      const { below, states } = watched(parted);
      await checkpoint({ below, hasSpace: () => false, keystone: KEYSTONE, partRows }, tableOf(rows), mark);
      await checkpoint({ below: whole, keystone: KEYSTONE, partRows }, tableOf(rows), mark);
      assert.deepEqual(states.at(-1), rowsOf(whole, ...ALL));
      assert.equal(states.length, Math.max(1, Math.ceil(keys.length / partRows)));
      for (const state of states.slice(0, -1)) {
        assert.equal(hasStone(state), !changesStone, "rows without one do not belong to a store");
        assert.equal(
          state.some(([key]) => key === "~"),
          false,
        );
      }
    }),
    { numRuns: 200 },
  );
});

test("each part of a large checkpoint covers one key range", async (t) => {
  await holds(
    t,
    fc.asyncProperty(
      fc.uniqueArray(fc.nat(9_999), { minLength: 1, maxLength: 400 }),
      fc.integer({ min: 1, max: 50 }),
      async (keys, rangeRows) => {
        const rows = keys.map((key) => put(String(key), "new")).concat(put(KEYSTONE, "new"));
        const mark = [put("~", "mark")];
        const batches: StorageChange[][] = [];
        const storage = createMemoryStorage();
        await storage.write([put(KEYSTONE, "old")]);
        const { below, states } = watched({ ...storage, write: (batch) => (batches.push([...batch]), storage.write(batch)) });
        await checkpoint({ below, keystone: KEYSTONE, rangeRows }, tableOf(rows), mark);
        assert.deepEqual(new Map(states.at(-1)), new Map([...rows, ...mark].map(({ key }) => [key, key === "~" ? "mark" : "new"])));
        for (const state of states.slice(0, -1)) assert.equal(hasStone(state), false);
        const ranges = batches.map((batch) =>
          batch
            .map(({ key }) => key)
            .filter((key) => /\d/.test(key))
            .sort(),
        );
        for (const [i, range] of ranges.entries()) if (i > 0) assert.ok(ranges[i - 1]!.at(-1)! < range[0]!);
        if (keys.length > rangeRows) assert.ok(batches.length > 1, `${keys.length} rows in one part`);
      },
    ),
    { numRuns: 200 },
  );
});
