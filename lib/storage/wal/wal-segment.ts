/**
 * The active WAL segment: where its next record goes, and when it is due for a checkpoint.
 *
 * LMDB copies every page with a changed row, whether one row changed or twenty. With 100,000 keys written in random order, 50,000 rows
 * touch almost every page. A segment that fills very quickly (a burst) may therefore grow, so that one checkpoint covers many more writes
 * per page.
 *
 * A segment grows in stretches of its initial size. The stretches of the two segments alternate in the file, so without a burst the file is
 * two stretches long.
 */
import { blockAfter } from "./wal-record.ts";
import type { Memtable } from "./memtable.ts";
import { cacheBytes } from "../../runtime/memory.ts";

export interface WalLimits {
  /** Larger batches usually bypass the WAL (wal-storage.ts). A record of this size fits in a segment. */
  readonly recordBytesMax: number;
  readonly segmentBytes: number;
  /** The number of rows that triggers a checkpoint. */
  readonly rowsMax: number;
  /** Without it, segments never grow. */
  readonly burst?: BurstLimits;
}

export interface BurstLimits {
  /** A burst starts when a segment fills within this time and has at least a third of `rowsMax` rows. */
  readonly withinMs: number;
  /** A burst ends after this time, as soon as the previous checkpoint is done. */
  readonly forMs: number;
  /** The file is truncated after this time without a burst. Without it, only when the storage is flushed or closed. */
  readonly restMs?: number;
  readonly stretchesMax: number;
  /** The memory limit of its memtable. */
  readonly memoryBytesMax: number;
}

/** Without a burst, the memtable takes about 5 MB, and a segment holds 500 batches of up to two blocks. */
export const WAL_LIMITS = {
  recordBytesMax: 256 * 1024,
  segmentBytes: 4 * 1024 * 1024,
  rowsMax: 48_000,
  burst: { withinMs: 2_000, forMs: 10_000, restMs: 20_000, stretchesMax: 16, memoryBytesMax: cacheBytes(32 * 1024 * 1024) },
} as const satisfies WalLimits;

/** The largest file size without a burst, and with one. */
export const SHORT_WAL_BYTES = 2 * WAL_LIMITS.segmentBytes;
export const WAL_BYTES_MAX = WAL_LIMITS.burst.stretchesMax * SHORT_WAL_BYTES;

/** The first checkpoint is small and each next one twice as large, because code that is not yet JIT-compiled is five times slower. */
const FIRST_ROWS = 1_000;

export class WalSegment {
  /** The bytes in use. */
  bytes = 0;
  isBurst = false;
  readonly #limits: WalLimits;
  readonly #side: 0 | 1;
  readonly #rowsEnough: number;
  #begunMs: number | undefined;

  constructor(limits: WalLimits, side: 0 | 1 = 0, rowsEnough = FIRST_ROWS) {
    this.#limits = limits;
    this.#side = side;
    this.#rowsEnough = Math.min(limits.rowsMax, rowsEnough);
  }

  /** The other segment, empty. */
  next(): WalSegment {
    return new WalSegment(this.#limits, this.#side === 0 ? 1 : 0, 2 * this.#rowsEnough);
  }

  /** `rows`: this segment's memtable. */
  hasSpaceFor(recordBytes: number, rows: Memtable): boolean {
    const { segmentBytes, burst } = this.#limits;
    const end = this.#startOf(recordBytes) + recordBytes;
    return this.isBurst ? end <= burst!.stretchesMax * segmentBytes && rows.bytes < burst!.memoryBytesMax : end <= segmentBytes;
  }

  /** The file offset at which the next record would start. */
  offsetFor(recordBytes: number): number {
    const { segmentBytes } = this.#limits;
    const start = this.#startOf(recordBytes);
    return (2 * Math.floor(start / segmentBytes) + this.#side) * segmentBytes + (start % segmentBytes);
  }

  /** Allocates space for a record, and returns its file offset. */
  place(recordBytes: number, nowMs: number): number {
    const offset = this.offsetFor(recordBytes);
    this.bytes = this.#startOf(recordBytes) + blockAfter(recordBytes);
    this.#begunMs ??= nowMs;
    return offset;
  }

  /** Whether a checkpoint is due although the segment is not full. */
  isDue(rows: Memtable): boolean {
    // A key listing has to skip every removal in the memtable.
    return this.isBurst ? rows.removals >= this.#limits.rowsMax / 3 : rows.size >= this.#rowsEnough;
  }

  /** How much of a burst's space is used, from 0 to 1. 0 outside a burst. */
  fullness(rows: Memtable): number {
    const { segmentBytes, burst } = this.#limits;
    return this.isBurst ? Math.max(this.bytes / (burst!.stretchesMax * segmentBytes), rows.bytes / burst!.memoryBytesMax) : 0;
  }

  /** Call when the segment is due or full. `isAfterBurst`: the checkpoint of a burst is still running, and writes should not wait for it. */
  mayBecomeBurst(rows: Memtable, nowMs: number, isAfterBurst = false): boolean {
    const { burst, rowsMax } = this.#limits;
    if (burst === undefined || this.isBurst || this.#begunMs === undefined) return false;
    const isFast = nowMs - this.#begunMs <= burst.withinMs && rows.size >= rowsMax / 3;
    return (isFast || isAfterBurst) && rows.removals < rowsMax / 12;
  }

  /** A record never spans two stretches. */
  #startOf(recordBytes: number): number {
    const { segmentBytes } = this.#limits;
    const left = segmentBytes - (this.bytes % segmentBytes);
    return recordBytes <= left ? this.bytes : this.bytes + left;
  }
}
