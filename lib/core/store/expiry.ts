/**
 * The expiry index. Each value with a time to live has a row in it, sorted by the time at which this node removes the value:
 *
 *   written by      expires at   row at
 *   this node       12:00        12:00
 *   another node    12:00        13:00    (SWEEP_FOREIGN_AFTER_MS later)
 *
 * Every node sweeps the rows up to the current time. A primary, a hub and a node that is short of space also look an hour ahead, with
 * `IndexCursor`.
 */
import { dotKey } from "../data/dot.ts";
import type { Sibling } from "../data/entry.ts";
import { expiryAt } from "../data/layout.ts";
import { isTerm, isZero } from "../data/lives.ts";
import type { StorageKey, StoragePage, StorageReader } from "../ports.ts";
import { valueAt } from "../rows/walk.ts";

/**
 * Delay before a node removes expired values that another node wrote. That node usually removes them first, so only one asks its peers for a
 * proof.
 */
export const SWEEP_FOREIGN_AFTER_MS = 3_600_000;

/** A term goes with its values, so it needs a row only without them. */
export function hasExpiryRow(sibling: Sibling): boolean {
  return sibling.expiresAtMs !== 0 && (!isTerm(sibling) || sibling.isOrphan === true);
}

/** The key of a value's row in the index. */
export function sweepAt(sibling: Sibling, ownName: string): StorageKey {
  const expirySetBy = sibling.statedBy ?? sibling.touched?.by ?? sibling.writer;
  // A term can lose its values at any time, and its row would then lie behind the `IndexCursor` of a primary.
  const delayMs = expirySetBy === ownName || (sibling.isOrphan === true && !isZero(sibling)) ? 0 : SWEEP_FOREIGN_AFTER_MS;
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
 * ahead in the index, among the rows of its own values that expire then. This cursor passes each of those rows once.
 */
export class IndexCursor {
  readonly #reader: StorageReader;
  /** Whether this node is, or has been, a primary. Other nodes visit only an index that they have restarted. */
  #isActive = false;
  /** The first unvisited key of each index, by the index's prefix. Collections have an index of their own. */
  readonly #cursors = new Map<string, StorageKey>();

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
    // The values may be views of the storage engine's memory, and `visit` uses the storage.
    const copies = rows.map(({ key, value }) => ({ key, value: Buffer.from(value) }));
    for (const row of copies) {
      if (!visit(row)) return false;
      this.#cursors.set(prefix, `${row.key}\0`);
    }
    if (!more) this.#cursors.set(prefix, end);
    return !more;
  }
}
