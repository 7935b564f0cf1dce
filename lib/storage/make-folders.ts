/**
 * Creates a folder and its parents, durably. Node's `recursive` option reports a read-only or full disk as ENOENT, and loops forever where
 * mkdir always fails with ENOENT, as under /proc.
 */
import { mkdir, stat } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { syncFolder } from "./fsync.ts";

/** Tolerates other processes that do the same. By default only the owner has access. Rejects with the error of the file system. */
export async function makeFolders(folder: string, mode = 0o700): Promise<void> {
  const path = resolve(folder);
  if (await isFolder(path)) return;
  if (!(await isFolder(dirname(path)))) await makeFolders(dirname(path), mode);
  try {
    await mkdir(path, { mode });
  } catch (error) {
    if (!(await isFolder(path))) throw error;
  }
  await syncFolder(dirname(path));
}

async function isFolder(path: string): Promise<boolean> {
  return stat(path).then(
    (found) => found.isDirectory(),
    () => false,
  );
}
