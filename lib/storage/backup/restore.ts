/**
 * Creates a data folder from a backup.
 *
 * The rows are written to a subfolder, and moved into place when they are verified and durable. So a damaged backup or an interrupted
 * restore leaves nothing that a node would open.
 *
 * The restored node draws a new id and incarnation, so its dots cannot collide with writes that the original made after the backup.
 */
import { createReadStream } from "node:fs";
import { appendFile, readdir, rename, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { ConcordError } from "../../core/errors.ts";
import { partitionOfRow } from "../../core/partitions/partition-rows.ts";
import type { Storage, StorageChange } from "../../core/ports.ts";
import { PARTITIONED_BACKUP, piecesIn, PieceWriter, type About, type Piece } from "./backup-format.ts";
import { MARKER_FILE, RESTORED_AGREED_FILE, setFeatures } from "../folder.ts";
import { hasChunkRow } from "../chunk-rows.ts";
import { hasNewKindRow } from "../new-kinds.ts";
import { diskSpace } from "../disk-space.ts";
import { syncFile, syncFolder } from "../fsync.ts";
import { makeFolders } from "../make-folders.ts";
import { openLmdbStorage } from "../lmdb/lmdb.ts";
import { DATA_FILE } from "../lmdb/probe.ts";
import { fileError } from "../../core/system-errors.ts";

export interface RestoreOptions {
  readonly file: string;
  /** Replaces the content of `file`, which then only names it in messages. */
  readonly input?: AsyncIterable<Uint8Array> | undefined;
  /** Created if missing. */
  readonly folder: string;
  /** Aborting it ends the restore with the signal's reason. */
  readonly stopping: AbortSignal;
  /** Restores only a part of a partitioned cluster. */
  readonly share?: Share | undefined;
}

/** Every `of`-th partition. `number` counts from 1. */
export interface Share {
  readonly number: number;
  readonly of: number;
}

export interface Restored extends About {
  readonly rows: number;
}

/** Hidden, so that a folder with nothing else in it counts as empty. */
const UNFINISHED = ".concord-restore";

/** A folder that cannot be moved keeps its damaged files here. No node takes it for empty then, but a restore does. */
export const DAMAGED = "damaged";

/** Rows per LMDB transaction. */
const BATCH_ROWS = 16_384;
const BATCH_BYTES = 8 * 1024 * 1024;

/** Allows for LMDB's overhead, and for the space that a node needs to start. */
const LARGER_SHARE = 1.3;
const RESERVE_BYTES = 32 * 1024 * 1024;

/** Rejects with ConcordError, and then leaves the folder unchanged. */
export async function restoreBackup(options: RestoreOptions): Promise<Restored> {
  const { file, folder, input } = options;
  await checkEmpty(folder);
  // A pipe can be read only once, so its size is not known in advance.
  const isPipe = input !== undefined || (await stat(file).catch(() => undefined))?.isFile() === false;
  const loaded: Loaded = { about: undefined, rows: 0, hasNewKinds: false, hasChunkRows: false, agreed: undefined };
  await createFolder(folder, isPipe ? 0 : await bytesIn(piecesOf(options)), async (unfinished) => {
    const agreedFile = join(unfinished, RESTORED_AGREED_FILE);
    const pieces = async function* (): AsyncGenerator<Piece, void, void> {
      for await (const piece of piecesOf(options)) {
        if (isPipe) checkSpace(folder, RESERVE_BYTES);
        await note(piece, loaded, agreedFile);
        yield piece;
      }
    };
    const storage = await openLmdbStorage({ folder: unfinished, isLoading: true });
    await writeRows(pieces(), storage).finally(() => storage.close());
    await setFeatures(unfinished, { hasNewKinds: loaded.hasNewKinds, hasChunkRows: loaded.hasChunkRows });
    if (loaded.agreed === undefined) return [];
    await append(agreedFile, loaded.agreed.end());
    await syncFile(agreedFile);
    return [RESTORED_AGREED_FILE];
  });
  return { ...loaded.about!, rows: loaded.rows };
}

/** What the pieces have held so far. */
interface Loaded {
  about: About | undefined;
  rows: number;
  hasNewKinds: boolean;
  hasChunkRows: boolean;
  /** Encodes the file of the agreed keys, once there are some. */
  agreed: PieceWriter | undefined;
}

async function note({ about, rows, agreed }: Piece, loaded: Loaded, agreedFile: string): Promise<void> {
  loaded.about ??= about;
  loaded.rows += rows.length;
  loaded.hasNewKinds ||= hasNewKindRow(rows);
  loaded.hasChunkRows ||= hasChunkRow(rows);
  if (agreed === undefined) return;
  if (loaded.agreed === undefined) {
    loaded.agreed = new PieceWriter();
    await append(agreedFile, loaded.agreed.about(loaded.about!));
  }
  await append(agreedFile, loaded.agreed.agreed(agreed));
}

function append(file: string, bytes: Buffer): Promise<void> {
  return appendFile(file, bytes, { mode: 0o600 }).catch((error: unknown) => Promise.reject(fileError(file, error)));
}

/** Creates a data folder for about `bytes` of rows, whole or not at all. `fill` resolves with the files that it wrote beside the database. */
export async function createFolder(folder: string, bytes: number, fill: (unfinished: string) => Promise<string[]>): Promise<void> {
  const wasThere = await checkEmpty(folder);
  const unfinished = join(folder, UNFINISHED);
  try {
    await makeFolders(unfinished).catch((error: unknown) => Promise.reject(fileError(folder, error)));
    checkSpace(folder, LARGER_SHARE * bytes + RESERVE_BYTES);
    await moveInto(folder, unfinished, await fill(unfinished));
  } catch (error) {
    await rm(wasThere ? unfinished : folder, { recursive: true, force: true });
    throw error;
  }
}

async function bytesIn(pieces: AsyncIterable<Piece>): Promise<number> {
  let bytes = 0;
  for await (const { rows } of pieces) for (const { key, value } of rows) bytes += key.length + (value?.length ?? 0);
  return bytes;
}

function checkFormat({ format }: About, { file, share }: RestoreOptions): void {
  if (format > PARTITIONED_BACKUP)
    throw new ConcordError("newer-format", `${file} was made by a newer Concord (storage format ${format}): restore it with that version`);
  if (share !== undefined && format !== PARTITIONED_BACKUP)
    throw new ConcordError("invalid", `${file} is not from a partitioned cluster, so it has no shares: restore it whole`);
}

/** Resolves with whether the folder exists. */
async function checkEmpty(folder: string): Promise<boolean> {
  const found = await stat(folder).catch(() => undefined);
  if (found === undefined) return false;
  const names = await readdir(folder).catch(() => {
    throw new ConcordError("invalid", `${folder} is not a readable folder: name another one`);
  });
  const existing = names.find((name) => ![UNFINISHED, DAMAGED, "lost+found"].includes(name));
  // A restore that was killed near its end may have moved the data file already. That file can be discarded.
  if (
    existing !== undefined &&
    !(names.includes(UNFINISHED) && !names.includes(MARKER_FILE) && [DATA_FILE, RESTORED_AGREED_FILE].includes(existing))
  )
    throw new ConcordError("invalid", `${folder} holds ${existing}: name a new folder, or an empty one`);
  for (const name of [DATA_FILE, RESTORED_AGREED_FILE, UNFINISHED]) await rm(join(folder, name), { recursive: true, force: true });
  return true;
}

async function* piecesOf(options: RestoreOptions): AsyncGenerator<Piece, void, void> {
  const { stopping, share } = options;
  const isInShare = ({ key }: StorageChange): boolean => {
    const partition = partitionOfRow(key);
    return partition === undefined || partition % share!.of === share!.number - 1;
  };
  for await (const piece of readPieces(options)) {
    stopping.throwIfAborted();
    if (piece.about !== undefined) checkFormat(piece.about, options);
    yield share === undefined ? piece : { ...piece, rows: piece.rows.filter(isInShare) };
  }
}

async function* readPieces({ file, input }: RestoreOptions): AsyncGenerator<Piece, void, void> {
  try {
    yield* piecesIn(input ?? createReadStream(file, { highWaterMark: 1024 * 1024 }));
  } catch (error) {
    throw readError(file, error);
  }
}

function readError(file: string, error: unknown): unknown {
  const { code, message, syscall } = error as NodeJS.ErrnoException;
  const kind = error instanceof ConcordError ? error.code : "invalid";
  if (syscall !== undefined) return fileError(file, error, "read");
  if (!(error instanceof ConcordError) && code === undefined) return error;
  if (kind === "damaged") return new ConcordError("damaged", `${file} is damaged: ${message}. Nothing was restored; use another backup`);
  return new ConcordError(kind, `${file} cannot be restored: ${message}`, { cause: error });
}

type Rows = { readonly rows: Iterable<StorageChange> };

export async function writeRows(pieces: AsyncIterable<Rows> | Iterable<Rows>, storage: Storage): Promise<void> {
  let batch: StorageChange[] = [];
  let bytes = 0;
  for await (const { rows } of pieces) {
    for (const row of rows) {
      batch.push(row);
      bytes += row.value?.length ?? 0;
    }
    if (batch.length < BATCH_ROWS && bytes < BATCH_BYTES) continue;
    await storage.write(batch);
    batch = [];
    bytes = 0;
  }
  await storage.write(batch);
}

/** The marker file is moved last. */
async function moveInto(folder: string, unfinished: string, others: readonly string[]): Promise<void> {
  await syncFile(join(unfinished, DATA_FILE));
  for (const name of [DATA_FILE, ...others, MARKER_FILE]) {
    await rename(join(unfinished, name), join(folder, name));
    await syncFolder(folder);
  }
  await rm(unfinished, { recursive: true, force: true });
  await syncFolder(dirname(folder));
}

function checkSpace(folder: string, neededBytes: number): void {
  const { freeBytes } = diskSpace(folder);
  if (freeBytes >= neededBytes) return;
  const [free, needed] = [freeBytes, neededBytes].map((bytes) => Math.ceil(bytes / 2 ** 20));
  throw new ConcordError(
    "disk-full",
    `the disk of ${folder} has ${free} MiB free, and the data needs ${needed}: free some space, or name another folder`,
  );
}
