/**
 * Rows in one piece of memory, one after the other. Of each row:
 *
 *   length of the key (2 bytes), length of the value and one (4; 0 removes the key), key, value
 *
 * As separate objects, thousands of rows would all be kept until the disk has written them, and the garbage collector would copy each of them twice.
 * The journal has its rows in this very form, so a batch gets there by one copy. A row is named by its place: where it begins.
 */
import { Memory } from "../data/byte-views.ts";
import { putChars } from "../data/bytes.ts";
import type { StorageBatch, StorageChange, StorageKey } from "../ports.ts";

export const ROW_HEAD_BYTES = 2 + 4;

/** No key is longer. The bits above are free for the flags of a table (row-table.ts), and are not copied with a row. */
export const KEY_LENGTH_MASK = 0x0fff;

/** The memory grows fourfold while it is small, and doubles later. */
const FIRST_BYTES = 1_024;
const SMALL_BYTES = 1024 * 1024;

/** A string stands for its bytes; undefined removes the key. */
export type RowValue = Uint8Array | string | undefined;

export class RowPack implements StorageBatch {
  length = 0;
  /** The place of the next row, and so the size of all. */
  end = 0;
  /** Another one after it has grown. */
  memory: Memory;

  constructor(bytes: number | Buffer = FIRST_BYTES) {
    this.memory = new Memory(typeof bytes === "number" ? Buffer.allocUnsafe(bytes) : bytes);
  }

  /** The rows that these bytes are. They are not copied. */
  static in(bytes: Buffer): RowPack {
    const pack = new RowPack(bytes);
    for (; pack.end < bytes.length; pack.end = pack.after(pack.end)) pack.length++;
    return pack;
  }

  /** The batch itself, if it is a pack. */
  static of(batch: StorageBatch): RowPack {
    if (batch instanceof RowPack) return batch;
    const pack = new RowPack(packedBytes(batch));
    for (const { key, value } of batch) pack.add(key, value);
    return pack;
  }

  /** The size of all keys and values together. */
  get contentBytes(): number {
    return this.end - ROW_HEAD_BYTES * this.length;
  }

  add(key: StorageKey, value: RowValue): void {
    const row = this.begin(key.length, value === undefined ? -1 : value.length);
    putChars(this.memory.bytes, key, row + ROW_HEAD_BYTES);
    this.putValue(row, value);
  }

  /** Adds a row of another pack. Returns its place here. */
  addRow(source: RowPack, row: number): number {
    const added = this.begin(source.keyBytes(row), source.valueBytes(row));
    this.memory.put(added + ROW_HEAD_BYTES, source.memory, row + ROW_HEAD_BYTES, this.end - added - ROW_HEAD_BYTES);
    return added;
  }

  /** Adds so many rows of another pack that follow one another and have no flags. */
  addRows(source: RowPack, from: number, to: number, count: number): void {
    this.#reserve(to - from);
    this.memory.put(this.end, source.memory, from, to - from);
    this.end += to - from;
    this.length += count;
  }

  /** Adds a row whose key and value are still to be filled in. Returns its place. */
  begin(keyBytes: number, valueBytes: number): number {
    const row = this.end;
    const bytes = ROW_HEAD_BYTES + keyBytes + Math.max(0, valueBytes);
    this.#reserve(bytes);
    const { words } = this.memory;
    words.setUint16(row, keyBytes, true);
    words.setInt32(row + 2, valueBytes + 1, true);
    this.end = row + bytes;
    this.length++;
    return row;
  }

  /** Begins anew in the same memory. */
  clear(): void {
    this.end = this.length = 0;
  }

  /** The value is as long as the row says. */
  putValue(row: number, value: RowValue): void {
    if (typeof value === "string") putChars(this.memory.bytes, value, this.valueAt(row));
    else if (value !== undefined) this.memory.bytes.set(value, this.valueAt(row));
  }

  /** Whoever makes it another length sees to it that the next row is still found. */
  setValueBytes(row: number, valueBytes: number): void {
    this.memory.words.setInt32(row + 2, valueBytes + 1, true);
  }

  keyBytes(row: number): number {
    return this.memory.words.getUint16(row, true) & KEY_LENGTH_MASK;
  }

  /** -1 when the row removes its key. */
  valueBytes(row: number): number {
    return this.memory.words.getInt32(row + 2, true) - 1;
  }

  valueAt(row: number): number {
    return row + ROW_HEAD_BYTES + this.keyBytes(row);
  }

  /** The place of the next row; `end` after the last. */
  after(row: number): number {
    return this.valueAt(row) + Math.max(0, this.valueBytes(row));
  }

  /** The first byte of its key (data/layout.ts). */
  kindOf(row: number): number {
    return this.memory.bytes[row + ROW_HEAD_BYTES]!;
  }

  keyOf(row: number): StorageKey {
    return this.memory.bytes.toString("latin1", row + ROW_HEAD_BYTES, this.valueAt(row));
  }

  /** A copy; undefined when the row removes its key. */
  valueIn(row: number): Buffer | undefined {
    const bytes = this.valueBytes(row);
    return bytes < 0 ? undefined : this.memory.copy(this.valueAt(row), bytes);
  }

  /** For sorting two rows by their keys. */
  compare(one: number, other: number): number {
    const { words } = this.memory;
    const shorter = Math.min(this.keyBytes(one), this.keyBytes(other));
    const end = ROW_HEAD_BYTES + shorter;
    let at = ROW_HEAD_BYTES;
    while (at + 4 <= end && words.getInt32(one + at, true) === words.getInt32(other + at, true)) at += 4;
    for (; at < end; at++) {
      const order = words.getUint8(one + at) - words.getUint8(other + at);
      if (order !== 0) return order;
    }
    return this.keyBytes(one) - this.keyBytes(other);
  }

  /** The rows in the order in which they were added. */
  [Symbol.iterator](): Iterator<StorageChange> {
    const rows: StorageChange[] = [];
    for (let row = 0; row < this.end; row = this.after(row)) rows.push({ key: this.keyOf(row), value: this.valueIn(row) });
    return rows[Symbol.iterator]();
  }

  #reserve(more: number): void {
    const { length } = this.memory.bytes;
    if (this.end + more <= length) return;
    const larger = new Memory(Buffer.allocUnsafeSlow(Math.max((length < SMALL_BYTES ? 4 : 2) * length, this.end + more)));
    larger.put(0, this.memory, 0, this.end);
    this.memory = larger;
  }
}

/** What the rows take in a pack. */
export function packedBytes(batch: StorageBatch): number {
  if (batch instanceof RowPack) return batch.end;
  let bytes = ROW_HEAD_BYTES * batch.length;
  for (const { key, value } of batch) bytes += key.length + (value?.length ?? 0);
  return bytes;
}
