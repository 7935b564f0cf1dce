/**
 * Makes a data folder out of a backup.
 *
 * The whole file is read and checked before anything is written. Then the rows are written into a folder within the new one, from which they are moved when
 * they are all on the disk: whoever is cut short leaves nothing that a node would take for its data.
 *
 * The folder has no identity of its own: its node draws a new one when it starts, as every node does for its writes. So no write is ever named like one that
 * the old node has made since the backup.
 */
import { createReadStream } from "node:fs";
import { mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { ConcordError } from "../../core/errors.ts";
import type { Storage, StorageChange } from "../../core/ports.ts";
import { piecesIn, type About, type Piece } from "./backup-format.ts";
import { MARKER_FILE, STORAGE_FORMAT } from "../folder.ts";
import { diskSpace } from "../disk-space.ts";
import { syncFile, syncFolder } from "../fsync.ts";
import { openLmdbStorage } from "../lmdb/lmdb.ts";
import { DATA_FILE } from "../lmdb/probe.ts";
import { fileError } from "../atomic-file.ts";

export interface RestoreOptions {
  readonly file: string;
  /** Made when missing. */
  readonly folder: string;
  /** Aborted, it ends the restoring with its reason. */
  readonly stopping: AbortSignal;
}

export interface Restored extends About {
  readonly rows: number;
}

/** Hidden: a folder that has nothing else counts as empty. */
const UNFINISHED = ".concord-restore";

/** A batch, which then waits for the disk. */
const BATCH_ROWS = 16_384;
const BATCH_BYTES = 8 * 1024 * 1024;

/** What the tree takes beside its rows, and what a node needs to begin with. */
const LARGER_SHARE = 1.3;
const RESERVE_BYTES = 32 * 1024 * 1024;

/** Rejects with ConcordError, and leaves the folder as it was then. */
export async function restoreBackup({ file, folder, stopping }: RestoreOptions): Promise<Restored> {
  const wasThere = await checkEmpty(folder);
  const { bytes, ...restored } = await checkBackup(file, stopping);
  const unfinished = join(folder, UNFINISHED);
  try {
    await mkdir(unfinished, { recursive: true, mode: 0o700 }).catch((error: unknown) => Promise.reject(fileError(folder, error)));
    checkRoom(folder, LARGER_SHARE * bytes + RESERVE_BYTES);
    await writeRows(piecesOf(file, stopping), unfinished);
    await moveInto(folder, unfinished);
    return restored;
  } catch (error) {
    await rm(wasThere ? unfinished : folder, { recursive: true, force: true });
    throw error;
  }
}

/** Reads the whole file. Rejects with ConcordError when it is not a whole and sound backup. */
export async function checkBackup(file: string, stopping: AbortSignal): Promise<Restored & { readonly bytes: number }> {
  let about: About | undefined;
  let [rows, bytes] = [0, 0];
  for await (const piece of piecesOf(file, stopping)) {
    about ??= piece.about;
    rows += piece.rows.length;
    for (const { key, value } of piece.rows) bytes += key.length + (value?.length ?? 0);
  }
  if (about!.format > STORAGE_FORMAT)
    throw new ConcordError(
      "newer-format",
      `${file} was made by a newer Concord (storage format ${about!.format}): restore it with that version`,
    );
  return { ...about!, rows, bytes };
}

/** Resolves with whether it is there. */
async function checkEmpty(folder: string): Promise<boolean> {
  const found = await stat(folder).catch(() => undefined);
  if (found === undefined) return false;
  const names = await readdir(folder).catch(() => {
    throw new ConcordError("invalid", `${folder} is not a folder that can be read: name another one`);
  });
  const inTheWay = names.find((name) => name !== UNFINISHED && name !== "lost+found");
  // A restore that was killed at its very end: what it has moved already is in the backup.
  if (inTheWay !== undefined && !(names.includes(UNFINISHED) && !names.includes(MARKER_FILE) && inTheWay === DATA_FILE))
    throw new ConcordError("invalid", `${folder} holds ${inTheWay}: name a new folder, or an empty one`);
  for (const name of [DATA_FILE, UNFINISHED]) await rm(join(folder, name), { recursive: true, force: true });
  return true;
}

async function* piecesOf(file: string, stopping: AbortSignal): AsyncGenerator<Piece, void, void> {
  try {
    for await (const piece of piecesIn(createReadStream(file, { highWaterMark: 1024 * 1024 }))) {
      stopping.throwIfAborted();
      yield piece;
    }
  } catch (error) {
    throw readError(file, error);
  }
}

function readError(file: string, error: unknown): unknown {
  const { code, message } = error as NodeJS.ErrnoException;
  const [why, kind] = [READ_REASONS[code ?? ""], error instanceof ConcordError ? error.code : "invalid"] as const;
  if (why !== undefined) return new ConcordError("invalid", `${file} cannot be read: ${why}`);
  if (!(error instanceof ConcordError) && code === undefined) return error;
  if (kind === "damaged") return new ConcordError("damaged", `${file} is damaged: ${message}. Nothing was restored; take another backup`);
  return new ConcordError(kind, `${file} cannot be restored: ${message}`, { cause: error });
}

const READ_REASONS: Readonly<Record<string, string>> = {
  ENOENT: "there is no such file",
  EACCES: "this user may not read it",
  EISDIR: "it is a folder",
};

async function writeRows(pieces: AsyncIterable<Piece>, folder: string): Promise<void> {
  const storage: Storage = await openLmdbStorage({ folder });
  try {
    let [batch, bytes]: [StorageChange[], number] = [[], 0];
    for await (const { rows } of pieces) {
      for (const row of rows) {
        batch.push(row);
        bytes += row.value?.length ?? 0;
      }
      if (batch.length < BATCH_ROWS && bytes < BATCH_BYTES) continue;
      await storage.write(batch);
      [batch, bytes] = [[], 0];
    }
    await storage.write(batch);
  } finally {
    await storage.close();
  }
}

/** The file that says whose folder this is comes last. */
async function moveInto(folder: string, unfinished: string): Promise<void> {
  await syncFile(join(unfinished, DATA_FILE));
  for (const name of [DATA_FILE, MARKER_FILE]) {
    await rename(join(unfinished, name), join(folder, name));
    await syncFolder(folder);
  }
  await rm(unfinished, { recursive: true, force: true });
  await syncFolder(dirname(folder));
}

function checkRoom(folder: string, neededBytes: number): void {
  const { freeBytes } = diskSpace(folder);
  if (freeBytes >= neededBytes) return;
  const [free, needed] = [freeBytes, neededBytes].map((bytes) => Math.ceil(bytes / 2 ** 20));
  throw new ConcordError(
    "disk-full",
    `the disk of ${folder} has ${free} MiB free, and the data takes ${needed}: free some, or name another folder`,
  );
}
