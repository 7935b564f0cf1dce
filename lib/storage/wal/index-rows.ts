/**
 * The memtable's rows of the index from dots to keys (core/data/layout.ts).
 *
 * Each write adds one index row and removes another, so they make up two thirds of all rows. Their keys are consecutive. Sixteen neighbours
 * therefore share one table row, called a block, which cuts hashing and sorting to a sixteenth.
 */
import { INDEX, INDEX_KEY_BYTES } from "../../core/data/layout.ts";
import type { StorageKey } from "../../core/ports.ts";
import { ROW_HEAD_BYTES, RowPack } from "../../core/rows/row-pack.ts";
import { NO_ROW, RowTable } from "../../core/rows/row-table.ts";
import { RowOrder } from "./row-order.ts";

/** Rows per block. A block has the key of its first row. */
const BLOCK_ROWS = 16;
/** One in this many removed keys is yielded anyway, so that the caller can stop early. */
const PASSED_MAX = 256;

/** Special slot values. A positive slot holds the offset of the value plus one. */
const UNKNOWN = 0;
const REMOVED = -1;

export class IndexRows {
  /** The number of rows that are set or removed. */
  size = 0;
  readonly #blocks = new RowTable();
  readonly #order = new RowOrder(this.#blocks.rows);
  /** The values, stored as rows with empty keys. */
  readonly #values = new RowPack();
  readonly #keyBytes: number;
  /** An empty block that is reused as the search key. */
  readonly #wanted: RowPack;

  /** `prefixBytes`: the length of the partition prefix that all keys have. */
  constructor(prefixBytes = 0) {
    this.#keyBytes = prefixBytes + INDEX_KEY_BYTES;
    this.#wanted = RowPack.of([{ key: INDEX.padEnd(this.#keyBytes), value: new Uint8Array(4 * BLOCK_ROWS) }]);
  }

  get bytes(): number {
    return this.#blocks.rows.end + this.#values.end;
  }

  /** Null if the key is removed, undefined if it is not in this table. */
  get(key: StorageKey): Uint8Array | null | undefined {
    const state = this.#stateOf(key);
    return state > 0 ? this.#values.valueIn(state - 1) : state === UNKNOWN ? undefined : null;
  }

  knows(key: StorageKey): boolean {
    return this.#stateOf(key) !== UNKNOWN;
  }

  /** Applies one row of a pack. */
  set(source: RowPack, row: number): void {
    const wanted = this.#wanted;
    const slot = this.#wantBlockOf(source, row);
    let block = this.#blocks.findRow(wanted, 0);
    if (block === NO_ROW) this.#order.add((block = this.#blocks.setRow(wanted, 0, NO_ROW)));
    const before = this.#stateIn(block, slot);
    const valueBytes = source.valueBytes(row);
    let state = REMOVED;
    if (valueBytes >= 0) {
      const added = this.#values.begin(0, valueBytes);
      this.#values.memory.put(added + ROW_HEAD_BYTES, source.memory, row + ROW_HEAD_BYTES + this.#keyBytes, valueBytes);
      state = added + 1;
    }
    if (before === UNKNOWN) this.size++;
    this.#blocks.rows.memory.words.setInt32(this.#slotAt(block, slot), state, true);
  }

  clear(): void {
    this.#blocks.clear();
    this.#order.clear();
    this.#values.clear();
    this.size = 0;
  }

  /** The keys in [from, to), ascending or descending. */
  *keys(from: StorageKey, to: StorageKey, isBack: boolean, withRemoved: boolean): Generator<StorageKey, undefined> {
    const { places } = this.#order;
    // The preceding block may extend into the range.
    const first = BLOCK_ROWS * Math.max(0, this.#order.firstFrom(from) - 1);
    const end = BLOCK_ROWS * this.#order.firstFrom(to);
    for (let done = 0, passed = 0; done < end - first; done++) {
      const at = isBack ? end - 1 - done : first + done;
      const block = places[Math.floor(at / BLOCK_ROWS)]!;
      const state = this.#stateIn(block, at % BLOCK_ROWS);
      if (state === UNKNOWN || (state < 0 && !withRemoved && ++passed % PASSED_MAX !== 0)) continue;
      const key = this.#keyOf(block, at % BLOCK_ROWS);
      if (key >= from && key < to) yield key;
    }
    return undefined;
  }

  /** Appends the rows to `part`, in order, until it has `rowsMax` rows. Returns the position to continue from, or undefined at the end. */
  copyTo(part: RowPack, from: number, rowsMax: number): number | undefined {
    const { places } = this.#order;
    for (let at = from; at < BLOCK_ROWS * places.length; at++) {
      const block = places[Math.floor(at / BLOCK_ROWS)]!;
      const slot = at % BLOCK_ROWS;
      const state = this.#stateIn(block, slot);
      if (state === UNKNOWN) continue;
      if (part.length >= rowsMax) return at;
      this.#copy(part, block, slot, state);
    }
    return undefined;
  }

  #copy(part: RowPack, block: number, slot: number, state: number): void {
    const valueBytes = state > 0 ? this.#values.valueBytes(state - 1) : -1;
    const keyAt = part.begin(this.#keyBytes, valueBytes) + ROW_HEAD_BYTES;
    part.memory.put(keyAt, this.#blocks.rows.memory, block + ROW_HEAD_BYTES, this.#keyBytes);
    part.memory.bytes[keyAt + this.#keyBytes - 1]! += slot;
    if (state > 0) part.memory.put(keyAt + this.#keyBytes, this.#values.memory, state - 1 + ROW_HEAD_BYTES, valueBytes);
  }

  #stateOf(key: StorageKey): number {
    const last = lastOf(key);
    const block = this.size === 0 ? NO_ROW : this.#blocks.find(withLast(key, last - (last % BLOCK_ROWS)));
    return block === NO_ROW ? UNKNOWN : this.#stateIn(block, last % BLOCK_ROWS);
  }

  #stateIn(block: number, slot: number): number {
    return this.#blocks.rows.memory.words.getInt32(this.#slotAt(block, slot), true);
  }

  #keyOf(block: number, slot: number): StorageKey {
    const first = this.#blocks.rows.keyOf(block);
    return withLast(first, lastOf(first) + slot);
  }

  #slotAt(block: number, slot: number): number {
    return block + ROW_HEAD_BYTES + this.#keyBytes + 4 * slot;
  }

  /** Sets the search key to the block of a row, and returns the row's slot in that block. */
  #wantBlockOf(source: RowPack, row: number): number {
    const { memory } = this.#wanted;
    const lastAt = ROW_HEAD_BYTES + this.#keyBytes - 1;
    memory.put(ROW_HEAD_BYTES, source.memory, row + ROW_HEAD_BYTES, this.#keyBytes);
    const slot = memory.bytes[lastAt]! % BLOCK_ROWS;
    memory.bytes[lastAt]! -= slot;
    return slot;
  }
}

function lastOf(key: StorageKey): number {
  return key.charCodeAt(key.length - 1);
}

function withLast(key: StorageKey, last: number): StorageKey {
  return key.slice(0, -1) + String.fromCharCode(last);
}
