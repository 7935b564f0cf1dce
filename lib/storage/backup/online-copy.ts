/**
 * A copy of a storage that is written all the while: whole, and as it was at one moment.
 *
 * The rows are read in order, some at a time, and everybody else is served in between. When a row changes that was read already, its key is noted, and
 * it is read once more later; what lies ahead is read as it is by then. The last part is read at once and brings all that was still noted. So
 * whoever writes down the parts in their order, later rows over earlier ones, holds in the end what the storage held when the last part was read: after
 * some batch, and before the next.
 *
 * No old state is held on to. A transaction that stays open for as long as a copy takes would keep lmdb from using its pages again, and a store that is
 * written much would grow by as much as is written.
 */
import { ConcordError } from "../../core/errors.ts";
import type { Storage, StorageBatch, StorageChange, StorageKey, StoragePage } from "../../core/ports.ts";
import { hasDiskRoom, type Bounded } from "../../core/rows/disk-space.ts";
import { STORAGE_KEY_BYTES_MAX } from "../lmdb/record.ts";

/** About so much is read at once, which takes a few milliseconds. */
const PART_BYTES = 512 * 1024;
const PART_ROWS = 1_024;
/** A part has twice as many rows as were written since the last one, so that it gains on the writers; and is so many times as large at the most. */
const LARGER_MAX = 16;
/** Rows are asked for by so many, because nobody knows how large they are. */
const PAGE_ROWS_MAX = 128;

/** So many keys are noted before they are read: a key that is written over and over is then read once. */
const NOTED_ENOUGH = 50_000;
/** Whoever takes the parts more slowly than the storage is written would never come to an end. */
const NOTED_MAX = 1_000_000;

/** Greater than any key. */
const BEYOND: StorageKey = "\xff".repeat(STORAGE_KEY_BYTES_MAX + 1);

/** For each millisecond of reading so many for everybody else: a copy has a third of this thread at the most. */
const REST_SHARE = 2;

/** To be waited for between two parts. */
export function rest(tookMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, REST_SHARE * tookMs));
}

export interface CopyPart {
  /** To be used before the next await. Without a value: the key is there no more. */
  readonly rows: readonly StorageChange[];
  readonly isLast: boolean;
  /** Writers change rows faster than usual parts bring them: whoever rests now falls behind. */
  readonly isHurried: boolean;
}

interface Written {
  readonly batch: StorageBatch;
}

export class RunningCopy {
  readonly #storage: Storage;
  readonly #underWay: ReadonlySet<Written>;
  /** The first key that was not read yet; undefined when all were. */
  #next: StorageKey | undefined = "";
  readonly #noted = new Set<StorageKey>();
  /** Rows since the last part: each is one more to read, here or further on. */
  #written = 0;
  #pageRows = 16;
  /** So many rows under way may be read with the last part. Whoever fills the storage always has more of them on the way, so it becomes more each time. */
  #underWayMax = PART_ROWS;

  constructor(storage: Storage, underWay: ReadonlySet<Written>) {
    this.#storage = storage;
    this.#underWay = underWay;
  }

  /** So many keys are to be read once more; undefined while there are others that were not read at all. */
  get left(): number | undefined {
    return this.#next === undefined ? this.#noted.size : undefined;
  }

  /** The batch can be read from now on, if not for a while already. */
  note(batch: StorageBatch): void {
    this.#written += batch.length;
    for (const { key } of batch) if (this.#next === undefined || key < this.#next) this.#noted.add(key);
  }

  /** Throws `damaged` for a row that cannot be read, and is there again when the next call finds it sound. Not to be called after the last part. */
  next(): CopyPart {
    if (this.#noted.size > NOTED_MAX)
      throw new ConcordError(
        "overloaded",
        "more is written than can be copied meanwhile: try again when less is written, or with a faster line",
      );
    const larger = Math.min(LARGER_MAX, Math.max(1, (2 * this.#written) / PART_ROWS));
    this.#written = 0;
    return this.#next !== undefined && this.#noted.size < NOTED_ENOUGH ? this.#readOn(this.#next, larger) : this.#readNoted(larger);
  }

  /** What it has come to is noted last: when a row cannot be read, the whole part is read again. */
  #readOn(from: StorageKey, larger: number): CopyPart {
    const rows: StorageChange[] = [];
    let next: StorageKey | undefined = from;
    for (let bytes = 0; next !== undefined && bytes < larger * PART_BYTES && rows.length < larger * PART_ROWS;) {
      const page: StoragePage = this.#storage.range(next, BEYOND, this.#pageRows);
      const pageBytes = page.rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      rows.push(...page.rows);
      bytes += pageBytes;
      next = page.more ? `${page.rows.at(-1)!.key}\0` : undefined;
      this.#pageRows = pageRowsAfter(page.rows.length, pageBytes);
    }
    this.#next = next;
    return { rows, isLast: false, isHurried: larger > 1 };
  }

  #readNoted(larger: number): CopyPart {
    const rows: StorageChange[] = [];
    let bytes = 0;
    const read = (key: StorageKey): void => {
      const value = this.#storage.get(key);
      bytes += key.length + (value?.length ?? 0);
      rows.push({ key, value });
    };
    const isFull = (): boolean => bytes >= larger * PART_BYTES || rows.length >= larger * PART_ROWS;
    for (const key of this.#noted) {
      if (isFull()) break;
      read(key);
    }
    const isLast = rows.length === this.#noted.size && this.#next === undefined && this.#readUnderWay(read);
    for (const { key } of rows) this.#noted.delete(key);
    return { rows, isLast, isHurried: larger > 1 };
  }

  /** Batches that are being written may be there already, all of their rows or none. Nothing can come in between now. Returns whether there were few enough. */
  #readUnderWay(read: (key: StorageKey) => void): boolean {
    const batches = Array.from(this.#underWay, ({ batch }) => batch);
    if (batches.reduce((sum, { length }) => sum + length, 0) > this.#underWayMax) {
      this.#underWayMax *= 2;
      return false;
    }
    for (const batch of batches) for (const { key } of batch) read(key);
    return true;
  }
}

/** Twice as many as before at the most. */
function pageRowsAfter(rows: number, bytes: number): number {
  const fitting = Math.floor((PART_BYTES / 4) * (rows / Math.max(1, bytes)));
  return Math.max(1, Math.min(PAGE_ROWS_MAX, 2 * rows, fitting));
}

/** The same storage, of which copies can be made. */
export interface CopiedStorage extends Storage, Bounded {
  /** To be handed to `endCopy` when it is no longer read, whole or not. */
  beginCopy(): RunningCopy;
  endCopy(copy: RunningCopy): void;
}

export function withCopies(storage: Storage): CopiedStorage {
  const underWay = new Set<Written>();
  const copies = new Set<RunningCopy>();
  return {
    get: (key) => storage.get(key),
    range: (from, to, limit) => storage.range(from, to, limit),
    ...(storage.rangeBack !== undefined && { rangeBack: storage.rangeBack.bind(storage) }),
    ...(storage.count !== undefined && { count: storage.count.bind(storage) }),
    hasRoom: (valueBytes) => hasDiskRoom(storage, valueBytes),
    async write(batch) {
      const written = { batch };
      underWay.add(written);
      try {
        await storage.write(batch);
      } finally {
        underWay.delete(written);
        for (const copy of copies) copy.note(batch);
      }
    },
    close: () => storage.close(),
    beginCopy() {
      const copy = new RunningCopy(storage, underWay);
      copies.add(copy);
      return copy;
    },
    endCopy: (copy) => void copies.delete(copy),
  };
}
