/**
 * How background work gives way to clients. Scrubs, backups, compactions and sweeps run in slices, and rest after each. Beside clients they
 * share a quarter of the main thread. Without clients they run at full speed.
 */
import type { Row } from "./rows/walk.ts";

/** Reads a monotonic clock, in milliseconds. */
export type Stopwatch = () => number;

/** Hashing this many bytes takes a few milliseconds. */
const SLICE_BYTES = 512 * 1024;

/** This limit ends a slice whose rows must come from the disk. */
const SLICE_MS = 10;

export class Slice {
  readonly #nowMs: Stopwatch;
  readonly #endMs: number;
  #bytesLeft: number;
  #isOver = false;

  /** Without a stopwatch, only the bytes count. `scale` lengthens the slice of work that must keep up with writers. */
  constructor(nowMs: Stopwatch = () => 0, scale = 1) {
    this.#nowMs = nowMs;
    this.#endMs = nowMs() + scale * SLICE_MS;
    this.#bytesLeft = scale * SLICE_BYTES;
  }

  /** False before the first `spend`, so every slice makes progress. */
  get isOver(): boolean {
    return this.#isOver;
  }

  spend(bytes: number): void {
    this.#bytesLeft -= bytes;
    this.#isOver = this.#bytesLeft <= 0 || this.#nowMs() >= this.#endMs;
  }

  /** Visits rows until the slice is over, and returns their number. A page may turn out to hold far larger rows than the last. */
  take(rows: readonly Row[], visit: (row: Row) => void): number {
    for (const [at, row] of rows.entries()) {
      if (this.#isOver) return at;
      visit(row);
      this.spend(row.key.length + row.value.length);
    }
    return rows.length;
  }
}

/** Resolves when the next slice may run, after one that took this long. */
export type Rest = (tookMs: number) => Promise<void>;

const BACKGROUND_SHARE = 1 / 4;

/** Longer than a busy client's round trip. An occasional request thus costs the work little. */
const QUIET_MS = 25;

/** A slice may only seem long, because the process was paused. */
const REST_MS_MAX = 500;

export class Pace {
  readonly nowMs: Stopwatch;
  readonly #sleep: (ms: number) => Promise<void>;
  #hasNewRequest = false;
  #quietFromMs = -Infinity;
  /** When the clients have had their share for all slices so far. */
  #repaidMs = -Infinity;

  /** `sleep(0)` must let pending I/O run. */
  constructor(nowMs: Stopwatch, sleep: (ms: number) => Promise<void>) {
    this.nowMs = nowMs;
    this.#sleep = sleep;
  }

  /** A client or a peer wants data. */
  onRequest(): void {
    this.#hasNewRequest = true;
  }

  readonly rest: Rest = (tookMs) => {
    const nowMs = this.nowMs();
    if (this.#hasNewRequest) this.#quietFromMs = nowMs + QUIET_MS;
    this.#hasNewRequest = false;
    if (nowMs >= this.#quietFromMs || tookMs === 0) return this.#sleep(0);
    this.#repaidMs = Math.min(Math.max(this.#repaidMs, nowMs - tookMs) + tookMs / BACKGROUND_SHARE, nowMs + REST_MS_MAX);
    return this.#sleep(this.#repaidMs - nowMs);
  };
}
