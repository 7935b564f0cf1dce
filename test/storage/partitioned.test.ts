/** The WAL and the data folder under the rows of partitions. */
import { cp } from "node:fs/promises";
import test from "ava";
import { indexAt, META } from "../../lib/core/data/layout.ts";
import { prefixOf } from "../../lib/core/partitions/partition-rows.ts";
import type { StorageBatch } from "../../lib/core/ports.ts";
import { RowPack } from "../../lib/core/rows/row-pack.ts";
import { openDiskStorage } from "../../lib/storage/disk.ts";
import { blockAt } from "../../lib/storage/row-format/index-block.ts";
import { TranslatedStorage } from "../../lib/storage/row-format/translated-storage.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { checkpoint } from "../../lib/storage/wal/checkpoint.ts";
import { Memtable } from "../../lib/storage/wal/memtable.ts";
import { put as row } from "../contract/storage-engine.ts";
import { createPartitions, keysUpTo, persist, put, reopen } from "../support/partitions.ts";
import { rowsOf } from "../support/stores.ts";
import { temporaryFolder } from "../support/teardown.ts";

test("the WAL replays a drop, and a new copy of the same partition", async (t) => {
  const [folder, crashed] = [await temporaryFolder(t), await temporaryFolder(t)];
  const first = await openDiskStorage({ folder });
  const filled = await createPartitions(first, 2);
  for (const key of keysUpTo(100)) put(filled, key);
  await persist(filled);
  await first.close();

  const storage = await openDiskStorage({ folder });
  const { stores } = await reopen(storage, 2);
  for (const key of keysUpTo(20)) put(stores, key, "2");
  await persist(stores);
  stores.drop(0);
  while (stores.isDropping) {
    stores.dropSlice(16);
    await persist(stores);
  }
  stores.create(0).put("returned", { contentType: "", value: Buffer.from("3"), expiresAtMs: 0 }, 5);
  await persist(stores);
  const expected = [...rowsOf(storage, "P")];
  // Nothing is being written, so the copy is what a crash would leave: the old rows in LMDB, and their removal only in the WAL.
  await cp(folder, crashed, { recursive: true, filter: (path) => !path.endsWith("lock.mdb") });
  await storage.close();

  const replayed = await openDiskStorage({ folder: crashed });
  const opened = await reopen(replayed, 2);
  t.deepEqual([...rowsOf(replayed, "P")], expected);
  t.deepEqual([opened.rebuilt.size, opened.healed.size, opened.stores.get(0)!.keyCount], [0, 0, 1]);
  await replayed.close();
});

test("between the parts of a checkpoint, each changed partition lacks its keystone, and the others keep theirs", async (t) => {
  const storage = createMemoryStorage();
  const keystones = [0, 1, 255].map((partition) => prefixOf(partition) + META);
  await storage.write(keystones.map((key) => row(key, "old")));
  const table = new Memtable();
  for (const partition of [0, 255]) table.apply(RowPack.of(["ea", "eb", META].map((key) => row(prefixOf(partition) + key, "new"))));
  const states: string[] = [];
  const write = async (batch: StorageBatch): Promise<void> => {
    await storage.write(batch);
    states.push(keystones.map((key) => String(storage.get(key) ?? "none")).join());
  };
  await checkpoint({ below: { ...storage, write }, keystone: META, rangeRows: 1 }, table, []);
  t.deepEqual(states, [...new Array<string>(3).fill("none,old,none"), "new,old,new"]);
});

test("index rows of a partition that come and go between checkpoints never reach LMDB", async (t) => {
  const at = (counter: number): string => prefixOf(7) + indexAt("aaaaaaaa", counter);
  const table = new Memtable();
  for (let n = 1; n <= 100; n++) table.apply(RowPack.of([row(at(n), "k"), ...(n > 1 ? [{ key: at(n - 1), value: undefined }] : [])]));
  const file = createMemoryStorage();
  const written: string[] = [];
  const write = (batch: StorageBatch) => (written.push(...Array.from(batch, ({ key }) => key)), file.write(batch));
  await checkpoint({ below: new TranslatedStorage({ ...file, write }) }, table, []);
  t.deepEqual(written, [blockAt(at(100))]);
  t.false(table.mayKnow(`${prefixOf(7)}x`, `${prefixOf(7)}y`));
});
