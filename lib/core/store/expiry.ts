/** The expiry index: finds expired values in order of expiry. */
import { dotKey, dotOfKey, type Dot } from "../data/dot.ts";
import type { Sibling } from "../data/entry.ts";
import { dotAtEnd, EXPIRY, expiryAfter, expiryAt, keyOfRow, type EntryKey } from "../data/layout.ts";
import type { Overlay } from "../rows/overlay.ts";
import type { StorageKey, StoragePage, StorageReader } from "../ports.ts";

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

/**
 * A primary is the only node that removes expired values, so it cannot leave those of other writers for an hour. Their rows lie an hour
 * ahead in the index, among the rows of its own values that expire then. This cursor passes each of those rows once.
 */
export class ForeignRows {
  readonly #reader: StorageReader;
  /** Undefined unless this node is, or has been, a primary. */
  #after: Map<string, StorageKey> | undefined;
  #hasMore = false;

  constructor(reader: StorageReader) {
    this.#reader = reader;
  }

  /** Call this when the node takes the role, and when expired values may have arrived behind the cursor. */
  rewind(): void {
    this.#after = new Map();
  }

  /** Visits the next rows of the index with this prefix. It stops before a row for which `visit` returns false. */
  take(prefix: string, end: StorageKey, limit: number, visit: (row: StoragePage["rows"][number]) => boolean): void {
    const after = this.#after;
    const from = after?.get(prefix) ?? prefix;
    if (after === undefined || limit <= 0 || from >= end) return;
    const { rows, more } = this.#reader.range(from, end, limit);
    this.#hasMore ||= more;
    for (const row of rows.map(({ key, value }) => ({ key, value: Buffer.from(value) }))) {
      if (!visit(row)) return;
      after.set(prefix, `${row.key}\0`);
    }
    if (!more) after.set(prefix, end);
  }

  /** Whether rows were left unvisited since the last call. */
  takeHasMore(): boolean {
    const hasMore = this.#hasMore;
    this.#hasMore = false;
    return hasMore;
  }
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
   * Calls `remove` for the next expired values and deletes each from the index, even if the value was already gone. A row for which it
   * returns false stays in the index and is read again later, as are the remaining rows if it throws.
   */
  take(beforeMs: number, limit: number, remove: (due: Due) => boolean): void {
    const end = expiryAfter(beforeMs);
    // The clock may have been set back since the rows were read.
    if (this.#next.length < limit || this.#next[this.#next.length - 1]!.at >= end) {
      const { rows } = this.#overlay.range(EXPIRY, end, Math.max(limit, PAGE_ROWS));
      this.#next = rows.map(({ key, value }) => ({ at: key, key: keyOfRow(value), dot: dotOfKey(dotAtEnd(key)) }));
    }
    for (const due of this.#next.splice(0, limit)) if (remove(due)) this.#overlay.set(due.at, undefined);
  }
}
