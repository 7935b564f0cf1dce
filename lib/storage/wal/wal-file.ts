/**
 * The file that the journal is in.
 *
 * It grows by zeros ahead of what is written, some thirty batches at a time: a write past the end of a file waits for the file system's own
 * journal as well, which has to note that the file has grown and where.
 *
 * A burst of writes makes it longer than programs of format 2 read. So the folder says format 3 before that, and 2 again when the file has been cut back.
 */
import { constants, open, readFile, type FileHandle } from "node:fs/promises";
import { dirname } from "node:path";
import { assert } from "../../core/errors.ts";
import { openDirect, type DirectFile } from "./direct-file.ts";
import { LONG_JOURNAL_FORMAT, markFormat, STORAGE_FORMAT } from "../folder.ts";
import { shrinkBallastUntil } from "../ballast.ts";
import { syncFolder } from "../fsync.ts";
import { freeBytes } from "../lmdb/free-space.ts";
import { JOURNAL_BYTES_MAX, JOURNAL_LIMITS, SHORT_JOURNAL_BYTES } from "./wal-segment.ts";
import { blockAfter } from "./wal-record.ts";
import type { JournalMedium } from "./wal-storage.ts";

export const JOURNAL_FILE = "concord-journal";

/** The data belongs to the user that runs the node. */
const FILE_MODE = 0o600;
const GROW_BYTES = 256 * 1024;
const LONG_GROW_BYTES = 2 * 1024 * 1024;

/** With less free on the disk it stays short. */
const LENGTHEN_FREE_BYTES = 8 * JOURNAL_BYTES_MAX;

/** With this flag a write waits for the disk. Elsewhere than on Linux it may wait for less, and a second call of the system does. */
const SYNCHRONOUS = process.platform === "linux" ? constants.O_DSYNC : 0;

/** Its calls reject with what Node rejects with. */
export function journalFile(path: string): JournalMedium {
  return new JournalFile(path);
}

class JournalFile implements JournalMedium {
  readonly #path: string;
  #opened: FileHandle | undefined;
  #size = 0;
  #isLong = false;
  /** The same file while it is long, where the system allows that. */
  #direct: DirectFile | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  async read(): Promise<Buffer | undefined> {
    try {
      return (await readFile(this.#path)).subarray(0, JOURNAL_BYTES_MAX);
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
    const file = this.#direct?.file ?? this.#opened;
    assert(file !== undefined, "the journal is opened before it is written");
    if (at + record.length > this.#size) await this.#grow(file, at + record.length);
    const bytes = this.#direct?.blocksOf(record) ?? record;
    await writeAll(file, bytes, at);
    if (SYNCHRONOUS === 0) await file.datasync();
  }

  async lengthen(): Promise<boolean> {
    try {
      if (freeBytes(this.#path) < LENGTHEN_FREE_BYTES) return false;
      if (this.#isLong) return true;
      await markFormat(dirname(this.#path), LONG_JOURNAL_FORMAT);
    } catch {
      // It is only a matter of speed, and clients may have taken all descriptors. Of a disk that fails the next write says so.
      return false;
    }
    this.#direct = await openDirect(this.#path, JOURNAL_LIMITS.halfBytes);
    return (this.#isLong = true);
  }

  async shorten(): Promise<void> {
    await this.#closeDirect();
    if (this.#size > SHORT_JOURNAL_BYTES) {
      await this.#opened!.truncate(SHORT_JOURNAL_BYTES);
      await this.#opened!.sync();
      this.#size = SHORT_JOURNAL_BYTES;
    }
    this.#isLong = false;
    // Format 3 is true of a short journal, too.
    await markFormat(dirname(this.#path), STORAGE_FORMAT).catch(() => undefined);
  }

  async close(): Promise<void> {
    await this.#closeDirect();
    await this.#opened?.close();
  }

  /** By whole blocks, wherever a crash has left its end. */
  async #grow(file: FileHandle, end: number): Promise<void> {
    shrinkBallastUntil(dirname(this.#path), () => this.hasSpaceUpTo(end));
    const wanted = this.#sizeFor(end);
    while (this.#size < wanted) {
      const from = blockAfter(this.#size);
      const zeros = Buffer.alloc(Math.min(wanted - from, JOURNAL_LIMITS.halfBytes));
      await writeAll(file, this.#direct?.blocksOf(zeros) ?? zeros, from);
      this.#size = from + zeros.length;
    }
  }

  #sizeFor(end: number): number {
    const step = this.#isLong ? LONG_GROW_BYTES : GROW_BYTES;
    return Math.ceil(end / step) * step;
  }

  async #closeDirect(): Promise<void> {
    const direct = this.#direct;
    this.#direct = undefined;
    await direct?.file.close();
  }
}

async function writeAll(file: FileHandle, bytes: Buffer, at: number): Promise<void> {
  for (let written = 0; written < bytes.length;) {
    const { bytesWritten } = await file.write(bytes, written, bytes.length - written, at + written);
    written += bytesWritten;
  }
}
