/** The counts that the storage remembers: they are exact, and their memory is bounded. */
import test from "ava";
import type { StorageCount } from "../../../lib/core/ports.ts";
import { createKeyOrder } from "../../../lib/storage/memory/key-order.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { BLOCKS, CountBlocks } from "../../../lib/storage/wal/count-blocks.ts";
import { compared } from "../../support/explained.ts";
import { holds } from "../../support/property.ts";
import { countInSmallSteps } from "../../support/small-steps.ts";
import { COUNT_LAW, openSmallWal } from "../count-law.ts";

test.serial("counts equal a plain walk, through checkpoints, large batches and damage", async (t) => {
  t.teardown(countInSmallSteps());
  await holds(t, COUNT_LAW, { numRuns: 200 });
});

test.serial("a row that has vanished is no longer counted once any damage was seen", async (t) => {
  t.teardown(countInSmallSteps());
  const tree = createMemoryStorage();
  const storage = await openSmallWal(tree);
  await storage.write([..."abcdefgh"].map((name) => ({ key: `e${name}`, value: Buffer.from(name) })));
  await storage.flush();
  t.is(storage.count!("e", "f", 100).count, 8);
  await tree.write([{ key: "eb", value: undefined }]);
  tree.records.set("eg", "");
  t.throws(() => storage.range("e", "f", 100), { code: "damaged" });
  t.is(storage.count!("e", "f", 100).count, 7);
});

/** Blocks over sorted keys. `passed`: the rows that they have had counted. */
function createBlocks() {
  const [blocks, order, usage] = [new CountBlocks(), createKeyOrder(), { passed: 0 }];
  const countRows = (from: string, to: string, limit: number): StorageCount => {
    const part = order.count(from, to, limit);
    usage.passed += part.count;
    return part;
  };
  const change = (key: string, isRemoval: boolean): void => {
    blocks.follow(key, isRemoval, () => isRemoval);
    if (isRemoval) order.remove(key);
    else order.add(key);
  };
  return { blocks, usage, change, count: (from: string, to: string) => blocks.count(countRows, from, to, Infinity, Infinity).count };
}

const keyAt = (number: number): string => `e${String(number).padStart(8, "0")}`;

test.serial("a sliding window needs no more memory after a million moves", (t) => {
  const { blocks, change, count } = createBlocks();
  const width = 5_000;
  for (let at = 0; at < width; at++) change(keyAt(at), false);
  count("e", "f");
  const firstBytes = blocks.bytes;
  let wrong = 0;
  for (let at = 0; at < 1_000_000; at++) {
    change(keyAt(at + width), false);
    change(keyAt(at), true);
    if (at % 50 === 0 && count(at % 100 === 0 ? "e" : keyAt(at + 1), keyAt(at + width)) !== width - 1) wrong++;
  }
  t.is(wrong, 0);
  t.true(...compared(blocks.bytes, "<", 3 * firstBytes));
});

test.serial("at their bound on memory the blocks grow, and still save a walk", (t) => {
  const { bytesMax } = BLOCKS;
  t.teardown(() => void (BLOCKS.bytesMax = bytesMax));
  BLOCKS.bytesMax = 16 * 1024;
  const { blocks, usage, change, count } = createBlocks();
  for (let at = 0; at < 100_000; at++) change(keyAt(at), false);
  t.is(count("e", "f"), 100_000);
  usage.passed = 0;
  t.is(count("e", keyAt(54_321)), 54_321);
  t.true(...compared(usage.passed, "<", 10_000));
  t.true(...compared(blocks.bytes, "<=", BLOCKS.bytesMax));
});

test.serial("many small ranges stay within the bound too", (t) => {
  const { bytesMax } = BLOCKS;
  t.teardown(() => void (BLOCKS.bytesMax = bytesMax));
  BLOCKS.bytesMax = 16 * 1024;
  const { blocks, change, count } = createBlocks();
  for (let at = 0; at < 60_000; at++) change(keyAt(at), false);
  for (let at = 0; at < 60_000; at += 200) t.true(count(keyAt(at), keyAt(at + 150)) === 150 && blocks.bytes <= BLOCKS.bytesMax);
});
