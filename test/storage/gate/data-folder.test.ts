/** The storage contract for LMDB with its WAL, plus killed processes, formats, and damaged or missing files. */
import { readFile, rm, stat, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { openDiskStorage } from "../../../lib/storage/disk.ts";
import { MARKER_FILE } from "../../../lib/storage/folder.ts";
import { WAL_FILE } from "../../../lib/storage/wal/wal-file.ts";
import { SHORT_WAL_BYTES } from "../../../lib/storage/wal/wal-segment.ts";
import { openLmdbStorage } from "../../../lib/storage/lmdb/lmdb.ts";
import { put, rowsOf, text } from "../../contract/storage-engine.ts";
import { testStorage } from "../../contract/storage.ts";
import { hexOf } from "../../support/bytes.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { burstBatch, countedBatch } from "../child.ts";
import { fillUnderLimit, folderEngine, startChild } from "../disk.ts";
import { compared } from "../../support/explained.ts";

testStorage(folderEngine("data folder", "disk"));

test("data folder: a short write fails the storage and keeps acknowledged writes", async (t) => {
  const report = await fillUnderLimit(t, "disk");
  t.like(report, { codeAfter: report.code, lost: 0, stray: 0 });
  t.true(...compared(report.acknowledged, ">", 0));
  t.regex(report.message, /^the (storage in \S+data failed|disk that holds \S+data is full) \(.*\): .* start this node again/);
});

async function isWalLong(folder: string): Promise<boolean> {
  return (await stat(join(folder, WAL_FILE))).size > SHORT_WAL_BYTES;
}

/**
 * Kills a writing child after `batches` acknowledgements; for a burst, not before the WAL is long. Returns the number of the last acknowledged
 * batch.
 */
async function killAfter(t: ExecutionContext, folder: string, batches: number, what = "count"): Promise<number> {
  const child = startChild(t, what, folder);
  t.deepEqual(await child.next(), { open: true });
  let acknowledged = -1;
  for (let line = await child.next(); line !== undefined; line = await child.next()) {
    t.true("acknowledged" in line, JSON.stringify(line));
    if ("acknowledged" in line) acknowledged = line.acknowledged;
    if (acknowledged >= batches - 1 && (what !== "burst" || (await isWalLong(folder)))) child.process.kill("SIGKILL");
  }
  t.true(...compared(acknowledged, ">=", batches - 1));
  return acknowledged;
}

// The first case is killed before any checkpoint, the others after one or during a compaction.
for (const [batches, what] of [[1], [7], [60], [400], [25, "compact"], [90, "compact"], [333, "compact"]] as const) {
  test(`data folder: killed after ${batches} batches (${what ?? "count"}), all acknowledged batches are present and none is partial`, async (t) => {
    const folder = join(await temporaryFolder(t), "data");
    const acknowledged = await killAfter(t, folder, batches, what);
    const storage = await openDiskStorage({ folder });
    t.teardown(() => storage.close());
    const last = Number(Buffer.from(storage.get("last") ?? "").toString());
    // The child's last reports may be lost, so more batches may be stored than were reported.
    t.true(last >= acknowledged, `${last} is there, ${acknowledged} was acknowledged`);
    for (let number = 0; number <= last + 2; number++) {
      for (const { key, value } of countedBatch(number).slice(0, -1)) {
        const expected = number <= last ? value : undefined;
        t.is(hexOf(storage.get(key)), hexOf(expected), key);
      }
    }
  });
}

test("data folder: a kill during a burst loses nothing, and reopening shortens the WAL", async (t) => {
  const folder = join(await temporaryFolder(t), "data");
  const acknowledged = await killAfter(t, folder, 200, "burst");
  t.true(await isWalLong(folder));
  const storage = await openDiskStorage({ folder });
  t.teardown(() => storage.close());
  t.false(await isWalLong(folder));
  const last = Number(text(storage.get("last")));
  t.true(last >= acknowledged, `${last} is there, ${acknowledged} was acknowledged`);
  for (let number = last - 79; number <= last; number++) {
    const wrong = burstBatch(number).find(({ key, value }) => key !== "last" && text(storage.get(key)) !== text(value));
    t.is(wrong?.key, undefined);
  }
});

test("data folder: format 1 opens and is upgraded, so that older programs reject it", async (t) => {
  const folder = join(await temporaryFolder(t), "data");
  const old = await openLmdbStorage({ folder });
  await old.write([put("a", "old")]);
  await old.close();
  const marker = join(folder, MARKER_FILE);
  await writeFile(marker, (await readFile(marker, "utf8")).replace('"format":15', '"format":1'));
  const storage = await openDiskStorage({ folder });
  t.like(JSON.parse(await readFile(marker, "utf8")), { format: 31 });
  await storage.write([put("b", "new")]);
  t.deepEqual(rowsOf(storage, "a", "z"), [
    ["a", "old"],
    ["b", "new"],
  ]);
  await storage.close();
});

test("data folder: a damaged or missing WAL is reported with recovery advice that works", async (t) => {
  const folder = join(await temporaryFolder(t), "data");
  await killAfter(t, folder, 3, "three");
  const path = join(folder, WAL_FILE);
  const journal = await readFile(path);
  const damaged = Buffer.from(journal);
  damaged[100]! ^= 1;
  await writeFile(path, damaged);
  const lacks = /^the data in \S+data is damaged \(its write-ahead log lacks record 1 and has record 2\): replace \S+concord-journal/;
  await t.throwsAsync(openDiskStorage({ folder }), { code: "damaged", message: lacks });
  await rm(path);
  for (let attempt = 0; attempt < 2; attempt++)
    await t.throwsAsync(openDiskStorage({ folder }), { code: "damaged", message: /\(its write-ahead log is missing\)/ });
  await writeFile(path, journal);
  const whole = await openDiskStorage({ folder });
  t.true(...compared(Number(text(whole.get("last"))), ">=", 2));
  await whole.close();
  await truncate(path, 0);
  const emptied = await openDiskStorage({ folder });
  t.true(...compared(Number(text(emptied.get("last"))), ">=", 2));
  await emptied.close();
});

test("data folder: its name may contain a dot", async (t) => {
  const folder = join(await temporaryFolder(t), "n1.example.org");
  for (const last of [undefined, "1"]) {
    const storage = await openDiskStorage({ folder });
    t.is(storage.get("k") && Buffer.from(storage.get("k")!).toString(), last);
    await storage.write([{ key: "k", value: Buffer.from("1") }]);
    await storage.close();
  }
});
