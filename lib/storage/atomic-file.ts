/**
 * Writes a file atomically: the data goes to a temporary file, which is then renamed.
 *
 * A new, large file has a hidden temporary name that ends with the writer's process id, so the next writer can remove what a killed process
 * left behind. A small file that is replaced always has the same temporary name.
 */
import { randomUUID } from "node:crypto";
import { renameSync, writeFileSync } from "node:fs";
import { link, open, readdir, rename, rm, stat, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { ConcordError } from "../core/errors.ts";
import { fileError } from "../core/system-errors.ts";
import { syncFile, syncFolder, syncFolderNow } from "./fsync.ts";

/** These files hold data or secrets. */
const FILE_MODE = 0o600;

/** A larger sync would delay other writers on the same disk. */
const SYNC_EVERY_BYTES = 8 * 1024 * 1024;

/** Does not wait for the disk, unless `flush` is set. Throws the error of the file system. */
export function replaceFile(path: string, text: string, { mode = FILE_MODE, flush = false } = {}): void {
  writeFileSync(`${path}.new`, text, { mode, flush });
  renameSync(`${path}.new`, path);
}

/** Resolves when the new content survives a power loss. Rejects with the error of the file system. */
export async function replaceFileDurably(path: string, text: string, draft = `${path}.new`): Promise<void> {
  await writeFile(draft, text, { mode: FILE_MODE });
  await syncFile(draft);
  await rename(draft, path);
  await syncFolder(dirname(path));
}

/** The same for a caller that cannot wait for a promise. It blocks the event loop, so use it for rare changes. */
export function replaceFileDurablySync(path: string, text: string): void {
  replaceFile(path, text, { flush: true });
  syncFolderNow(dirname(path));
}

/** Creates a small file, whole or not at all. Rejects with the error of the file system, which is EEXIST if the file exists. */
export async function createFileDurably(path: string, text: string): Promise<void> {
  const draft = join(dirname(path), `${draftsOf(path)}${randomUUID()}`);
  const write = (to: string): Promise<void> => writeFile(to, text, { mode: FILE_MODE, flag: "wx", flush: true });
  try {
    await write(draft);
    // Unlike a rename, a link never replaces a file. Some file systems have no links.
    await link(draft, path).catch(() => write(path));
  } finally {
    await rm(draft, { force: true });
  }
  await syncFolder(dirname(path));
}

/** Resolves with the file size. Rejects with a ConcordError for the file, or with the error of `parts`, and then leaves nothing behind. */
export async function writeWholeFile(path: string, parts: AsyncIterable<Uint8Array>): Promise<number> {
  await checkNew(path);
  const draft = join(dirname(path), `${draftsOf(path)}${process.pid}`);
  await removeLeftDrafts(path);
  try {
    const bytes = await writeAll(draft, path, parts);
    // Another process may have created the file meanwhile.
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
  if (found !== undefined) throw new ConcordError("invalid", `${path} already exists: name a new file`);
}

async function writeAll(draft: string, path: string, parts: AsyncIterable<Uint8Array>): Promise<number> {
  const failed = (error: unknown): Promise<never> => Promise.reject(fileError(path, error));
  const file = await open(draft, "w", FILE_MODE).catch(failed);
  let bytes = 0;
  let synced = 0;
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

/** The final name that belongs to a temporary name. */
export function nameOfDraft(name: string): string | undefined {
  return /^\.(.*)\.unfinished-\d+$/s.exec(name)?.[1];
}

/** Removes the temporary files of processes that have ended. */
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
