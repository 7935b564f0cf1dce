/**
 * A consistent copy of a storage that is being written.
 *
 * Rows are read in key order, in small parts. If a row changes after it was read, its key is noted and read again later. The last part is
 * read synchronously and includes all remaining noted keys. Applying the parts in order therefore gives the state at the time of the last
 * part, between two batches.
 *
 * No snapshot is held. A long read transaction would stop LMDB from reusing pages, and the file would grow with every write.
 */
import { ConcordError } from "../../core/errors.ts";
import { Slice } from "../../core/pace.ts";
import type { Storage, StorageBatch, StorageChange, StorageKey, StoragePage } from "../../core/ports.ts";
import { hasDiskSpace, type Bounded } from "../../core/rows/disk-space.ts";
import { STORAGE_KEY_BYTES_MAX } from "../lmdb/record.ts";

/** A part is one slice (core/pace.ts), and has at most about this many rows. */
const PART_ROWS = 1_024;
/** To catch up with writers, a part has twice as many rows as were written since the last one, up to this multiple of the usual size. */
const LARGER_MAX = 16;
/** Rows are read in small pages, because their sizes are unknown. */
const PAGE_ROWS_MAX = 128;
const PAGE_BYTES = 128 * 1024;

/** Noted keys are reread only from this count on, so a frequently written key is read once. */
const NOTED_ENOUGH = 50_000;
/** The copy fails beyond this, because a consumer that is slower than the writers would never finish. */
const NOTED_MAX = 1_000_000;

/** Greater than any key. */
const BEYOND: StorageKey = "\xff".repeat(STORAGE_KEY_BYTES_MAX + 1);

export interface CopyPart {
  /** Valid until the next await. A row without a value is a deletion. */
  readonly rows: readonly StorageChange[];
  readonly isLast: boolean;
  /** Writers are outpacing the copy, so the caller should not pause. */
  readonly isHurried: boolean;
}

/** The keys that a copy covers; `to` is exclusive. */
export interface CopiedRange {
  readonly from: StorageKey;
  readonly to: StorageKey;
}

interface Written {
  readonly batch: StorageBatch;
}

export class RunningCopy {
  readonly #storage: Storage;
  readonly #inFlight: ReadonlySet<Written>;
  /** The first unread key; undefined after the first pass. */
  #next: StorageKey | undefined;
  readonly #range: CopiedRange;
  readonly #noted = new Set<StorageKey>();
  /** Rows written since the last part. Each adds one row to read. */
  #written = 0;
  #pageRows = 16;
  /** The number of in-flight rows that the last part may include. It grows with each attempt, so that a copy can finish during a bulk load. */
  #inFlightMax = PART_ROWS;

  constructor(storage: Storage, inFlight: ReadonlySet<Written>, range: CopiedRange = { from: "", to: BEYOND }) {
    this.#range = range;
    this.#next = range.from;
    this.#storage = storage;
    this.#inFlight = inFlight;
  }

  /** The number of keys to reread; undefined during the first pass. */
  get left(): number | undefined {
    return this.#next === undefined ? this.#noted.size : undefined;
  }

  /** Call when a batch is readable. */
  note(batch: StorageBatch): void {
    // The next part fails anyway, and a reader may pause for minutes before it asks.
    if (this.#noted.size > NOTED_MAX) return;
    for (const { key } of batch) {
      if (!this.#covers(key)) continue;
      this.#written++;
      if (this.#next === undefined || key < this.#next) this.#noted.add(key);
    }
  }

  #covers(key: StorageKey): boolean {
    return key >= this.#range.from && key < this.#range.to;
  }

  /** Throws `damaged` for an unreadable row, and retries that row on the next call. Do not call after the last part. */
  next(): CopyPart {
    if (this.#noted.size > NOTED_MAX)
      throw new ConcordError(
        "overloaded",
        "writes arrive faster than they can be copied: try again under less load, or over a faster connection",
      );
    const larger = Math.min(LARGER_MAX, Math.max(1, (2 * this.#written) / PART_ROWS));
    this.#written = 0;
    return this.#next !== undefined && this.#noted.size < NOTED_ENOUGH ? this.#readOn(this.#next, larger) : this.#readNoted(larger);
  }

  /** The position advances last, so the whole part is read again after an error. */
  #readOn(from: StorageKey, larger: number): CopyPart {
    const rows: StorageChange[] = [];
    let next: StorageKey | undefined = from;
    const slice = new Slice(() => performance.now(), larger);
    while (next !== undefined && !slice.isOver && rows.length < larger * PART_ROWS) {
      const page: StoragePage = this.#storage.range(next, this.#range.to, this.#pageRows);
      const pageBytes = page.rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      const taken = slice.take(page.rows, (row) => rows.push(row));
      next = page.more || taken < page.rows.length ? `${rows.at(-1)!.key}\0` : undefined;
      this.#pageRows = pageRowsAfter(page.rows.length, pageBytes);
    }
    this.#next = next;
    return { rows, isLast: false, isHurried: larger > 1 };
  }

  #readNoted(larger: number): CopyPart {
    const rows: StorageChange[] = [];
    // These rows were just written, so they are in memory.
    const slice = new Slice(undefined, larger);
    const read = (key: StorageKey): void => {
      const value = this.#storage.get(key);
      slice.spend(key.length + (value?.length ?? 0));
      rows.push({ key, value });
    };
    const isFull = (): boolean => slice.isOver || rows.length >= larger * PART_ROWS;
    for (const key of this.#noted) {
      if (isFull()) break;
      read(key);
    }
    const isLast = rows.length === this.#noted.size && this.#next === undefined && this.#readInFlight(read);
    for (const { key } of rows) this.#noted.delete(key);
    return { rows, isLast, isHurried: larger > 1 };
  }

  /** Reads the keys of in-flight batches, each of which is either fully visible or not at all. Returns false if there are too many. */
  #readInFlight(read: (key: StorageKey) => void): boolean {
    const batches = Array.from(this.#inFlight, ({ batch }) => batch);
    if (batches.reduce((sum, { length }) => sum + length, 0) > this.#inFlightMax) {
      this.#inFlightMax *= 2;
      return false;
    }
    for (const batch of batches) for (const { key } of batch) if (this.#covers(key)) read(key);
    return true;
  }
}

/** At most doubles the page size. */
function pageRowsAfter(rows: number, bytes: number): number {
  const fitting = Math.floor(PAGE_BYTES * (rows / Math.max(1, bytes)));
  return Math.max(1, Math.min(PAGE_ROWS_MAX, 2 * rows, fitting));
}

/** A storage that supports online copies. */
export interface CopiedStorage extends Storage, Bounded {
  /** Pass the result to `endCopy` when done, even after a failure. */
  beginCopy(range?: CopiedRange): RunningCopy;
  endCopy(copy: RunningCopy): void;
}

export function withCopies(storage: Storage): CopiedStorage {
  const inFlight = new Set<Written>();
  const copies = new Set<RunningCopy>();
  return {
    get: (key) => storage.get(key),
    range: (from, to, limit) => storage.range(from, to, limit),
    ...(storage.rangeBack !== undefined && { rangeBack: storage.rangeBack.bind(storage) }),
    ...(storage.count !== undefined && { count: storage.count.bind(storage) }),
    hasSpace: (...request) => hasDiskSpace(storage, ...request),
    async write(batch) {
      const written = { batch };
      inFlight.add(written);
      try {
        await storage.write(batch);
      } finally {
        inFlight.delete(written);
        for (const copy of copies) copy.note(batch);
      }
    },
    close: () => storage.close(),
    beginCopy(range) {
      const copy = new RunningCopy(storage, inFlight, range);
      copies.add(copy);
      return copy;
    },
    endCopy: (copy) => {
      copies.delete(copy);
    },
  };
}
