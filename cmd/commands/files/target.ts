/**
 * Where an export goes: standard output, or a file. A file is written under another name beside it, and takes its place when it is whole: an export that breaks off
 * destroys none that was there.
 */
import { open, rename, stat, unlink } from "node:fs/promises";
import { EXIT, Failure } from "../../cli/exit.ts";
import { writeAll, type Output } from "../../cli/terminal.ts";

export interface Target {
  write(part: string | Uint8Array): Promise<void>;
  /** All is written: it is on the disk after that. */
  finish(): Promise<void>;
  /** What was written is of no use. */
  discard(): Promise<void>;
}

export function toOutput(stdout: Output): Target {
  return { write: (part) => writeAll(stdout, part), finish: () => Promise.resolve(), discard: () => Promise.resolve() };
}

/** Throws Failure. */
export async function toFile(file: string): Promise<Target> {
  const there = await stat(file).catch(() => undefined);
  // A device or a pipe is written to as it is.
  const isOwn = there === undefined || there.isFile();
  const path = isOwn ? `${file}.part` : file;
  const told = (error: unknown): never => {
    const { code, message } = error as NodeJS.ErrnoException;
    throw new Failure(EXIT.usage, `${file} cannot be written: ${code === "ENOSPC" ? "the disk is full" : message}`, { cause: error });
  };
  // As private as a store: it may hold anything.
  const handle = await open(path, "w", 0o600).catch(told);
  return {
    async write(part) {
      await handle.appendFile(part).catch(told);
    },
    async finish() {
      if (isOwn) await handle.sync().catch(told);
      await handle.close();
      if (isOwn) await rename(path, file).catch(told);
    },
    async discard() {
      await handle.close().catch(() => undefined);
      if (isOwn) await unlink(path).catch(() => undefined);
    },
  };
}
