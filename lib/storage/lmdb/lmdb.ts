/**
 * The LMDB storage: one database with one ordered key space. Small batches reach it through the WAL (wal/wal-storage.ts).
 *
 * LMDB is a memory-mapped, copy-on-write B-tree. A crash leaves the last complete transaction, and opening takes constant time.
 *
 * - `overlappingSync` is off. With it, a batch is visible before it is durable, and writes hang after a full disk.
 * - Each batch is one transaction on lmdb's writer thread. The rows are translated first (row-format/translated-storage.ts), one batch at a time.
 * - Reads use a snapshot that advances just before a write resolves, so they see only durable data. It pins no extra pages, because a
 *   transaction cannot reuse the pages that its predecessor freed anyway.
 * - The snapshot also locks the folder. It appears in LMDB's shared reader table, from which dead processes are cleared, so the lock cannot
 *   go stale. The next snapshot is taken before the last is released. A process that finds another reader gives up; two that start together
 *   may both give up, but never both continue.
 * - After a failed write, all writes are rejected. The next opening decides whether that batch is stored.
 */
import { join } from "node:path";
import { open, type RangeOptions, type RootDatabase } from "lmdb";
import { charsOfBytes } from "../../core/data/bytes.ts";
import { ConcordError } from "../../core/errors.ts";
import type { StorageCount, StorageKey, StoragePage } from "../../core/ports.ts";
import { RowPack } from "../../core/rows/row-pack.ts";
import type { Row } from "../../core/rows/walk.ts";
import { createCompactable, type CompactableStorage, type LmdbHandle, type Searches } from "./compaction.ts";
import { lockedFolder, storageError } from "../failure.ts";
import { openFolder } from "../folder.ts";
import { checkFreeSpace } from "./free-space.ts";
import { largeRecords, putAll, recordsBytes, sealBatch, type PackedKey, type Puts, type SealedBatch } from "./lmdb-batch.ts";
import { TranslatedStorage } from "../row-format/translated-storage.ts";
import { nextRound } from "../next-round.ts";
import { DATA_FILE, recordStop } from "./probe.ts";
import { MAP_BYTES } from "./probe-child.ts";
import { checkKey, checkLimit, unseal } from "./record.ts";
import { checkMiss, checkRange, SMALLEST_KEY, type RawReader } from "./search-check.ts";
import { probeOrRemake } from "./unfinished.ts";

export interface LmdbStorageOptions {
  /** Created if missing. Must be on a local disk: LMDB's locks and memory map do not work on network file systems. */
  readonly folder: string;
  /** The folder is new, and is filled in key order (row-format/translated-storage.ts). */
  readonly isLoading?: boolean;
}

/** For this many rows, checksums take 2 ms and the puts take 4 ms, so they run in separate tasks. */
const LONG_ROWS = 2_000;

const NO_VALUE = new Uint8Array(0);

/** Only the node's user may access the data. */
const FILE_MODE = 0o600;

/** Writes keys directly into lmdb's memory, to avoid one Buffer per key. */
const KEY_ENCODER = {
  /** Returns the end offset. A RangeError makes lmdb start a new buffer. */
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

/** Copies a value into Node's buffer pool. lmdb's own copy has an ArrayBuffer to itself, which costs more than the search. */
const VALUE_ENCODER = {
  encode: (record: Uint8Array): Uint8Array => record,
  /** lmdb reuses `source`, of which only the first `length` bytes are valid. */
  decode(source: Uint8Array): Uint8Array {
    const record = Buffer.allocUnsafe(source.length);
    record.set(new Uint8Array(source.buffer, source.byteOffset, record.length));
    return record;
  },
};

type Database = RootDatabase<Uint8Array, StorageKey>;
type Snapshot = ReturnType<Database["useReadTransaction"]>;
interface Reading {
  readonly transaction: Snapshot;
}

interface Range {
  readonly from: StorageKey;
  readonly to: StorageKey;
  readonly limit: number;
  readonly isBack: boolean;
}

/** The rows as they are stored. Do not call `write` or `close` while a write is under way. */
type LmdbFile = Omit<LmdbHandle, "stored">;

/** Rejects with ConcordError `foreign`, `newer-format`, `locked`, `damaged`, `disk-full` or `storage-failed`. */
export async function openLmdbStorage({ folder, isLoading }: LmdbStorageOptions): Promise<CompactableStorage> {
  const home = await openFolder(folder).catch((error: unknown) => {
    throw storageError(folder, error);
  });
  const searches: Searches = { areChecked: () => true };
  const openLmdb = (path: string, isNew?: boolean): Promise<LmdbHandle> => openTranslated(path, searches, isNew);
  let lmdb: LmdbHandle | undefined;
  try {
    await probeOrRemake(home.path, home.fresh);
    lmdb = await openLmdb(home.path, isLoading);
    await home.markAsOurs();
    const release = async (isDamaged: boolean): Promise<void> => {
      await recordStop(home.path, isDamaged);
      home.release();
    };
    return await createCompactable({ first: lmdb, folder: home.path, openLmdb, release, searches });
  } catch (error) {
    await lmdb?.close();
    home.release();
    throw storageError(home.path, error);
  }
}

async function openTranslated(path: string, searches: Searches, isLoading = false): Promise<LmdbHandle> {
  const file = await openLmdbFile(path, searches);
  try {
    return Object.assign(new TranslatedStorage(file, isLoading), { isDamaged: file.isDamaged, stored: file });
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** The folder must be new or already probed. */
export async function openLmdbFile(path: string, searches: Searches): Promise<LmdbFile> {
  const database = openDatabase(path);
  try {
    return createLmdb(database, claim(database, path), path, searches);
  } catch (error) {
    await database.close();
    throw error;
  }
}

function openDatabase(path: string): Database {
  const options = {
    path,
    // Otherwise lmdb treats a folder whose name contains a dot as a file.
    noSubdir: false,
    encoder: VALUE_ENCODER,
    keyEncoder: KEY_ENCODER,
    maxDbs: 1,
    mapSize: MAP_BYTES,
    permissionsMode: FILE_MODE,
    overlappingSync: false,
    // Send each batch to the writer thread whole, when it is complete.
    eventTurnBatching: false,
    batchStartThreshold: Number.MAX_SAFE_INTEGER,
  } as const;
  return open<Uint8Array, StorageKey>(options);
}

/** Takes the first snapshot, which locks the folder. Throws if another reader is present before or after. */
function claim(database: Database, path: string): Snapshot {
  const before = readersOf(database);
  if (before.length > 0) throw lockedFolder(path, `process ${before[0]}`);
  const snapshot = database.useReadTransaction();
  const after = readersOf(database);
  if (after.length === 1) return snapshot;
  snapshot.done();
  throw lockedFolder(path, `process ${after.find((pid) => pid !== String(process.pid)) ?? process.pid}`);
}

/** The process ids in LMDB's reader table. */
function readersOf(database: Database): string[] {
  const rows = database.readerList().split("\n");
  return rows.map((row) => /^\s*(\d+)\s/.exec(row)?.[1]).filter((pid) => pid !== undefined);
}

function createLmdb(database: Database, firstSnapshot: Snapshot, folder: string, searches: Searches): LmdbFile {
  /** The snapshot that reads use. */
  let current: Reading = { transaction: firstSnapshot };
  let failure: ConcordError | undefined;
  let closing: Promise<void> | undefined;

  const checkOpen = (): void => {
    if (closing !== undefined) throw new ConcordError("stopping", `the storage in ${folder} is closed`);
    if (failure?.code === "damaged") throw failure;
  };

  const read = <T>(action: () => T): T => {
    checkOpen();
    try {
      return action();
    } catch (error) {
      throw readError(error);
    }
  };

  /** A scrub repairs a damaged record. After damage to the tree itself, no read or write can be trusted. */
  const readError = (cause: unknown): ConcordError => {
    const error = storageError(folder, cause);
    if (error !== cause && error.code === "damaged") failure = error;
    return error;
  };

  const page = (range: Range): StoragePage => {
    checkLimit(range.limit);
    return read(() => getPage(database, current, range, searches.areChecked()));
  };

  const release = async (): Promise<void> => {
    current.transaction.done();
    await database.close();
  };

  return {
    get(key) {
      checkKey(key);
      checkOpen();
      try {
        return getRecord(database, current, key, searches.areChecked());
      } catch (error) {
        throw readError(error);
      }
    },
    range: (from, to, limit) => page({ from, to, limit, isBack: false }),
    rangeBack: (from, to, limit) => page({ from, to, limit, isBack: true }),
    count(from, to, limit) {
      checkLimit(limit);
      return read(() => countRows(database, current.transaction, from, to, limit));
    },
    keys: (from, to, limit) => read(() => getKeys(database, current.transaction, from, to, limit)),
    async write(batch) {
      checkOpen();
      const sealed = sealBatch(RowPack.of(batch));
      if (failure !== undefined) throw failure;
      if (batch.length === 0) return;
      try {
        checkFreeSpace(join(folder, DATA_FILE), batch.length, recordsBytes(sealed), () => largeRecords(sealed));
        if (batch.length >= LONG_ROWS) await nextRound();
        await commit(database, sealed);
        const last = current.transaction;
        current = { transaction: database.useReadTransaction() };
        last.done();
      } catch (error) {
        throw (failure = storageError(folder, error));
      }
    },
    close: () => (closing ??= release()),
    isDamaged: () => failure?.code === "damaged",
  };
}

function getRecord(database: Database, reading: Reading, key: StorageKey, isChecked: boolean): Uint8Array | undefined {
  const record = database.get(key, reading);
  if (record === undefined && isChecked) checkMiss(rawReader(database, reading), key);
  return record && unseal(key, record);
}

/** The cursor is closed before returning. An open cursor would pin every page that is freed meanwhile. */
function getPage(database: Database, reading: Reading, { from, to, limit, isBack }: Range, isChecked: boolean): StoragePage {
  const rows: Row[] = [];
  if (from >= to) return { rows, more: false };
  const [start, end] = isBack ? [to, from] : [from, to];
  const options = { start, end, inclusiveEnd: isBack, reverse: isBack, limit: limit + 2, transaction: reading.transaction };
  let more = false;
  try {
    for (const { key, value } of database.getRange(options)) {
      // Backwards, lmdb includes `to` itself.
      if (key === to) continue;
      more = rows.length === limit;
      if (more) break;
      rows.push({ key, value: unseal(key, value) });
    }
  } finally {
    // Also after a damaged record, because a scrub can remove only one that is still in order.
    if (isChecked) checkRange(rawReader(database, reading), start, isBack, rows, more);
  }
  return { rows, more };
}

function rawReader(database: Database, reading: Reading): RawReader {
  const { transaction } = reading;
  // The default end of a reverse range is not a key of our encoding.
  const keys: RawReader["keys"] = (start, reverse, limit) =>
    database.getKeys({
      start,
      end: reverse ? SMALLEST_KEY : undefined,
      inclusiveEnd: reverse,
      reverse,
      limit,
      transaction,
    } as RangeOptions);
  return { get: (key) => database.get(key, reading), keys };
}

function getKeys(database: Database, transaction: Snapshot, from: StorageKey, to: StorageKey, limit: number): StoragePage {
  const rows: Row[] = [];
  for (const key of database.getKeys({ start: from, end: to, limit: limit + 1, transaction })) rows.push({ key, value: NO_VALUE });
  return { rows: rows.slice(0, limit), more: rows.length > limit };
}

/** lmdb skips the keys natively, without copying them. */
function countRows(database: Database, transaction: Snapshot, from: StorageKey, to: StorageKey, limit: number): StorageCount {
  if (from >= to) return { count: 0, next: undefined };
  const [next] = database.getKeys({ start: from, end: to, offset: limit, limit: 1, transaction });
  if (next !== undefined) return { count: limit, next };
  return { count: database.getKeysCount({ start: from, end: to, transaction }), next: undefined };
}

/** Resolves when the batch is durable. */
async function commit(database: Database, sealed: SealedBatch): Promise<void> {
  try {
    // lmdb's types do not know that our key encoder takes more than strings.
    await database.batch(() => putAll(database as unknown as Puts, sealed));
  } catch (error) {
    throw await reasonOf(error);
  }
}

/** lmdb reports the cause in a second promise. If that is not handled, the process exits. */
async function reasonOf(error: unknown): Promise<unknown> {
  const { commitError } = error as { readonly commitError?: Promise<never> };
  if (commitError === undefined) return error;
  return commitError.catch((reason: unknown) => reason);
}
