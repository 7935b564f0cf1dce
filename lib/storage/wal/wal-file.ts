/**
 * The file that holds the WAL.
 *
 * It is extended with zeros ahead of the writes, because a write past the end of a file must also wait for the file system's metadata.
 */
import { constants, open, readFile, type FileHandle } from "node:fs/promises";
import { dirname } from "node:path";
import { assert } from "../../core/errors.ts";
import { shrinkBallastUntil } from "../ballast.ts";
import { syncFolder } from "../fsync.ts";
import { freeBytes } from "../lmdb/free-space.ts";
import { WAL_BYTES_MAX, WAL_LIMITS, SHORT_WAL_BYTES } from "./wal-segment.ts";
import { blockAfter } from "./wal-record.ts";
import type { WalMedium } from "./wal-storage.ts";

export const WAL_FILE = "concord-journal";

/** Only the node's user may access the data. */
const FILE_MODE = 0o600;
const GROW_BYTES = 256 * 1024;
const LONG_GROW_BYTES = 2 * 1024 * 1024;

/** With less free space, the WAL stays short. */
const LENGTHEN_FREE_BYTES = 8 * WAL_BYTES_MAX;

/** O_DSYNC makes each write durable. Other systems than Linux may give weaker guarantees, so they call datasync instead. */
const SYNCHRONOUS = process.platform === "linux" ? constants.O_DSYNC : 0;

/** Its methods reject with Node's errors. */
export function walFile(path: string): WalMedium {
  return new WalFile(path);
}

class WalFile implements WalMedium {
  readonly #path: string;
  #opened: FileHandle | undefined;
  #size = 0;
  #isLong = false;

  constructor(path: string) {
    this.#path = path;
  }

  async read(): Promise<Buffer | undefined> {
    try {
      return (await readFile(this.#path)).subarray(0, WAL_BYTES_MAX);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
      throw error;
    }
  }

  async open(): Promise<void> {
    this.#opened = await open(this.#path, constants.O_RDWR | constants.O_CREAT | SYNCHRONOUS, FILE_MODE);
    this.#size = (await this.#opened.stat()).size;
    await syncFolder(dirname(this.#path));
  }

  hasSpaceUpTo(end: number): boolean {
    return end <= this.#size || freeBytes(this.#path) >= this.#sizeFor(end) - this.#size;
  }

  async write(record: Buffer, at: number): Promise<void> {
    const file = this.#opened;
    assert(file !== undefined, "the WAL is opened before it is written");
    if (at + record.length > this.#size) await this.#grow(file, at + record.length);
    await writeAll(file, record, at);
    if (SYNCHRONOUS === 0) await file.datasync();
  }

  async lengthen(): Promise<boolean> {
    try {
      if (freeBytes(this.#path) < LENGTHEN_FREE_BYTES) return false;
    } catch {
      // A long WAL only improves speed. The next write reports a failing disk.
      return false;
    }
    return (this.#isLong = true);
  }

  async shorten(): Promise<void> {
    if (this.#size > SHORT_WAL_BYTES) {
      await this.#opened!.truncate(SHORT_WAL_BYTES);
      await this.#opened!.sync();
      this.#size = SHORT_WAL_BYTES;
    }
    this.#isLong = false;
  }

  async close(): Promise<void> {
    await this.#opened?.close();
  }

  /** Grows by whole blocks, even if a crash left a partial one. */
  async #grow(file: FileHandle, end: number): Promise<void> {
    shrinkBallastUntil(dirname(this.#path), () => this.hasSpaceUpTo(end));
    const wanted = this.#sizeFor(end);
    while (this.#size < wanted) {
      const from = blockAfter(this.#size);
      const zeros = Buffer.alloc(Math.min(wanted - from, WAL_LIMITS.segmentBytes));
      await writeAll(file, zeros, from);
      this.#size = from + zeros.length;
    }
  }

  #sizeFor(end: number): number {
    const step = this.#isLong ? LONG_GROW_BYTES : GROW_BYTES;
    return Math.ceil(end / step) * step;
  }
}

async function writeAll(file: FileHandle, bytes: Buffer, at: number): Promise<void> {
  for (let written = 0; written < bytes.length;) {
    const { bytesWritten } = await file.write(bytes, written, bytes.length - written, at + written);
    written += bytesWritten;
  }
}
