/** Measures the undo rows of a copy (history.ts). Only a follower with a full disk asks, so the rows are read then, a few at a time. */
import { prefixEnd, UNDO } from "../data/layout.ts";
import type { StorageKey, StorageReader } from "../ports.ts";
import { readPastDamage } from "../rows/walk.ts";

/** A row is read with its value, which may have a megabyte. */
const PAGE_ROWS = 32;
/** A few milliseconds. Each row counts as its value and 4 kB more. */
const STEP_BYTES = 4 * 1024 * 1024;
const ROW_BYTES = 4_096;

export class UndoSize {
  /** The size of the rows before `#next`. */
  #bytes = 0;
  /** Undefined when all rows have been read. */
  #next: StorageKey | undefined = UNDO;

  /** Returns a lower bound, which repeated calls make exact. */
  measureSome(reader: StorageReader): number {
    for (let read = 0; this.#next !== undefined && read < STEP_BYTES;) {
      const { rows, next } = readPastDamage(reader, this.#next, prefixEnd(UNDO), PAGE_ROWS);
      const bytes = rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      this.#bytes += bytes;
      this.#next = next;
      read += bytes + (1 + rows.length) * ROW_BYTES;
    }
    return this.#bytes;
  }

  onAdded(key: StorageKey, value: Uint8Array): void {
    if (this.#next === undefined || key < this.#next) this.#bytes += key.length + value.length;
  }
}
