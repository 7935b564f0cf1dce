/**
 * Backpressure from a checkpoint to the writers. If clients write faster than LMDB, the active segment fills before the other is free, and
 * all writes would stop for the rest of the checkpoint. Instead, the second half of the segment is released as the checkpoint advances, so
 * a write waits for one part of it at a time.
 */

/** This share of a segment may be filled regardless of the checkpoint. */
const FREE_SHARE = 0.5;

export class CheckpointPace {
  #rows = 0;
  #written = 0;
  #wake: (() => void) | undefined;

  get isRunning(): boolean {
    return this.#rows > 0;
  }

  begin(rows: number): void {
    this.#rows = rows;
    this.#written = 0;
  }

  advance(rows: number): void {
    this.#written += rows;
    this.#wake?.();
  }

  /** Call this after a failure too. */
  end(): void {
    this.#rows = 0;
    this.#wake?.();
  }

  /** `fullness`: the used share of the active segment. */
  isAhead(fullness: number): boolean {
    return this.isRunning && fullness > FREE_SHARE + ((1 - FREE_SHARE) * this.#written) / this.#rows;
  }

  /** Resolves when the running checkpoint has advanced or ended. Only one caller may wait. */
  nextPart(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve));
  }
}
