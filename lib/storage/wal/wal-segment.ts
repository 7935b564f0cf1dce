/**
 * The half of the journal that is being written: where its next record goes, and when the tree is to be given its rows.
 *
 * The tree writes each page anew in which a row has changed, and that costs the same for one row as for twenty. When a hundred thousand keys are written in no
 * order, fifty thousand rows change nearly all pages. So a half that fills within a moment, a burst, is let grow: the tree then gets a key once that was written
 * three times, and writes each page once instead of twenty times.
 *
 * A half grows by stretches of its first size. Those of the two halves take turns in the file, so without a burst it is two stretches long.
 */
import { blockAfter } from "./wal-record.ts";
import type { Memtable } from "./memtable.ts";

export interface JournalLimits {
  /** A batch whose record is larger mostly goes straight to the tree (journaled.ts). Such a record fits into a half. */
  readonly recordBytesMax: number;
  readonly halfBytes: number;
  /** So many rows are handed to the tree together. */
  readonly rowsMax: number;
  /** Without it no half grows. */
  readonly burst?: BurstLimits;
}

export interface BurstLimits {
  /** It begins when a half is full so soon after its first record, and has a third of `rowsMax` at least. */
  readonly withinMs: number;
  /** It ends after so long at the latest. */
  readonly forMs: number;
  readonly stretchesMax: number;
  /** What its rows may take in memory. */
  readonly memoryBytesMax: number;
}

/** Without a burst, the rows take some 5 MB of memory, and a half holds five hundred batches of up to two blocks. */
export const JOURNAL_LIMITS = {
  recordBytesMax: 256 * 1024,
  halfBytes: 4 * 1024 * 1024,
  rowsMax: 48_000,
  burst: { withinMs: 2_000, forMs: 10_000, stretchesMax: 16, memoryBytesMax: 32 * 1024 * 1024 },
} as const satisfies JournalLimits;

/** Of the file: without a burst, and with one. */
export const SHORT_JOURNAL_BYTES = 2 * JOURNAL_LIMITS.halfBytes;
export const JOURNAL_BYTES_MAX = JOURNAL_LIMITS.burst.stretchesMax * SHORT_JOURNAL_BYTES;

/** The first time it is a thousand, then twice as many each time: code that is not compiled yet takes five times as long. */
const FIRST_ROWS = 1_000;

export class JournalHalf {
  /** How much of it is used. */
  bytes = 0;
  isBurst = false;
  readonly #limits: JournalLimits;
  readonly #side: 0 | 1;
  readonly #rowsEnough: number;
  #begunMs: number | undefined;

  constructor(limits: JournalLimits, side: 0 | 1 = 0, rowsEnough = FIRST_ROWS) {
    this.#limits = limits;
    this.#side = side;
    this.#rowsEnough = Math.min(limits.rowsMax, rowsEnough);
  }

  /** The other one, empty. */
  next(): JournalHalf {
    return new JournalHalf(this.#limits, this.#side === 0 ? 1 : 0, 2 * this.#rowsEnough);
  }

  /** `rows`: what its records say. */
  hasRoomFor(recordBytes: number, rows: Memtable): boolean {
    const { halfBytes, burst } = this.#limits;
    const end = this.#startOf(recordBytes) + recordBytes;
    return this.isBurst ? end <= burst!.stretchesMax * halfBytes && rows.bytes < burst!.memoryBytesMax : end <= halfBytes;
  }

  /** The file offset at which the next record would start. */
  offsetFor(recordBytes: number): number {
    const { halfBytes } = this.#limits;
    const start = this.#startOf(recordBytes);
    return (2 * Math.floor(start / halfBytes) + this.#side) * halfBytes + (start % halfBytes);
  }

  /** Allocates space for a record, and returns its file offset. */
  place(recordBytes: number, nowMs: number): number {
    const offset = this.offsetFor(recordBytes);
    this.bytes = this.#startOf(recordBytes) + blockAfter(recordBytes);
    this.#begunMs ??= nowMs;
    return offset;
  }

  /** Whether the tree should be given its rows, although it has room for more. */
  isDue(rows: Memtable): boolean {
    // Whoever lists keys has to pass over all that are removed above the tree.
    return this.isBurst ? rows.removals >= this.#limits.rowsMax / 3 : rows.size >= this.#rowsEnough;
  }

  /** To be asked when it is due or has no room. */
  mayBecomeBurst(rows: Memtable, nowMs: number): boolean {
    const { burst, rowsMax } = this.#limits;
    if (burst === undefined || this.isBurst || this.#begunMs === undefined) return false;
    return nowMs - this.#begunMs <= burst.withinMs && rows.size >= rowsMax / 3 && rows.removals < rowsMax / 12;
  }

  /** A record lies in one stretch. */
  #startOf(recordBytes: number): number {
    const { halfBytes } = this.#limits;
    const left = halfBytes - (this.bytes % halfBytes);
    return recordBytes <= left ? this.bytes : this.bytes + left;
  }
}
