/**
 * The expiry index. Each value with a time to live has a row in it, sorted by the time at which this node removes the value:
 *
 *   written by      expires at   row at
 *   this node       12:00        12:00
 *   another node    12:00        13:00    (SWEEP_FOREIGN_AFTER_MS later)
 *
 * Every node takes the rows up to the current time from `DueSiblings`. A primary also looks an hour ahead, with `IndexCursor`.
 * So does a hub, but only in the index of the collections.
 */
import { dotKey, dotOfKey, type Dot } from "../data/dot.ts";
import type { Sibling } from "../data/entry.ts";
import { dotAtEnd, EXPIRY, expiryAfter, expiryAt, keyOfRow, type EntryKey } from "../data/layout.ts";
import type { Overlay } from "../rows/overlay.ts";
import type { StorageKey, StoragePage, StorageReader } from "../ports.ts";
import { valueAt } from "../rows/walk.ts";

/**
 * Delay before a node removes expired values that another node wrote. The writer removes them immediately, because its own clock set the
 * expiry. The clocks of other nodes may be up to an hour ahead.
 */
export const SWEEP_FOREIGN_AFTER_MS = 3_600_000;

/** Rows to read at once. Reading a page takes little longer than reading one row. */
const PAGE_ROWS = 4_096;

/** The key of a value's row in the index. */
export function sweepAt(sibling: Sibling, ownName: string): StorageKey {
  const expirySetBy = sibling.touched?.by ?? sibling.writer;
  const delayMs = expirySetBy === ownName ? 0 : SWEEP_FOREIGN_AFTER_MS;
  return expiryAt(sibling.expiresAtMs + delayMs, dotKey(sibling.dot.incarnation, sibling.dot.counter));
}

/** Where a value's row is stored. If the folder was written under another name, that may be the other of its two possible places. */
export function storedSweepAt(reader: StorageReader, sibling: Sibling, ownName: string): StorageKey {
  const dot = dotKey(sibling.dot.incarnation, sibling.dot.counter);
  return findRow(reader, sweepAt(sibling, ownName), (delayMs) => expiryAt(sibling.expiresAtMs + delayMs, dot));
}

/** Returns `expected`, unless the row exists only with the other delay. */
export function findRow(reader: StorageReader, expected: StorageKey, rowAt: (delayMs: number) => StorageKey): StorageKey {
  if (valueAt(reader, expected) !== undefined) return expected;
  const other = rowAt(rowAt(0) === expected ? SWEEP_FOREIGN_AFTER_MS : 0);
  return valueAt(reader, other) === undefined ? expected : other;
}

/**
 * A primary is the only node that removes expired values, so it cannot leave those of other writers for an hour. Their rows lie an hour
 * ahead in the index, among the rows of its own values that expire then. This cursor passes each of those rows once. Another one serves a
 * node whose time is a guess (floor.ts).
 */
export class IndexCursor {
  readonly #reader: StorageReader;
  /** Whether this node is, or has been, a primary. Other nodes visit only an index that they have restarted. */
  #isActive = false;
  /** The first unvisited key of each index, by the index's prefix. Collections have an index of their own. */
  readonly #cursors = new Map<string, StorageKey>();
  #hasMore = false;

  constructor(reader: StorageReader) {
    this.#reader = reader;
  }

  /** Call this when the node takes the role, and when expired values may have arrived behind the cursor. */
  rewind(): void {
    this.#isActive = true;
    this.#cursors.clear();
  }

  restart(prefix: string): void {
    this.#cursors.set(prefix, prefix);
  }

  /**
   * Visits the next rows of the index with this prefix. If `visit` returns false, it stops, and the next call starts at that row. Returns
   * true if no row is left.
   */
  take(prefix: string, end: StorageKey, limit: number, visit: (row: StoragePage["rows"][number]) => boolean): boolean {
    if (!this.#isActive && !this.#cursors.has(prefix)) return true;
    if (limit <= 0) return false;
    const from = this.#cursors.get(prefix) ?? prefix;
    // After the time has gone back, the rows beyond the end must be visited again.
    if (from > end) this.#cursors.set(prefix, end);
    if (from >= end) return true;
    const { rows, more } = this.#reader.range(from, end, limit);
    this.#hasMore ||= more;
    // The values may be views of the storage engine's memory, and `visit` uses the storage.
    const copies = rows.map(({ key, value }) => ({ key, value: Buffer.from(value) }));
    for (const row of copies) {
      if (!visit(row)) return false;
      this.#cursors.set(prefix, `${row.key}\0`);
    }
    if (!more) this.#cursors.set(prefix, end);
    return !more;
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
  /** The key of its row in the index. */
  readonly at: StorageKey;
  readonly key: EntryKey;
  readonly dot: Dot;
}

/** A queue of expired values, oldest first. */
export class DueSiblings {
  readonly #overlay: Overlay;
  /** Rows that were read ahead and not yet processed. */
  #next: Due[] = [];
  #hasMore = false;

  constructor(overlay: Overlay) {
    this.#overlay = overlay;
  }

  /**
   * Calls `remove` for up to `limit` expired values. If it returns true, the value's row is deleted from the index. If it returns false or
   * throws, the row stays and is read again later.
   */
  take(beforeMs: number, limit: number, remove: (due: Due) => boolean): void {
    const end = expiryAfter(beforeMs);
    if (!this.#hasReadAhead(end, limit)) this.#readAhead(end, limit);
    for (const due of this.#next.splice(0, limit)) {
      const isRemoved = remove(due);
      if (isRemoved) this.#overlay.set(due.at, undefined);
      this.#hasMore ||= isRemoved && this.#next.length > 0;
    }
  }

  /** Whether rows were left since the last call. The number of removals cannot tell: a peer may have removed the values that were read ahead. */
  takeHasMore(): boolean {
    const hasMore = this.#hasMore;
    this.#hasMore = false;
    return hasMore;
  }

  /** The last row is checked too, because the clock may have been set back since the rows were read. */
  #hasReadAhead(end: StorageKey, limit: number): boolean {
    return this.#next.length >= limit && this.#next.at(-1)!.at < end;
  }

  #readAhead(end: StorageKey, limit: number): void {
    const { rows } = this.#overlay.range(EXPIRY, end, Math.max(limit, PAGE_ROWS));
    this.#next = rows.map(({ key, value }) => ({ at: key, key: keyOfRow(value), dot: dotOfKey(dotAtEnd(key)) }));
  }
}
