/**
 * Values that were read or written lately, kept in memory before the tree: to find a value there and to check its record takes longer than all the rest of
 * answering a read, and every write begins with a read.
 *
 * They are the tree's: what the journal alone holds lies above them, and they change when the tree does.
 *
 * The memory is bounded. There are two halves: when the younger is full, the older is forgotten as a whole, and what was asked for meanwhile has moved to the
 * younger.
 */
import type { StorageBatch, StorageKey } from "../../core/ports.ts";
import { RowPack } from "../../core/rows/row-pack.ts";
import { NO_ROW, RowTable } from "../../core/rows/row-table.ts";

/** Of each half; a row counts with what the table takes to find it. */
const HALF_BYTES = 32 * 1024 * 1024;
const SLOT_BYTES = 32;

/** A larger value costs more to copy than it saves. */
const VALUE_BYTES_MAX = 16 * 1024;

export class RecentValues {
  readonly #halfBytes: number;
  #young = new RowTable();
  #old = new RowTable();
  /** By the first character of a key: whether any like it was ever kept. Most rows that are written are of kinds that nobody looks up. */
  readonly #isAskedFor = new Uint8Array(256);

  constructor(halfBytes = HALF_BYTES) {
    this.#halfBytes = halfBytes;
  }

  /** Null when the key is known to be missing, undefined when nothing is known of it. */
  get(key: StorageKey): Uint8Array | null | undefined {
    const young = this.#young.get(key);
    if (young !== undefined) return young;
    const old = this.#old.get(key);
    if (old !== undefined) this.keep(key, old ?? undefined);
    return old;
  }

  /** What the storage holds: it has been read just now. */
  keep(key: StorageKey, value: Uint8Array | undefined): void {
    this.#isAskedFor[key.charCodeAt(0)] = 1;
    if (value !== undefined && value.length > VALUE_BYTES_MAX) return this.forget(key);
    this.#young.set(key, value);
    this.#turnWhenFull();
  }

  /** The storage holds these rows from now on. Those of a pack are kept if they are of the kind `kept`, or the younger half has what was there before. */
  change(batch: StorageBatch, kept?: string): void {
    if (!(batch instanceof RowPack)) {
      for (const { key } of batch) this.forget(key);
      return;
    }
    const keptKind = kept?.charCodeAt(0);
    if (keptKind !== undefined) this.#isAskedFor[keptKind] = 1;
    for (let row = 0; row < batch.end; row = batch.after(row)) {
      if (this.#isAskedFor[batch.kindOf(row)] === 0) continue;
      const held = this.#young.findRow(batch, row);
      if ((held !== NO_ROW || batch.kindOf(row) === keptKind) && batch.valueBytes(row) <= VALUE_BYTES_MAX) {
        this.#young.setRow(batch, row, held);
        this.#turnWhenFull();
      } else {
        this.#young.forget(held);
        this.#old.forget(this.#old.findRow(batch, row));
      }
    }
  }

  forget(key: StorageKey): void {
    for (const half of [this.#young, this.#old]) half.forget(half.find(key));
  }

  #turnWhenFull(): void {
    const { end, length } = this.#young.rows;
    if (end + SLOT_BYTES * length <= this.#halfBytes) return;
    [this.#young, this.#old] = [this.#old, this.#young];
    this.#young.clear();
  }
}
