/** Flushes a file or a folder to the disk by its path. */
import { closeSync, fsyncSync, openSync } from "node:fs";
import { open } from "node:fs/promises";

/** Reports every error. The file is opened for writing, because Windows cannot flush a read-only handle. */
export function syncFile(path: string): Promise<void> {
  return sync(path, "r+");
}

/** Makes the names in a folder durable. Until then, a power loss can undo the creation or renaming of a file whose contents are durable. */
export async function syncFolder(path: string): Promise<void> {
  // Node.js cannot flush a folder on Windows.
  if (process.platform === "win32") return;
  try {
    await sync(path, "r");
  } catch (error) {
    if (!isUnsupported(error)) throw error;
  }
}

/** Like `syncFolder`, but it blocks. */
export function syncFolderNow(path: string): void {
  if (process.platform === "win32") return;
  const handle = openSync(path, "r");
  try {
    fsyncSync(handle);
  } catch (error) {
    if (!isUnsupported(error)) throw error;
  } finally {
    closeSync(handle);
  }
}

/** A parent folder may belong to another user, and some file systems cannot flush folders. */
function isUnsupported(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === "EPERM" || code === "EACCES" || code === "EINVAL";
}

async function sync(path: string, flags: string): Promise<void> {
  const handle = await open(path, flags);
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}
