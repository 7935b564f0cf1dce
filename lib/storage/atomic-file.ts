/**
 * Writes a file that is there whole or not at all.
 *
 * It has its name only when everything is on the disk. Until then it has one that begins with a dot and ends with the number of the process that writes it:
 * by that number the next writer knows what a killed one has left behind, and takes it away.
 */
import { open, readdir, rename, rm, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { ConcordError } from "../core/errors.ts";
import { syncFolder } from "./fsync.ts";

/** Who reads the data of a node may do all that its owner may. */
const FILE_MODE = 0o600;

/** More than that at once would keep others who wait for the same disk. */
const SYNC_EVERY_BYTES = 8 * 1024 * 1024;

/** Resolves with its bytes. Rejects with ConcordError for the file, and with what `parts` rejects with; nothing is left behind then. */
export async function writeWholeFile(path: string, parts: AsyncIterable<Uint8Array>): Promise<number> {
  await checkNew(path);
  const draft = join(dirname(path), `${draftsOf(path)}${process.pid}`);
  await removeLeftDrafts(path);
  try {
    const bytes = await writeAll(draft, path, parts);
    // Somebody may have come first.
    await checkNew(path);
    await rename(draft, path).catch((error: unknown) => Promise.reject(fileError(path, error)));
    await syncFolder(dirname(path));
    return bytes;
  } catch (error) {
    await rm(draft, { force: true }).catch(() => undefined);
    throw error;
  }
}

async function checkNew(path: string): Promise<void> {
  const found = await stat(path).catch(() => undefined);
  if (found !== undefined) throw new ConcordError("invalid", `${path} is there already: name a new file`);
}

async function writeAll(draft: string, path: string, parts: AsyncIterable<Uint8Array>): Promise<number> {
  const failed = (error: unknown): Promise<never> => Promise.reject(fileError(path, error));
  const file = await open(draft, "w", FILE_MODE).catch(failed);
  let [bytes, synced] = [0, 0];
  try {
    for await (const part of parts) {
      await file.appendFile(part).catch(failed);
      bytes += part.length;
      if (bytes - synced < SYNC_EVERY_BYTES) continue;
      await file.datasync().catch(failed);
      synced = bytes;
    }
    await file.sync().catch(failed);
  } finally {
    await file.close().catch(() => undefined);
  }
  return bytes;
}

function draftsOf(path: string): string {
  return `.${basename(path)}.unfinished-`;
}

/** Of the name of a draft, the name that the file was to have. */
export function nameOfDraft(name: string): string | undefined {
  return /^\.(.*)\.unfinished-\d+$/s.exec(name)?.[1];
}

/** Of processes that run no more. */
async function removeLeftDrafts(path: string): Promise<void> {
  const folder = dirname(path);
  const names = await readdir(folder).catch(() => []);
  for (const name of names) {
    if (!name.startsWith(draftsOf(path)) || isRunning(Number(name.slice(draftsOf(path).length)))) continue;
    await rm(join(folder, name), { force: true }).catch(() => undefined);
  }
}

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}

const REASONS: Readonly<Record<string, string>> = {
  ENOSPC: "its disk has no room: free some, or name a file on another disk",
  EDQUOT: "this user's share of the disk is used up: free some, or name a file on another disk",
  EFBIG: "files may not become so large here: raise the limit, or name a file elsewhere",
  EACCES: "this user may not write in that folder",
  EPERM: "this user may not write in that folder",
  EROFS: "that disk can only be read",
  ENOENT: "there is no such folder",
  ENOTDIR: "what it lies in is no folder",
};

/** Of what was done with that file, said for people. */
export function fileError(path: string, error: unknown): ConcordError {
  const { code = "", message } = error as NodeJS.ErrnoException;
  const isFull = code === "ENOSPC" || code === "EDQUOT" || code === "EFBIG";
  return new ConcordError(isFull ? "disk-full" : "invalid", `${path} cannot be written: ${REASONS[code] ?? message}`, { cause: error });
}
