/**
 * Whether the main thread may wait for the disk itself.
 *
 * A quick disk has a small write durable in a tenth of a millisecond. To hand it to another thread and to hear of its end takes as long again, and much longer
 * where all processors are busy; and less is written together, because requests come in meanwhile that wait for the next write. So on a quick disk this
 * thread waits. While it does, nobody is answered: when it has waited long, once or on the average, the other thread gets the next writes, and this one
 * tries one only now and then, more seldom each time that it was slow.
 */

/**
 * On the average: as long as to read and answer a few dozen requests takes anyway. Where others keep the processors and the disk busy, a write took this
 * thread one millisecond on the average, and three by way of the other thread.
 */
const QUICK_MS = 2;

/** Once: as long as other turns of the event loop may take. */
const LONG_MS = 10;

/** The average is over about so many writes. */
const WRITES = 16;

/** Writes that the other thread gets after a slow one: first, and at the most. */
const PAUSE_MIN = 16;
const PAUSE_MAX = 256;

/** After so many quick ones a slow one is the first again. */
const FORGIVEN_AFTER = 100;

export class QuickDisk {
  /** Writes until this thread tries one again. */
  #left = 0;
  #pause = PAUSE_MIN;
  #meanMs = 0;
  /** Quick ones since the last slow one. */
  #run = 0;

  /** To be asked once for each write. */
  isNextHere(): boolean {
    if (this.#left === 0) return true;
    this.#left--;
    return false;
  }

  /** This thread has waited so long for a write. */
  waited(ms: number): void {
    this.#meanMs += (ms - this.#meanMs) / WRITES;
    if (ms < LONG_MS && this.#meanMs < QUICK_MS) {
      this.#run++;
      return;
    }
    this.#pause = this.#run >= FORGIVEN_AFTER ? PAUSE_MIN : Math.min(PAUSE_MAX, 2 * this.#pause);
    this.#left = this.#pause;
    this.#run = this.#meanMs = 0;
  }
}
