/**
 * Rows packed back to back in one buffer. The layout of a row:
 *
 *   key length (2 bytes), value length + 1 (4 bytes; 0 removes the key), key, value
 *
 * As separate objects, thousands of rows would stay alive until they are durable, and the garbage collector would copy each one twice. The
 * write-ahead log uses the same layout, so appending a batch is a single copy. A row is identified by its offset.
 *
 * Compared with Maps of buffers, packed rows save a fifth of the CPU time of bulk writes on three nodes, and nothing for single writes.
 */
import { Memory } from "../data/byte-views.ts";
import { putChars } from "../data/bytes.ts";
import { PARTITIONED_CODE, PREFIX_BYTES } from "../partitions/partition-rows.ts";
import type { StorageBatch, StorageChange, StorageKey } from "../ports.ts";

export const ROW_HEAD_BYTES = 2 + 4;

/** The maximum key length. The higher bits hold RowTable's flags, and are not copied with a row. */
export const KEY_LENGTH_MASK = 0x0fff;

/** The buffer grows fourfold while it is small, and doubles after that. */
const FIRST_BYTES = 1_024;
const SMALL_BYTES = 1024 * 1024;

/** A string holds one byte per character; undefined removes the key. */
export type RowValue = Uint8Array | string | undefined;

export class RowPack implements StorageBatch {
  length = 0;
  /** The offset of the next row, which is also the total size. */
  end = 0;
  /** Replaced when the pack grows. */
  memory: Memory;

  constructor(bytes: number | Buffer = FIRST_BYTES) {
    this.memory = new Memory(typeof bytes === "number" ? Buffer.allocUnsafe(bytes) : bytes);
  }

  /** Wraps bytes that already hold packed rows, without copying. */
  static in(bytes: Buffer): RowPack {
    const pack = new RowPack(bytes);
    for (; pack.end < bytes.length; pack.end = pack.after(pack.end)) pack.length++;
    return pack;
  }

  /** Packs a batch, unless it already is a pack. */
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

  /** Copies a row from another pack. Returns its new offset. */
  addRow(source: RowPack, row: number): number {
    const added = this.begin(source.keyBytes(row), source.valueBytes(row));
    this.memory.put(added + ROW_HEAD_BYTES, source.memory, row + ROW_HEAD_BYTES, this.end - added - ROW_HEAD_BYTES);
    return added;
  }

  /** Copies `count` consecutive rows from another pack. They must have no flags set. */
  addRows(source: RowPack, from: number, to: number, count: number): void {
    this.#reserve(to - from);
    this.memory.put(this.end, source.memory, from, to - from);
    this.end += to - from;
    this.length += count;
  }

  /** Adds a row whose key and value the caller fills in. Returns its offset. */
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

  /** Empties the pack and keeps its buffer. */
  clear(): void {
    this.end = this.length = 0;
  }

  /** The value must have the length that the row's header states. */
  putValue(row: number, value: RowValue): void {
    if (typeof value === "string") putChars(this.memory.bytes, value, this.valueAt(row));
    else if (value !== undefined) this.memory.bytes.set(value, this.valueAt(row));
  }

  /** A caller that changes the length must ensure that a valid row follows the new end. */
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

  /** The offset of the next row; `end` after the last. */
  after(row: number): number {
    return this.valueAt(row) + Math.max(0, this.valueBytes(row));
  }

  /** The length of the partition prefix of the row's key; 0 if it has none. */
  prefixBytes(row: number): number {
    return this.memory.bytes[row + ROW_HEAD_BYTES] === PARTITIONED_CODE && this.keyBytes(row) > PREFIX_BYTES ? PREFIX_BYTES : 0;
  }

  /** The first byte of the row's key (lib/core/data/layout.ts), behind any partition prefix. */
  kindOf(row: number): number {
    return this.memory.bytes[row + ROW_HEAD_BYTES + this.prefixBytes(row)]!;
  }

  keyOf(row: number): StorageKey {
    return this.memory.bytes.toString("latin1", row + ROW_HEAD_BYTES, this.valueAt(row));
  }

  /** A copy; undefined when the row removes its key. */
  valueIn(row: number): Buffer | undefined {
    const bytes = this.valueBytes(row);
    return bytes < 0 ? undefined : this.memory.copy(this.valueAt(row), bytes);
  }

  /** Compares two rows by key. */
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

/** The size of the batch when packed. */
export function packedBytes(batch: StorageBatch): number {
  if (batch instanceof RowPack) return batch.end;
  let bytes = ROW_HEAD_BYTES * batch.length;
  for (const { key, value } of batch) bytes += key.length + (value?.length ?? 0);
  return bytes;
}
