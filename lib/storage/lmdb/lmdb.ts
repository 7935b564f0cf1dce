/**
 * The tree on disk: one lmdb database, one ordered key space, one folder. Small batches come to it by way of the journal (journaled.ts).
 *
 * lmdb is a B-tree in a memory map, copied on write, with two meta pages that are replaced in turn: a crash at any moment leaves the last
 * whole transaction, and opening takes the same time whatever the size. Reads are a few memory accesses.
 *
 * - `overlappingSync: false`: its default shows a batch before it is durable, and after a full disk later writes hang for ever.
 * - One transaction at a time, on lmdb's writer thread: this thread never waits for the disk. Batches that arrive meanwhile share the next.
 * - Reads go to a snapshot that moves on when a write's promise is about to resolve, never earlier: what is read is what was acknowledged.
 *   The snapshot holds back no free pages, for the transaction under way may not reuse what the last one left anyway.
 * - The snapshot is also the claim to the folder: it stands, with our process number, in the reader table that lmdb shares between
 *   processes and clears of the dead with file locks. No lock file can go stale. The next snapshot is taken before the last is let
 *   go, and whoever finds anybody else there leaves: two that come at once may both leave, never both stay.
 * - After a failed write every write is refused (the port says so): whether that batch is there is decided by the next open.
 */
import { join } from "node:path";
import { open, type RootDatabase } from "lmdb";
import { charsOfBytes } from "../../core/data/bytes.ts";
import { ConcordError } from "../../core/errors.ts";
import type { StorageCount, StorageKey, StoragePage } from "../../core/ports.ts";
import { createCompactable, type CompactableStorage, type Tree } from "./compaction.ts";
import { lockedFolder, storageError } from "../failure.ts";
import { openFolder } from "../folder.ts";
import { checkFreeSpace } from "./free-space.ts";
import { largeRecords, prepareBatch, putAll, recordsBytes, type PackedKey, type SealedBatch } from "./lmdb-batch.ts";
import { nextRound } from "../next-round.ts";
import { DATA_FILE, forgetStarts } from "./probe.ts";
import { MAP_BYTES } from "./probe-child.ts";
import { checkKey, checkLimit, unsealCopy } from "./record.ts";
import { probeOrRemake } from "./unfinished.ts";

export interface LmdbStorageOptions {
  /** Made when missing. A local disk: lmdb's locks and its memory map do not work on network file systems. */
  readonly folder: string;
}

/** To seal so many rows takes two milliseconds, and to hand them to lmdb takes four: in turns of their own. */
const LONG_ROWS = 2_000;

/** The data belongs to the user that runs the node. */
const FILE_MODE = 0o600;

/** Keys go straight into lmdb's memory, without a Buffer each: several come with every write. */
const KEY_ENCODER = {
  /** Returns where the key ends. lmdb takes a RangeError for "begin a new buffer". */
  writeKey(key: StorageKey | PackedKey, target: Uint8Array, start: number): number {
    const end = start + key.length;
    if (end > target.length) throw new RangeError("the key does not fit");
    if (typeof key === "string") for (let i = 0; i < key.length; i++) target[start + i] = key.charCodeAt(i);
    else for (let i = 0; i < key.length; i++) target[start + i] = key.bytes[key.at + i]!;
    return end;
  },
  readKey(source: Uint8Array, start: number, end: number): StorageKey {
    return charsOfBytes(source, start, end);
  },
};

/** Rows of a range come as lmdb's own buffer, which the next row overwrites, and how much of it is the record: one copy then does. */
const VALUE_ENCODER = {
  lastBytes: 0,
  encode: (record: Uint8Array): Uint8Array => record,
  decode(bytes: Uint8Array, lastBytes: number): Uint8Array {
    VALUE_ENCODER.lastBytes = lastBytes;
    return bytes;
  },
};

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

type Database = RootDatabase<Uint8Array, StorageKey>;
/** lmdb's own declarations leave out that every read takes options, and that the size of what it read stands here. */
interface FastDatabase extends Database {
  readonly lastSize: number;
  getBinaryFast(key: StorageKey, options?: Reading): Buffer | undefined;
}
type Snapshot = ReturnType<Database["useReadTransaction"]>;
interface Reading {
  readonly transaction: Snapshot;
}

interface Waiting extends SealedBatch {
  readonly resolve: () => void;
  readonly reject: (error: ConcordError) => void;
}

/** Rejects with ConcordError `foreign`, `newer-format`, `locked`, `damaged`, `disk-full` or `storage-failed`. */
export async function openLmdbStorage({ folder }: LmdbStorageOptions): Promise<CompactableStorage> {
  const home = await openFolder(folder).catch((error: unknown) => {
    throw storageError(folder, error);
  });
  let tree: Tree | undefined;
  try {
    await probeOrRemake(home.path, home.fresh);
    tree = await openTree(home.path);
    await home.markAsOurs();
    const release = async (isDamaged: boolean): Promise<void> => {
      if (!isDamaged) await forgetStarts(home.path);
      home.release();
    };
    return await createCompactable({ first: tree, folder: home.path, openTree, release });
  } catch (error) {
    await tree?.close();
    home.release();
    throw storageError(home.path, error);
  }
}

/** Takes a folder that is known to be sound, or new. */
async function openTree(path: string): Promise<Tree> {
  const database = openDatabase(path);
  try {
    return createTree(database, claim(database, path), path);
  } catch (error) {
    await database.close();
    throw error;
  }
}

function openDatabase(path: string): FastDatabase {
  const options = {
    path,
    // Else a folder whose name has a dot in it is taken for a file.
    noSubdir: false,
    encoding: "binary",
    encoder: VALUE_ENCODER,
    keyEncoder: KEY_ENCODER,
    maxDbs: 1,
    mapSize: MAP_BYTES,
    permissionsMode: FILE_MODE,
    overlappingSync: false,
    // A batch goes to the writer thread whole, when it is complete: not by turns of the event loop, not in parts.
    eventTurnBatching: false,
    batchStartThreshold: Number.MAX_SAFE_INTEGER,
  } as const;
  return open<Uint8Array, StorageKey>(options) as FastDatabase;
}

/** Takes the first snapshot, and with it the folder, unless anybody else is there before or after. */
function claim(database: FastDatabase, path: string): Snapshot {
  const before = readersOf(database);
  if (before.length > 0) throw lockedFolder(path, `process ${before[0]}`);
  const snapshot = database.useReadTransaction();
  const after = readersOf(database);
  if (after.length === 1) return snapshot;
  snapshot.done();
  throw lockedFolder(path, `process ${after.find((pid) => pid !== String(process.pid)) ?? process.pid}`);
}

/** The process numbers in lmdb's reader table, whose first line is a heading. */
function readersOf(database: FastDatabase): string[] {
  const rows = database.readerList().split("\n");
  return rows.map((row) => /^\s*(\d+)\s/.exec(row)?.[1]).filter((pid) => pid !== undefined);
}

function createTree(database: FastDatabase, firstSnapshot: Snapshot, folder: string): Tree {
  /** What reads are given. */
  let current: Reading = { transaction: firstSnapshot };
  let waiting: Waiting[] = [];
  let draining: Promise<void> | undefined;
  let refusal: ConcordError | undefined;
  let closing: Promise<void> | undefined;

  /** Commits what waits, one transaction after the other, until nothing does. */
  const drain = async (): Promise<void> => {
    while (waiting.length > 0) {
      const group = waiting;
      waiting = [];
      try {
        if (refusal === undefined) {
          const changes = sum(group, ({ batch }) => batch.length);
          const valueBytes = sum(group, recordsBytes);
          checkFreeSpace(join(folder, DATA_FILE), changes, valueBytes, () => group.flatMap(largeRecords));
          if (changes >= LONG_ROWS) await nextRound();
          await commit(database, group);
          const last = current.transaction;
          current = { transaction: database.useReadTransaction() };
          last.done();
        }
      } catch (error) {
        refusal = storageError(folder, error);
      }
      for (const { resolve, reject } of group) {
        if (refusal === undefined) resolve();
        else reject(refusal);
      }
    }
    draining = undefined;
  };

  const checkOpen = (): void => {
    if (closing !== undefined) throw new ConcordError("stopping", `the storage in ${folder} is closed`);
  };

  const read = <T>(action: () => T): T => {
    checkOpen();
    try {
      return action();
    } catch (error) {
      throw storageError(folder, error);
    }
  };

  const release = async (): Promise<void> => {
    await draining;
    current.transaction.done();
    await database.close();
  };

  return {
    get(key) {
      checkKey(key);
      checkOpen();
      try {
        return getRecord(database, current, key);
      } catch (error) {
        throw storageError(folder, error);
      }
    },
    range(from, to, limit) {
      checkLimit(limit);
      return read(() => getPage(database, current.transaction, from, to, limit));
    },
    rangeBack(from, to, limit) {
      checkLimit(limit);
      return read(() => getPageBack(database, current.transaction, from, to, limit));
    },
    count(from, to, limit) {
      checkLimit(limit);
      return read(() => countRows(database, current.transaction, from, to, limit));
    },
    async write(batch) {
      checkOpen();
      const ready = prepareBatch(batch);
      if (refusal !== undefined) throw refusal;
      const written = new Promise<void>((resolve, reject) => waiting.push({ ...ready, resolve, reject }));
      draining ??= drain();
      await written;
    },
    close: () => (closing ??= release()),
    get isDamaged() {
      return refusal?.code === "damaged";
    },
  };
}

/** The next read overwrites lmdb's buffer, which is longer than the record in it. One copy, from a pool: most values are small. */
function getRecord(database: FastDatabase, reading: Reading, key: StorageKey): Uint8Array | undefined {
  const buffer = database.getBinaryFast(key, reading);
  return buffer === undefined ? undefined : unsealCopy(key, buffer, database.lastSize);
}

/** The cursor is opened and closed within this call: one held longer would keep every page alive that is freed meanwhile. */
function getPage(database: FastDatabase, transaction: Snapshot, from: StorageKey, to: StorageKey, limit: number): StoragePage {
  const rows: { readonly key: StorageKey; readonly value: Uint8Array }[] = [];
  if (from >= to) return { rows, more: false };
  for (const { key, value } of database.getRange({ start: from, end: to, limit: limit + 1, transaction })) {
    if (rows.length === limit) return { rows, more: true };
    rows.push({ key, value: unsealCopy(key, asBuffer(value), VALUE_ENCODER.lastBytes) });
  }
  return { rows, more: false };
}

/** From the last key before `to` on. */
function getPageBack(database: FastDatabase, transaction: Snapshot, from: StorageKey, to: StorageKey, limit: number): StoragePage {
  const rows: { readonly key: StorageKey; readonly value: Uint8Array }[] = [];
  if (from >= to) return { rows, more: false };
  // lmdb begins with `start` itself when it is there.
  for (const { key, value } of database.getRange({
    start: to,
    end: from,
    inclusiveEnd: true,
    reverse: true,
    limit: limit + 2,
    transaction,
  })) {
    if (key >= to) continue;
    if (rows.length === limit) return { rows, more: true };
    rows.push({ key, value: unsealCopy(key, asBuffer(value), VALUE_ENCODER.lastBytes) });
  }
  return { rows, more: false };
}

/** lmdb passes over the keys by itself: nothing of them is copied. */
function countRows(database: FastDatabase, transaction: Snapshot, from: StorageKey, to: StorageKey, limit: number): StorageCount {
  if (from >= to) return { count: 0, next: undefined };
  const [next] = database.getKeys({ start: from, end: to, offset: limit, limit: 1, transaction });
  if (next !== undefined) return { count: limit, next };
  return { count: database.getKeysCount({ start: from, end: to, transaction }), next: undefined };
}

function sum<T>(list: readonly T[], of: (item: T) => number): number {
  return list.reduce((total, item) => total + of(item), 0);
}

/** Resolves when all of the group is on the disk: without overlappingSync, lmdb's promise waits for that. */
async function commit(database: FastDatabase, group: readonly Waiting[]): Promise<void> {
  if (group.every(({ batch }) => batch.length === 0)) return;
  try {
    await database.batch(() => {
      for (const sealed of group) putAll(database, sealed);
    });
  } catch (error) {
    throw await reasonOf(error);
  }
}

/** lmdb puts the reason into a second promise beside the rejected one. Nobody listening to it would end the process. */
async function reasonOf(error: unknown): Promise<unknown> {
  const { commitError } = error as { readonly commitError?: Promise<never> };
  if (commitError === undefined) return error;
  return commitError.catch((reason: unknown) => reason);
}
