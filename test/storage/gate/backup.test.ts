/** Online copies of a storage under writes: backups and compaction, and how damaged or misplaced files are rejected. */
import { readdir, readFile, stat, writeFile, mkdir } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import type { Storage, StorageChange } from "../../../lib/core/ports.ts";
import { Prng } from "../../../lib/sim/prng.ts";
import { backupOf } from "../../../lib/storage/backup/backup.ts";
import { piecesIn, PieceWriter } from "../../../lib/storage/backup/backup-format.ts";
import { openDiskStorage } from "../../../lib/storage/disk.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { restoreBackup } from "../../../lib/storage/backup/restore.ts";
import { withCopies, type CopiedStorage } from "../../../lib/storage/backup/online-copy.ts";
import { writeWholeFile } from "../../../lib/storage/atomic-file.ts";
import { put, remove, rowsOf, text } from "../../contract/storage-engine.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { including } from "../../support/explained.ts";

const never = new AbortController().signal;

/** Writes batches that put their number in the first and the last key, and overwrite or remove random rows. */
class Writer {
  readonly #storage: Storage;
  readonly #prng: Prng;
  readonly batches: StorageChange[][] = [];
  acknowledged = 0;

  constructor(storage: Storage, seed: string) {
    this.#storage = storage;
    this.#prng = new Prng(seed);
  }

  async write(rows = this.#prng.below(60)): Promise<void> {
    const number = String(this.batches.length + 1);
    const keys = new Set(Array.from({ length: rows }, () => `key ${this.#prng.below(5_000)}`));
    const changes = Array.from(keys, (key) => (this.#prng.chance(0.3) ? remove(key) : put(key, number.repeat(this.#prng.below(300)))));
    this.batches.push([put("a first", number), ...changes, put("z last", number)]);
    await this.#storage.write(this.batches.at(-1)!);
    this.acknowledged++;
  }

  /** The expected rows after `count` batches. */
  after(count: number): [string, string][] {
    const rows = new Map<string, string>();
    for (const { key, value } of this.batches.slice(0, count).flat()) {
      if (value === undefined) rows.delete(key);
      else rows.set(key, text(value)!);
    }
    return [...rows].sort(([a], [b]) => (a < b ? -1 : 1));
  }
}

/** Writes two batches at a time until `work` is done. */
async function whileWriting<T>(writer: Writer, work: Promise<T>): Promise<T> {
  let isOver = false;
  const done = work.finally(() => (isOver = true));
  while (!isOver) {
    await Promise.all([writer.write(), writer.write()]);
    await sleep(5);
  }
  return done;
}

async function filled(t: ExecutionContext, engine: "memory" | "disk", seed: string) {
  const storage = engine === "memory" ? createMemoryStorage() : await openDiskStorage({ folder: join(await temporaryFolder(t), "data") });
  t.teardown(() => storage.close());
  const copied = withCopies(storage);
  const writer = new Writer(copied, seed);
  for (let i = 0; i < 20; i++) await writer.write(400);
  return { storage, copied, writer };
}

function backup(storage: CopiedStorage) {
  return backupOf({ storage, name: "node1", nowMs: Date.UTC(2026, 0, 2), stopping: never, heal: async () => undefined });
}

for (const engine of ["memory", "disk"] as const) {
  test(`a backup of ${engine} under writes is a consistent snapshot with every earlier acknowledged write`, async (t) => {
    const { copied, writer } = await filled(t, engine, engine);
    const folder = await temporaryFolder(t);
    for (const round of [1, 2]) {
      const [before, file, data] = [writer.acknowledged, join(folder, `${round}.backup`), join(folder, `${round}`)];
      const bytes = await whileWriting(writer, writeWholeFile(file, backup(copied)));
      t.is((await stat(file)).size, bytes);
      t.like(await restoreBackup({ file, folder: data, stopping: never }), { node: "node1", begun: "2026-01-02T00:00:00.000Z", format: 3 });
      const restored = await openDiskStorage({ folder: data });
      const last = Number(text(restored.get("z last")));
      t.true(last >= before && last <= writer.batches.length, `${last} is there, ${before} were acknowledged`);
      t.deepEqual(rowsOf(restored, "", "\xff", 10_000), writer.after(last));
      await restored.close();
    }
    t.deepEqual(rowsOf(copied, "", "\xff", 10_000), writer.after(writer.batches.length));
  });
}

test("compaction under writes shrinks the data file and keeps its contents", async (t) => {
  const folder = join(await temporaryFolder(t), "data");
  const large = await openDiskStorage({ folder });
  await large.write(Array.from({ length: 200 }, (_, i) => put(`large ${i}`, "x".repeat(20_000))));
  await large.write(Array.from({ length: 200 }, (_, i) => remove(`large ${i}`)));
  await large.close();
  const storage = await openDiskStorage({ folder });
  t.teardown(() => storage.close());
  const writer = new Writer(storage, "compact");
  for (let i = 0; i < 10; i++) await writer.write(400);
  const { bytes, freeBytes } = storage.usage()!;
  t.true(freeBytes > bytes / 2, `${freeBytes} of ${bytes}`);
  const { bytesBefore, bytesAfter } = await whileWriting(writer, storage.compact(never));
  t.is(bytesBefore, bytes);
  t.true(bytesAfter < bytesBefore / 2, `${bytesBefore} before, ${bytesAfter} after`);
  await writer.write();
  t.deepEqual(rowsOf(storage, "", "\xff", 10_000), writer.after(writer.batches.length));
  await whileWriting(writer, storage.compact(never));
  const [first, second] = await Promise.allSettled([storage.compact(never), storage.compact(never), storage.close()]);
  t.like(second, { status: "rejected", reason: { code: "overloaded" } });
  // It may already have finished.
  if (first.status === "rejected") t.like(first.reason, { code: "stopping" });
  const again = await openDiskStorage({ folder });
  t.deepEqual(rowsOf(again, "", "\xff", 10_000), writer.after(writer.batches.length));
  await again.close();
  t.deepEqual((await readdir(folder)).sort(), ["concord-format.json", "concord-journal", "data.mdb", "lock.mdb"]);
});

test("a truncated, corrupted or extended backup is rejected", async (t) => {
  const { copied } = await filled(t, "memory", "damage");
  const parts: Buffer[] = [];
  for await (const part of backup(copied)) parts.push(part);
  const whole = Buffer.concat(parts);
  const problemOf = async (bytes: Buffer): Promise<string> => {
    try {
      // Split the stream into chunks of arbitrary size.
      const source = async function* () {
        for (let at = 0; at < bytes.length; at += 70_001) yield bytes.subarray(at, at + 70_001);
      };
      let pieces = 0;
      for await (const { rows } of piecesIn(source())) pieces += rows.length >= 0 ? 1 : 0;
      return `${pieces} sound pieces`;
    } catch (error) {
      return (error as { code?: string }).code ?? String(error);
    }
  };
  t.is(await problemOf(whole), `${parts.length + 1} sound pieces`);
  const prng = new Prng("damage");
  const ends = parts.map((_, i) => Buffer.concat(parts.slice(0, i)).length);
  for (const end of [...ends, ...Array.from({ length: 30 }, () => prng.below(whole.length))])
    t.is(await problemOf(whole.subarray(0, end)), "damaged", `cut off at ${end}`);
  for (let i = 0; i < 60; i++) {
    const at = i < 30 ? 17 + i : 17 + prng.below(whole.length - 17);
    const flipped = Buffer.from(whole);
    flipped[at]! ^= 1 << prng.below(8);
    t.is(await problemOf(flipped), "damaged", `a bit at ${at}`);
  }
  const [first = whole, second = whole, ...others] = parts;
  t.is(await problemOf(Buffer.concat([whole, Buffer.alloc(1)])), "damaged");
  t.is(await problemOf(Buffer.concat([whole, whole])), "damaged");
  t.is(await problemOf(Buffer.concat([first, ...others])), "damaged", "without its second piece");
  t.is(await problemOf(Buffer.concat([first, second, second, ...others])), "damaged", "with its second piece twice");
  t.is(await problemOf(Buffer.from('{"key":"hello","value":"world"}\n')), "foreign");
  t.is(await problemOf(Buffer.from("Concord backup 2\nwhatever comes then")), "newer-format");
  t.is(await problemOf(Buffer.concat([first, second, new PieceWriter().failed("the node is stopping")])), "storage-failed");
});

test("a backup repairs an unreadable row first, or fails", async (t) => {
  const storage = createMemoryStorage();
  const copied = withCopies(storage);
  const rows = Array.from({ length: 3_000 }, (_, i) => put(`key ${i}`, "value"));
  await copied.write(rows);
  const damage = (): void => storage.records.set("key 1500", "no record");
  const countWith = async (heal: () => Promise<void>): Promise<number> => {
    const options = { storage: copied, name: "node1", nowMs: 0, stopping: never, heal };
    let count = 0;
    for await (const piece of piecesIn(backupOf(options))) count += piece.rows.length;
    return count;
  };
  damage();
  await t.throwsAsync(
    countWith(async () => undefined),
    { code: "damaged" },
  );
  t.is(await countWith(() => copied.write([put("key 1500", "value")])), rows.length);
});

test("an online copy finishes although large batches are always in flight", async (t) => {
  const copied = withCopies({ ...createMemoryStorage(), write: () => new Promise(() => undefined) });
  void copied.write(Array.from({ length: 5_000 }, (_, i) => put(`key ${i}`, "value")));
  const copy = copied.beginCopy();
  let parts = 1;
  let last = copy.next();
  for (; !last.isLast && parts < 20; parts++) last = copy.next();
  t.true(last.isLast);
  t.is(last.rows.length, 5_000);
  t.true(
    last.rows.every(({ value }) => value === undefined),
    "none of them is there",
  );
});

test("writeWholeFile is atomic and never overwrites a file", async (t) => {
  const folder = await temporaryFolder(t);
  const path = join(folder, "file");
  const parts = async function* (error?: Error) {
    yield Buffer.from("one ");
    t.false(...including(await readdir(folder), "file"));
    if (error !== undefined) throw error;
    yield Buffer.from("two");
  };
  // Temporary files of a dead process and of a live one.
  await writeFile(join(folder, ".file.unfinished-999999999"), "");
  await writeFile(join(folder, `.file.unfinished-${process.ppid}`), "");
  const drafts = [`.file.unfinished-${process.ppid}`];
  await t.throwsAsync(writeWholeFile(path, parts(new Error("gone"))), { message: "gone" });
  t.deepEqual(await readdir(folder), drafts);
  t.is(await writeWholeFile(path, parts()), 7);
  t.is(await readFile(path, "utf8"), "one two");
  await t.throwsAsync(writeWholeFile(path, parts()), { code: "invalid", message: /file already exists: name a new file$/ });
  await t.throwsAsync(writeWholeFile(join(folder, "no", "file"), parts()), { code: "invalid", message: /there is no such folder$/ });
  t.deepEqual(await readdir(folder), [...drafts, "file"]);
});

test("a restore needs an empty folder, and leaves it unchanged on failure", async (t) => {
  const home = await temporaryFolder(t);
  const { copied } = await filled(t, "memory", "restore");
  const [file, cut, folder] = ["whole", "cut", "data"].map((name) => join(home, name)) as [string, string, string];
  await writeWholeFile(file, backup(copied));
  await writeFile(cut, (await readFile(file)).subarray(0, -1));
  const restore = (from: string, to = folder, stopping = never) => restoreBackup({ file: from, folder: to, stopping });
  await t.throwsAsync(restore(cut), { code: "damaged", message: /cut is damaged: it is truncated/ });
  await t.throwsAsync(restore(join(home, "none")), { code: "invalid", message: /none cannot be read: there is no such file$/ });
  await t.throwsAsync(restore(home), { code: "invalid", message: /whole cannot be read: it is a folder|cannot be read: it is a folder/ });
  await t.throwsAsync(restore(file, home), { code: "invalid", message: /holds \w+: name a new folder, or an empty one$/ });
  await t.throwsAsync(restore(file, cut), { code: "invalid" });
  await t.throwsAsync(restore(file, folder, AbortSignal.abort(new Error("stopped"))), { message: "stopped" });
  t.deepEqual((await readdir(home)).sort(), ["cut", "whole"]);
  // The remains of a restore that was killed near its end.
  await mkdir(join(folder, ".concord-restore"), { recursive: true });
  await writeFile(join(folder, "data.mdb"), "half");
  await restore(file);
  t.deepEqual((await readdir(folder)).sort(), ["concord-format.json", "data.mdb"]);
  await t.throwsAsync(restore(file), { code: "invalid" });
});

test("an online copy finishes although writers outpace its usual part size", async (t) => {
  const storage = withCopies(createMemoryStorage());
  const copy = storage.beginCopy();
  const copied = createMemoryStorage();
  let isLast = false;
  for (let round = 0; round < 8 && !isLast; round++) {
    await storage.write(Array.from({ length: 1_500 }, (_, i) => put(`key ${i % 2 === 0 ? i : 10_000 + 1_500 * round + i}`, String(round))));
    const part = copy.next();
    await copied.write(part.rows);
    ({ isLast } = part);
  }
  t.true(isLast);
  t.is(rowsOf(copied, "", "z").join(), rowsOf(storage, "", "z").join());
});
