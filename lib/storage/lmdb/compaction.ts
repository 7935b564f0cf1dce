/**
 * Online compaction of the data file. LMDB reuses free pages, but never returns them to the file system.
 *
 * All rows are copied to a new file in a subfolder while the old file stays in use (backup/online-copy.ts). LMDB writes pause for the last
 * rows, typically tens of milliseconds; the WAL accepts client writes meanwhile. The new file is then renamed over the old one, so a crash
 * leaves one complete file. The rename is synced before the next write, or a power loss could bring back the old file without that write.
 *
 * Compaction does not start without enough free space, and aborts if the disk fills up.
 */
import { mkdir, open, rm } from "node:fs/promises";
import { join } from "node:path";
import { renameSync } from "node:fs";
import { ConcordError } from "../../core/errors.ts";
import type { Storage, StorageChange } from "../../core/ports.ts";
import { diskSpace } from "../disk-space.ts";
import { syncFile, syncFolder } from "../fsync.ts";
import { nextRound } from "../next-round.ts";
import { diskBytes } from "./free-space.ts";
import { readUsage, type FileUsage } from "./free-pages.ts";
import { DATA_FILE } from "./probe.ts";
import { reserveLeft } from "./reserve.ts";
import type { KeyedStorage } from "./record.ts";
import { withCopies, type RunningCopy } from "../backup/online-copy.ts";

/** One open LMDB database. */
export interface LmdbHandle extends KeyedStorage {
  /** A read or write has found the tree damaged. */
  readonly isDamaged: () => boolean;
  /** The rows in the form that they have in the file. */
  readonly stored: Storage;
}

/** Says when searches are verified (search-check.ts): always, until the node replaces the function. */
export interface Searches {
  areChecked: () => boolean;
}

/** Awaited after each slice (core/pace.ts), with the number of rows that it has read. */
type AfterSlice = (tookMs: number, rows: number) => Promise<void>;

export interface CompactableStorage extends KeyedStorage {
  readonly searches: Searches;
  /**
   * Rejects with `disk-full`, with `overloaded` if a compaction is running, or with the storage's error. The data is unchanged then.
   * `source`: the rows of the new file, for a migration. Nothing may be written meanwhile.
   */
  readonly compact: (stopping: AbortSignal, rest?: AfterSlice, source?: Storage) => Promise<Compaction>;
  /** The file as LMDB holds it, until the next compaction. */
  readonly stored: () => Storage;
  /** Undefined if the data file has an unknown LMDB version. */
  readonly usage: () => DataFileUsage | undefined;
}

export interface DataFileUsage extends FileUsage {
  /** The rows written since the storage was opened. */
  readonly writtenRows: number;
}

export interface Compaction {
  readonly bytesBefore: number;
  readonly bytesAfter: number;
}

export interface CompactableOptions {
  readonly first: LmdbHandle;
  readonly searches: Searches;
  /** The folder of `first`. */
  readonly folder: string;
  readonly openLmdb: (folder: string, isLoading?: boolean) => Promise<LmdbHandle>;
  /** Called after the database is closed for the last time. */
  readonly release: (isDamaged: boolean) => Promise<void>;
}

/** Hidden, so that a folder with nothing else in it counts as empty. */
const NEW_FOLDER = ".concord-compaction";

/** Writes pause while this many rows are copied. */
const LAST_ROWS = 4_096;
/** One batch for the new file costs the main thread a few milliseconds. */
const BATCH_ROWS = 2_048;
const BATCH_BYTES = 1024 * 1024;

/** Kept free for writes to the old file: at most a quarter of the disk, and less if the old file has free pages. */
const RESERVE_BYTES = 64 * 1024 * 1024;
/** The new file may be this much larger than the used part of the old one, whose pages may be fuller. */
const LARGER_SHARE = 1.25;

export async function createCompactable(options: CompactableOptions): Promise<CompactableStorage> {
  const { first, folder, openLmdb, release } = options;
  const file = join(folder, DATA_FILE);
  const newFolder = join(folder, NEW_FOLDER);
  let lmdb = first;
  let storage = withCopies(first);
  const writes = new Set<Promise<void>>();
  /** While it is set, writes wait for it. */
  let gate: Promise<void> | undefined;
  let compacting: Promise<Compaction> | undefined;
  let closing: Promise<void> | undefined;
  let writtenRows = 0;
  const closed = new AbortController();

  /** Copies the last rows and replaces the old file. Writes must be paused. */
  const replace = async (copy: RunningCopy, fresh: LmdbHandle): Promise<void> => {
    await Promise.allSettled(writes);
    for (let isLast = false; !isLast;) {
      const part = copy.next();
      ({ isLast } = part);
      await fresh.write(part.rows);
    }
    // LMDB does not sync the first pages of a new file.
    await syncFile(join(newFolder, DATA_FILE));
    // Windows cannot rename or replace an open file. An idle database closes and opens without waiting for I/O, so everything up to the reopening runs
    // in this one task, and no read can find the storage closed.
    await nextRound();
    await Promise.all([lmdb.close(), fresh.close()]);
    try {
      renameSync(join(newFolder, DATA_FILE), file);
    } finally {
      lmdb = await openLmdb(folder);
      storage = withCopies(lmdb);
    }
    await syncFolder(folder);
  };

  const compact = async (stopping: AbortSignal, rest: AfterSlice, source?: Storage): Promise<Compaction> => {
    const before = readUsage(file);
    if (before === undefined) throw new ConcordError("storage-failed", `${file} has an unknown LMDB format version`);
    const reserve = Math.max(reserveLeft(folder), Math.min(RESERVE_BYTES, diskBytes(folder) / 4) - before.freeBytes / 2);
    checkSpace(folder, reserve + LARGER_SHARE * (before.bytes - before.freeBytes));
    // Freeing a large file can take a second. This handle moves that work from the rename to a worker thread, except on Windows, where it would block the rename.
    const oldFile = process.platform === "win32" ? undefined : await open(file);
    const copied = source === undefined ? storage : withCopies(source);
    const copy = copied.beginCopy();
    let fresh: LmdbHandle | undefined;
    try {
      await rm(newFolder, { recursive: true, force: true });
      await mkdir(newFolder, { mode: 0o700 });
      fresh = await openLmdb(newFolder, true);
      while (copy.left === undefined || copy.left > LAST_ROWS) {
        for (const signal of [stopping, closed.signal]) signal.throwIfAborted();
        checkSpace(folder, reserve);
        await copySome(copy, fresh, rest);
      }
      let letIn = (): void => undefined;
      gate = new Promise((resolve) => (letIn = resolve));
      try {
        await replace(copy, fresh);
      } finally {
        gate = undefined;
        letIn();
      }
      return { bytesBefore: before.bytes, bytesAfter: readUsage(file)?.bytes ?? 0 };
    } finally {
      copied.endCopy(copy);
      await oldFile?.close();
      await fresh?.close();
      await rm(newFolder, { recursive: true, force: true });
    }
  };

  const close = async (): Promise<void> => {
    closed.abort(new ConcordError("stopping", "the storage is closed"));
    await compacting?.catch(() => undefined);
    await lmdb.close();
    await release(lmdb.isDamaged());
  };

  // Remove the remains of an interrupted compaction.
  await rm(newFolder, { recursive: true, force: true });
  return {
    searches: options.searches,
    stored: () => lmdb.stored,
    get: (key) => lmdb.get(key),
    range: (from, to, limit) => lmdb.range(from, to, limit),
    rangeBack: (from, to, limit) => lmdb.rangeBack!(from, to, limit),
    count: (from, to, limit) => lmdb.count!(from, to, limit),
    keys: (from, to, limit) => lmdb.keys!(from, to, limit),
    async write(batch) {
      while (gate !== undefined) await gate;
      const written = storage.write(batch);
      writtenRows += batch.length;
      writes.add(written);
      await written.finally(() => writes.delete(written));
    },
    close: () => (closing ??= close()),
    compact(stopping, rest = () => nextRound(), source) {
      if (closing !== undefined) return Promise.reject(new ConcordError("stopping", "the storage is closed"));
      if (compacting !== undefined) return Promise.reject(new ConcordError("overloaded", "the data file is already being compacted"));
      compacting = compact(stopping, rest, source).finally(() => (compacting = undefined));
      return compacting;
    },
    usage() {
      const usage = readUsage(file);
      return usage && { ...usage, writtenRows };
    },
  };
}

/** Reads rows in parts, pausing in between, and writes them as one batch. */
async function copySome(copy: RunningCopy, fresh: Storage, rest: AfterSlice): Promise<void> {
  const rows: StorageChange[] = [];
  let bytes = 0;
  while (rows.length < BATCH_ROWS && bytes < BATCH_BYTES && copy.left !== 0) {
    const begunMs = performance.now();
    const part = copy.next();
    for (const { key, value } of part.rows) {
      bytes += key.length + (value?.length ?? 0);
      rows.push({ key, value });
    }
    await rest(performance.now() - begunMs, part.rows.length);
  }
  const begunMs = performance.now();
  const written = fresh.write(rows);
  await Promise.all([written, rest(performance.now() - begunMs, 0)]);
}

/** Throws `disk-full` if the disk has fewer than `needed` bytes free. */
function checkSpace(folder: string, needed: number): void {
  const free = diskSpace(folder).freeBytes;
  if (free >= needed) return;
  const [freeMiB, neededMiB] = [free, needed].map((bytes) => Math.ceil(bytes / 2 ** 20));
  throw new ConcordError(
    "disk-full",
    `compaction needs ${neededMiB} MiB of free space on the disk of ${folder}, but only ${freeMiB} MiB are free`,
  );
}
