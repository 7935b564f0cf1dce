/**
 * Where an export or a backup goes: standard output, a device or pipe, or a file. A file is written under a temporary name and renamed when
 * it is complete, so a failed export leaves an earlier one intact.
 */
import { createReadStream, fstatSync, type Stats } from "node:fs";
import { open, readlink, realpath, rename, rm, stat, writeFile, type FileHandle } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { fileError } from "../../../lib/core/system-errors.ts";
import { syncFolder } from "../../../lib/storage/fsync.ts";
import { EXIT, Failure, filesFailure } from "../../cli/exit.ts";
import { writeAll, type Output } from "../../cli/terminal.ts";

export interface Target {
  write(part: string | Uint8Array): Promise<void>;
  /** Makes the file durable and gives it its final name. */
  finish(): Promise<void>;
  /** Removes the partial file. */
  discard(): Promise<void>;
}

/** Like the limit of Linux. */
const LINKS_MAX = 40;

/** Whether the name is `-`, or leads to this standard stream, as /dev/stdout does. Opening it again could fail, or undo a shell's `>>`. */
export async function namesStream(file: string, { fd }: { readonly fd?: number }): Promise<boolean> {
  const found = await stat(file).catch(() => undefined);
  const own = fd === undefined ? undefined : fstatSync(fd);
  return file === "-" || (found !== undefined && found.ino !== 0 && found.ino === own?.ino && found.dev === own.dev);
}

/** The file at the end of any symbolic links. It need not exist. */
export async function followLinks(file: string, depth = 0): Promise<string> {
  const next = await readlink(file).catch(() => undefined);
  if (next === undefined) return file;
  if (depth === LINKS_MAX) throw new Failure(EXIT.usage, `${file} cannot be written: its symbolic links form a loop`);
  return followLinks(resolve(await realpath(dirname(file)), next), depth + 1);
}

export function toOutput(stdout: Output): Target {
  return { write: (part) => writeAll(stdout, part), finish: () => Promise.resolve(), discard: () => Promise.resolve() };
}

/** Throws Failure. */
export async function toFile(file: string): Promise<Target> {
  const fail = (error: unknown): never => {
    throw filesFailure(fileError(file, error));
  };
  const existing = await stat(file).catch(() => undefined);
  // A device or a pipe cannot be replaced by renaming.
  const path = existing === undefined || existing.isFile() ? await followLinks(file) : undefined;
  const draft = `${path}.part`;
  if (path !== undefined) await rm(draft, { force: true }).catch(fail);
  // An export is as sensitive as the store.
  const handle = await (path === undefined ? open(file, "w") : open(draft, "wx", 0o600)).catch(fail);
  const discard = async (): Promise<void> => {
    await handle.close().catch(() => undefined);
    if (path !== undefined) await rm(draft, { force: true }).catch(() => undefined);
  };
  return {
    write: (part) => handle.appendFile(part).catch(fail),
    async finish() {
      if (path !== undefined) await putInPlace(handle, draft, path, existing).catch(fail);
      await discard();
      if (path !== undefined) await syncFolder(dirname(path)).catch(fail);
    },
    discard,
  };
}

/** Overwrites the file where a rename would change its owner, break a hard link, or fail because the file is mounted into a container. */
async function putInPlace(handle: FileHandle, draft: string, path: string, existing: Stats | undefined): Promise<void> {
  await handle.sync();
  if (existing === undefined) return rename(draft, path);
  // After a crash in the middle, the draft has the whole export.
  const overwrite = () => syncFolder(dirname(path)).then(() => writeFile(path, createReadStream(draft), { flush: true }));
  const replace = async (): Promise<void> => {
    await handle.chown(existing.uid, existing.gid);
    await handle.chmod(existing.mode & 0o7777);
    await rename(draft, path);
  };
  await (existing.nlink > 1 ? overwrite() : replace().catch(overwrite));
}
