/** The counts of the WAL's storage equal those of a plain walk, at every moment and whatever it remembers. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { ConcordError } from "../../lib/core/errors.ts";
import type { Storage, StorageChange, StorageKey } from "../../lib/core/ports.ts";
import { rowsIn } from "../../lib/core/rows/walk.ts";
import type { KeyedStorage } from "../../lib/storage/lmdb/record.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { openWalStorage, type WalStorage } from "../../lib/storage/wal/wal-storage.ts";
import { flushMicrotasks } from "../support/driven-nodes.ts";

/** A checkpoint follows every few batches, and a large batch bypasses the WAL. */
export function openSmallWal(below: KeyedStorage): Promise<WalStorage> {
  const nothing = async () => undefined;
  return openWalStorage({
    below,
    medium: { read: nothing, open: nothing, write: nothing, close: nothing },
    salt: [1, 1],
    damaged: (detail) => new ConcordError("damaged", detail),
    failed: (cause) => new ConcordError("storage-failed", String(cause)),
    limits: { recordBytesMax: 2_000, segmentBytes: 4_096, rowsMax: 40 },
    rangeRows: 5,
  });
}

const keyAt = (number: number): StorageKey => `e${String(number).padStart(2, "0")}`;
const anyKey = fc.nat(60).map(keyAt);
/** Some bounds are not the key of any row. */
const anyBound = fc.oneof(anyKey, fc.constantFrom("e", "e3", "e20\0", "f"));

const anyCount = fc.record({
  bounds: fc.oneof(fc.constant(["e", "f"]), fc.tuple(anyBound, anyBound)).map((bounds) => bounds.toSorted()),
  limit: fc.constantFrom(1, 5, 1_000),
  max: fc.oneof(fc.constant(Infinity), fc.nat(30)),
});
type Count = typeof anyCount extends fc.Arbitrary<infer T> ? T : never;

const anyStep = fc.record({
  action: fc.constantFrom("write", "write", "write", "write", "write large", "flush", "damage"),
  rows: fc.oneof(...[3, 40].map((maxLength) => fc.array(fc.tuple(anyKey, fc.boolean()), { minLength: 1, maxLength, size: "max" }))),
  counts: fc.array(anyCount, { minLength: 1, maxLength: 3 }),
});

function checkCount(storage: Storage, { bounds: [from = "", to = ""], limit, max }: Count): void {
  // A walk that meets damage would make the storage forget its counts, so it comes last.
  let count = 0;
  let at: StorageKey | undefined = from;
  do {
    const part = storage.count!(at, to, limit, max - count);
    assert.ok(part.next === undefined || part.next > at || count === max, "the count does not advance");
    count += part.count;
    at = part.next;
  } while (at !== undefined && count < max);
  const keys = Array.from(
    rowsIn(storage, from, to, false, () => 100),
    ({ key }) => key,
  );
  assert.deepEqual([count, at], [Math.min(max, keys.length), keys[max]]);
}

export const COUNT_LAW = fc.asyncProperty(fc.array(anyStep, { maxLength: 25, size: "max" }), async (steps) => {
  const tree = createMemoryStorage();
  let check = (): void => undefined;
  let failure: unknown;
  const storage = await openSmallWal({
    ...tree,
    // Like LMDB, it lists keys without looking at their values.
    keys(from, to, limit) {
      const keys = Array.from(
        rowsIn(tree, from, to, false, () => 100),
        ({ key }) => ({ key, value: new Uint8Array() }),
      );
      return { rows: keys.slice(0, limit), more: keys.length > limit };
    },
    async write(batch) {
      check();
      await tree.write(batch);
      check();
    },
  });
  for (const { action, rows, counts } of steps) {
    check = () => {
      try {
        for (const count of counts) checkCount(storage, count);
      } catch (error) {
        failure ??= error;
      }
    };
    const value = Buffer.alloc(action === "write large" ? 4_096 : 1);
    const batch: StorageChange[] = rows.map(([key, isSet]) => ({ key, value: isSet ? value : undefined }));
    if (action === "damage") await storage.flush();
    if (action === "damage" && tree.records.get(batch[0]!.key) !== undefined) tree.records.set(batch[0]!.key, "");
    await (action === "flush" ? storage.flush() : storage.write(batch));
    check();
    await flushMicrotasks();
    assert.ifError(failure);
  }
  check = () => undefined;
  await storage.close();
});
