/** Free space estimates and admission control. */
import { stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { open } from "lmdb";
import { ConcordError } from "../../lib/core/errors.ts";
import { Overlay } from "../../lib/core/rows/overlay.ts";
import { spaceOf } from "../../lib/storage/disk-space.ts";
import { pageBytesOf } from "../../lib/storage/lmdb/free-pages.ts";
import { checkFreeSpace, createAdmission, estimateGrowth, hasFreeSpace } from "../../lib/storage/lmdb/free-space.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { WAL_FILE, walFile } from "../../lib/storage/wal/wal-file.ts";
import { openWalStorage } from "../../lib/storage/wal/wal-storage.ts";
import { temporaryFolder } from "../support/teardown.ts";

test("when the disk is gone, checkFreeSpace throws and hasFreeSpace does not", async (t) => {
  const folder = await temporaryFolder(t);
  const here = join(folder, "data.mdb");
  t.true(hasFreeSpace(here, 1, 1));
  t.notThrows(() => checkFreeSpace(here, 1, 1));
  const gone = join(folder, "gone", "data.mdb");
  t.true(hasFreeSpace(gone, 1, 1));
  t.throws(() => checkFreeSpace(gone, 1, 1), { code: "ENOENT" });
});

test("a reading of the free space is reused briefly, minus the admitted values", async (t) => {
  const file = join(await temporaryFolder(t), "data.mdb");
  await writeFile(file, new Uint8Array(65_536));
  let [free, asked, nowMs] = [1_000, 0, 0];
  const askFree = () => (asked++, free);
  const hasSpace = createAdmission(file, 200, askFree, () => nowMs);
  t.true(hasSpace(100, 0));
  t.true(hasSpace(100, 0));
  t.is(asked, 1);
  free = 300;
  t.true(hasSpace(100, 0), "the reading is still valid");
  nowMs = 1_000;
  t.false(hasSpace(100, 0));
  free = 1_000;
  t.true(hasSpace(100, 0), "a rejection always polls again");
  t.is(asked, 3);
  for (let i = 0; i < 10; i++) hasSpace(100, 0);
  t.is(asked, 5, "it polls as soon as the admitted values may have filled the disk");
});

test("a reading admits little, because another program may have filled the disk since", async (t) => {
  const file = join(await temporaryFolder(t), "data.mdb");
  await writeFile(file, new Uint8Array(65_536));
  for (const valueBytes of [100, 10_000, 1_000_000]) {
    let free = 1e9;
    const hasSpace = createAdmission(
      file,
      200,
      () => free,
      () => 0,
    );
    t.true(hasSpace(1, 0));
    free = 0;
    let admitted = 0;
    while (hasSpace(valueBytes, 0)) admitted += valueBytes;
    t.true(admitted <= 64 * 1024, `${admitted} bytes in values of ${valueBytes}`);
  }
});

test("the values of one batch count once each, so that a large batch rarely reads the free space", async (t) => {
  const folder = await temporaryFolder(t);
  const file = join(folder, "data.mdb");
  await writeFile(file, new Uint8Array(65_536));
  let asked = 0;
  const askFree = () => (asked++, 2_000_000);
  const storage = await openWalStorage({
    below: createMemoryStorage(),
    medium: walFile(join(folder, WAL_FILE)),
    hasSpaceFor: createAdmission(file, 200, askFree, () => 0),
    salt: [1, 1],
    damaged: (detail) => new ConcordError("damaged", detail),
    failed: (cause) => new ConcordError("storage-failed", String(cause)),
  });
  const batch = new Overlay(storage);
  let admitted = 0;
  for (; admitted < 10_000 && batch.hasSpace(1_000); admitted++) batch.set(`key${admitted}`, new Uint8Array(1_000));
  await storage.close();
  t.true(admitted > 900 && admitted <= 1_000, `the pending values take space too: ${admitted} were admitted`);
  t.true(asked < 40, `${asked} readings`);
});

test("blocks are counted in frsize where Node.js reports it", (t) => {
  const counts = { bavail: 10, blocks: 100, bsize: 1_048_576 };
  t.deepEqual(spaceOf({ ...counts, frsize: 4_096 }), { freeBytes: 40_960, totalBytes: 409_600 });
  t.deepEqual(spaceOf(counts), { freeBytes: 10_485_760, totalBytes: 104_857_600 });
});

for (const pageSize of [4_096, 16_384, 65_536])
  test(`with pages of ${pageSize} bytes, scattered changes grow the file by no more than the estimate`, async (t) => {
    const folder = await temporaryFolder(t);
    const file = join(folder, "data.mdb");
    const database = open<Buffer, number>({ path: folder, noSubdir: false, encoding: "binary", pageSize, overlappingSync: false });
    t.teardown(() => database.close());
    const [changes, valueBytes] = [300, 1_000];
    const rowsPerPage = Math.ceil(pageSize / valueBytes);
    const putEvery = (step: number): void =>
      database.transactionSync(() => {
        for (let key = 0; key < changes * rowsPerPage; key += step) database.putSync(key, Buffer.alloc(valueBytes, step));
      });
    putEvery(1);
    t.is(pageBytesOf(file), pageSize);
    const [before, estimate] = [(await stat(file)).size, estimateGrowth(file, changes, changes * valueBytes)];
    putEvery(rowsPerPage);
    const growth = (await stat(file)).size - before;
    t.true(growth > 0.9 * changes * pageSize && growth <= estimate, `grew by ${growth}, estimated ${estimate}`);
  });
