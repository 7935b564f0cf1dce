/** The expiry index: finds expired values in order of expiry. */
import { dotKey, dotOfKey, type Dot } from "../data/dot.ts";
import type { Sibling } from "../data/entry.ts";
import { dotAtEnd, EXPIRY, expiryAfter, expiryAt, keyOfRow, type EntryKey } from "../data/layout.ts";
import type { Overlay } from "../rows/overlay.ts";
import type { StorageKey } from "../ports.ts";

/**
 * Delay before a node removes expired values that another node wrote. The writer removes them immediately, because its own clock set the
 * expiry. The clocks of other nodes may be up to an hour ahead.
 */
export const SWEEP_FOREIGN_AFTER_MS = 3_600_000;

/** Rows to read at once. Reading a page takes little longer than reading one row. */
const PAGE_ROWS = 4_096;

export function sweepAt(sibling: Sibling, ownName: string): StorageKey {
  const delayMs = (sibling.touched?.by ?? sibling.writer) === ownName ? 0 : SWEEP_FOREIGN_AFTER_MS;
  return expiryAt(sibling.expiresAtMs + delayMs, dotKey(sibling.dot.incarnation, sibling.dot.counter));
}

/** An expired value. It may already have been removed. */
interface Due {
  readonly at: StorageKey;
  readonly key: EntryKey;
  readonly dot: Dot;
}

/** A queue of expired values, oldest first. */
export class DueSiblings {
  readonly #overlay: Overlay;
  /** Rows that were read ahead and not yet processed. */
  #next: Due[] = [];

  constructor(overlay: Overlay) {
    this.#overlay = overlay;
  }

  /**
   * Calls `remove` for the next expired values and deletes each from the index, even if the value was already gone. If `remove` throws, the
   * remaining rows stay in the index and are read again later.
   */
  take(beforeMs: number, limit: number, remove: (due: Due) => void): void {
    const end = expiryAfter(beforeMs);
    // The clock may have been set back since the rows were read.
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
