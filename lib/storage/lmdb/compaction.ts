/**
 * Lets the data file shrink while it is in use. What was deleted leaves free pages in it, which are used again but never given back to the disk.
 *
 * All rows are copied into a new file, in a folder of its own beside the old one, while that goes on to be read and written (running-copy.ts). For the last of them
 * writes are held up, some hundredths of a second; clients do not notice, because the journal takes what they write. Then the new file takes the name of
 * the old one. Until that moment the old one has everything, and from then on the new one: a crash leaves one of them, whole. The rename is on the disk
 * before the next write is: else a power loss could bring the old file back without it.
 *
 * The new file is no larger than what it holds. Without room for it on the disk nothing is begun, and it is given up when others fill the disk meanwhile.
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
import { rest, withCopies, type RunningCopy } from "../backup/online-copy.ts";

/** A file and its lock. */
export interface Tree extends Storage {
  /** A write has found it damaged. */
  readonly isDamaged: boolean;
}

export interface CompactableStorage extends Storage {
  /** Rejects with ConcordError, and leaves everything as it was then: `disk-full`, `overloaded` while it runs, or what the storage rejects with. */
  readonly compact: (stopping: AbortSignal) => Promise<Compaction>;
  /** Of the data file. Undefined when it is not of the version that is known here. */
  readonly usage: () => FileUsage | undefined;
}

export interface Compaction {
  readonly bytesBefore: number;
  readonly bytesAfter: number;
}

export interface CompactableOptions {
  readonly first: Tree;
  /** That of `first`. */
  readonly folder: string;
  readonly openTree: (folder: string) => Promise<Tree>;
  /** Called when the last tree is closed. */
  readonly release: (isDamaged: boolean) => Promise<void>;
}

/** Hidden, so that a folder that has nothing else counts as empty. */
const NEW_FOLDER = ".concord-compaction";

/** For so many rows writes are held up. */
const LAST_ROWS = 4_096;
/** A batch of the new file: to hand it over takes this thread some milliseconds, in two parts. */
const BATCH_ROWS = 2_048;
const BATCH_BYTES = 1024 * 1024;

/** Left to the disk at any time, or a quarter of it: the old file has to take writes meanwhile, which need less of the disk where deletions have left room in it. */
const RESERVE_BYTES = 64 * 1024 * 1024;
/** By so much the new file may be larger than what is used of the old one, of which many pages may be fuller. */
const LARGER_SHARE = 1.25;

export async function createCompactable(options: CompactableOptions): Promise<CompactableStorage> {
  const { first, folder, openTree, release } = options;
  const [file, newFolder] = [join(folder, DATA_FILE), join(folder, NEW_FOLDER)];
  let [tree, storage] = [first, withCopies(first)];
  const writes = new Set<Promise<void>>();
  /** While it is there, writes wait for it. */
  let gate: Promise<void> | undefined;
  let compacting: Promise<Compaction> | undefined;
  let closing: Promise<void> | undefined;
  const closed = new AbortController();

  /** Resolves when the new file is the file, with all that the old one held. Nobody writes meanwhile. */
  const replace = async (copy: RunningCopy, fresh: Tree): Promise<void> => {
    await Promise.allSettled(writes);
    for (let isLast = false; !isLast;) {
      const part = copy.next();
      ({ isLast } = part);
      await fresh.write(part.rows);
    }
    // lmdb leaves the first pages of a file to the system.
    await syncFile(join(newFolder, DATA_FILE));
    // Windows cannot rename or replace an open file. An idle database closes and opens without waiting for I/O, so everything up to the reopening runs
    // in this one task, and no read can find the storage closed.
    await nextRound();
    await Promise.all([tree.close(), fresh.close()]);
    try {
      renameSync(join(newFolder, DATA_FILE), file);
    } finally {
      tree = await openTree(folder);
      storage = withCopies(tree);
    }
    await syncFolder(folder);
  };

  const compact = async (stopping: AbortSignal): Promise<Compaction> => {
    const before = readUsage(file);
    if (before === undefined) throw new ConcordError("storage-failed", `${file} is of a version of lmdb that is not known here`);
    const reserve = Math.max(reserveLeft(folder), Math.min(RESERVE_BYTES, diskBytes(folder) / 4) - before.freeBytes / 2);
    checkRoom(folder, reserve + LARGER_SHARE * (before.bytes - before.freeBytes));
    // Freeing a large file can take a second. This handle moves that work from the rename to a worker thread, except on Windows, where it would block the rename.
    const oldFile = process.platform === "win32" ? undefined : await open(file);
    const copied = storage;
    const copy = copied.beginCopy();
    let fresh: Tree | undefined;
    try {
      await rm(newFolder, { recursive: true, force: true });
      await mkdir(newFolder, { mode: 0o700 });
      fresh = await openTree(newFolder);
      while (copy.left === undefined || copy.left > LAST_ROWS) {
        for (const signal of [stopping, closed.signal]) signal.throwIfAborted();
        checkRoom(folder, reserve);
        await copySome(copy, fresh);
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
    await tree.close();
    await release(tree.isDamaged);
  };

  // What a crash has left.
  await rm(newFolder, { recursive: true, force: true });
  return {
    get: (key) => tree.get(key),
    range: (from, to, limit) => tree.range(from, to, limit),
    rangeBack: (from, to, limit) => tree.rangeBack!(from, to, limit),
    count: (from, to, limit) => tree.count!(from, to, limit),
    async write(batch) {
      while (gate !== undefined) await gate;
      const written = storage.write(batch);
      writes.add(written);
      await written.finally(() => writes.delete(written));
    },
    close: () => (closing ??= close()),
    compact(stopping) {
      if (closing !== undefined) return Promise.reject(new ConcordError("stopping", "the storage is closed"));
      if (compacting !== undefined) return Promise.reject(new ConcordError("overloaded", "the data file is being compacted already"));
      compacting = compact(stopping).finally(() => (compacting = undefined));
      return compacting;
    },
    usage: () => readUsage(file),
  };
}

/** Reads rows in parts, with rests in between, and writes them together. */
async function copySome(copy: RunningCopy, fresh: Storage): Promise<void> {
  const rows: StorageChange[] = [];
  let bytes = 0;
  while (rows.length < BATCH_ROWS && bytes < BATCH_BYTES && copy.left !== 0) {
    const begunMs = performance.now();
    const part = copy.next();
    for (const { key, value } of part.rows) {
      bytes += key.length + (value?.length ?? 0);
      rows.push({ key, value });
    }
    await rest(performance.now() - begunMs);
  }
  const begunMs = performance.now();
  const written = fresh.write(rows);
  await Promise.all([written, rest(performance.now() - begunMs)]);
}

/** Throws `disk-full`. */
function checkRoom(folder: string, needed: number): void {
  const free = diskSpace(folder).freeBytes;
  if (free >= needed) return;
  const [freeMiB, neededMiB] = [free, needed].map((bytes) => Math.ceil(bytes / 2 ** 20));
  throw new ConcordError(
    "disk-full",
    `to compact the data, ${neededMiB} MiB have to be free on the disk of ${folder}, and there are ${freeMiB}`,
  );
}
