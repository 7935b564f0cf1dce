/**
 * Where an export goes: standard output or a file. A file is written under a temporary name and renamed when it is complete, so a failed
 * export leaves an earlier one intact.
 */
import { open, rename, stat, unlink } from "node:fs/promises";
import { EXIT, Failure } from "../../cli/exit.ts";
import { writeAll, type Output } from "../../cli/terminal.ts";

export interface Target {
  write(part: string | Uint8Array): Promise<void>;
  /** Makes the file durable and gives it its final name. */
  finish(): Promise<void>;
  /** Removes the partial file. */
  discard(): Promise<void>;
}

export function toOutput(stdout: Output): Target {
  return { write: (part) => writeAll(stdout, part), finish: () => Promise.resolve(), discard: () => Promise.resolve() };
}

/** Throws Failure. */
export async function toFile(file: string): Promise<Target> {
  const existing = await stat(file).catch(() => undefined);
  // A device or a pipe cannot be replaced by renaming.
  const isRegular = existing === undefined || existing.isFile();
  const path = isRegular ? `${file}.part` : file;
  const fail = (error: unknown): never => {
    const { code, message } = error as NodeJS.ErrnoException;
    throw new Failure(EXIT.usage, `${file} cannot be written: ${code === "ENOSPC" ? "the disk is full" : message}`, { cause: error });
  };
  // An export is as sensitive as the store.
  const handle = await open(path, "w", 0o600).catch(fail);
  return {
    async write(part) {
      await handle.appendFile(part).catch(fail);
    },
    async finish() {
      if (isRegular) await handle.sync().catch(fail);
      await handle.close();
      if (isRegular) await rename(path, file).catch(fail);
    },
    async discard() {
      await handle.close().catch(() => undefined);
      if (isRegular) await unlink(path).catch(() => undefined);
    },
  };
}
