/** Finds values whose time has come, in the order in which they expire. */
import { dotKey, dotOfKey, type Dot } from "../data/dot.ts";
import type { Sibling } from "../data/entry.ts";
import { dotAtEnd, EXPIRY, expiryAfter, expiryAt, keyOfRow, type EntryKey } from "../data/layout.ts";
import type { Overlay } from "../rows/overlay.ts";
import type { StorageKey } from "../ports.ts";

/**
 * How much later a node removes expired values that others have written. The writer's clock has set the time, so the writer removes them at once.
 * Another node's clock may be up to an hour ahead.
 */
export const SWEEP_FOREIGN_AFTER_MS = 3_600_000;

/** So many rows are read at once, which takes hardly longer than reading one. */
const PAGE_ROWS = 4_096;

export function sweepAt(sibling: Sibling, ownName: string): StorageKey {
  const delayMs = (sibling.touched?.by ?? sibling.writer) === ownName ? 0 : SWEEP_FOREIGN_AFTER_MS;
  return expiryAt(sibling.expiresAtMs + delayMs, dotKey(sibling.dot.incarnation, sibling.dot.counter));
}

/** An expired value. It may be gone already. */
interface Due {
  readonly at: StorageKey;
  readonly key: EntryKey;
  readonly dot: Dot;
}

/** The expired values, the oldest first. */
export class DueSiblings {
  readonly #overlay: Overlay;
  /** Those that were read and not handed out yet. */
  #next: Due[] = [];

  constructor(overlay: Overlay) {
    this.#overlay = overlay;
  }

  /**
   * Hands the next ones to `remove`, and takes each out of this index afterwards, also if the value was gone already. If `remove` throws, the
   * rest stay in the index and are read again later.
   */
  take(beforeMs: number, limit: number, remove: (due: Due) => void): void {
    const end = expiryAfter(beforeMs);
    // The clock may have been set back since they were read.
    if (this.#next.length < limit || this.#next[this.#next.length - 1]!.at >= end) {
      const { rows } = this.#overlay.range(EXPIRY, end, Math.max(limit, PAGE_ROWS));
      this.#next = rows.map(({ key, value }) => ({ at: key, key: keyOfRow(value), dot: dotOfKey(dotAtEnd(key)) }));
    }
    for (const due of this.#next.splice(0, limit)) {
      remove(due);
      this.#overlay.set(due.at, undefined);
    }
  }
}
