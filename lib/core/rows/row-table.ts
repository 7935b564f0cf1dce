/**
 * A hash table over packed rows (row-pack.ts). It works like a Map from keys to values, but allocates no object per row, and rows move
 * between tables as bytes.
 *
 * A new value that fits overwrites the old one in place, so reads return copies. Otherwise a new row is appended, and the old row is
 * flagged as outdated and keeps its space. Spare space after a value is a gap: an outdated row without a key.
 */
import { randomFillSync } from "node:crypto";
import { Memory } from "../data/byte-views.ts";
import { assert } from "../errors.ts";
import type { StorageKey } from "../ports.ts";
import { KEY_LENGTH_MASK, ROW_HEAD_BYTES, RowPack, type RowValue } from "./row-pack.ts";

/** Flags in a row's second byte. OUTDATED: the row is no longer live. REPEATED: an earlier row has the same key. */
const OUTDATED = 0x80;
const REPEATED = 0x40;

const FIRST_SLOTS = 32;

/** Spare bytes after a copied row, so that it can grow in place. A record's timestamp can vary by a byte or two in length. */
const SPARE_BYTES = 2;

/** The offset that means "not found". */
export const NO_ROW = -1;

export class RowTable {
  /** Includes outdated rows. */
  readonly rows = new RowPack();
  /** The number of live rows. */
  size = 0;
  /** Two numbers per slot: the key's hash, and the offset of its latest row + 1 (0 in a free slot). At most half of the slots are used. */
  #slots: Int32Array = new Int32Array(2 * FIRST_SLOTS);
  #usedSlots = 0;
  /** The number of slots cleared needlessly since the table last needed its full size. */
  #spareSlots = 0;

  /** Null for a removed key, undefined for a key that is not in the table. */
  get(key: StorageKey): Uint8Array | null | undefined {
    const row = this.find(key);
    return row === NO_ROW ? undefined : (this.rows.valueIn(row) ?? null);
  }

  /** The offset of the key's row, or NO_ROW. */
  find(key: StorageKey): number {
    if (this.size === 0) return NO_ROW;
    loadKey(key);
    return this.#rowIn(this.#slotOf(lastKey.memory, 0, key.length, lastKey.hash));
  }

  /** Like `find`, for the key of a row in a pack. */
  findRow(source: RowPack, row: number): number {
    return this.size === 0 ? NO_ROW : this.#rowIn(this.#slotOfRow(source, row, hashOfRow(source, row)));
  }

  set(key: StorageKey, value: RowValue): void {
    this.rows.putValue(this.#allocate(key, value === undefined ? -1 : value.length), value);
  }

  /** Returns the offset of a row for this key, whose value is still to be filled in. */
  #allocate(key: StorageKey, valueBytes: number): number {
    loadKey(key);
    const { rows } = this;
    const { memory, hash } = lastKey;
    const slot = this.#slotOf(memory, 0, key.length, hash);
    const held = this.#rowIn(slot);
    if (held !== NO_ROW && rows.valueBytes(held) === valueBytes) return held;
    const row = rows.begin(key.length, valueBytes);
    rows.memory.put(row + ROW_HEAD_BYTES, memory, 0, key.length);
    this.#enter(slot, hash, row);
    return row;
  }

  /** Copies a row from a pack. `held`: the result of `findRow` for it. Returns its offset in this table. */
  setRow(source: RowPack, row: number, held: number): number {
    const { rows } = this;
    const valueBytes = source.valueBytes(row);
    if (held !== NO_ROW && (rows.valueBytes(held) === valueBytes || this.#resize(held, valueBytes))) {
      rows.memory.put(rows.valueAt(held), source.memory, source.valueAt(row), valueBytes);
      return held;
    }
    const hash = hashOfRow(source, row);
    const slot = this.#slotOfRow(source, row, hash);
    const added = rows.addRow(source, row);
    this.#makeGap(rows.begin(0, SPARE_BYTES), SPARE_BYTES);
    this.#enter(slot, hash, added);
    return added;
  }

  /** The live row with the same key as this row. The key must not have been forgotten. */
  latestOf(row: number): number {
    return this.counts(row) ? row : this.findRow(this.rows, row);
  }

  /** Removes this row's key from the table. */
  forget(row: number): void {
    if (row === NO_ROW || !this.counts(row)) return;
    this.rows.memory.bytes[row + 1]! |= OUTDATED;
    this.size--;
  }

  /** Whether the row is live. */
  counts(row: number): boolean {
    return (this.rows.memory.bytes[row + 1]! & OUTDATED) === 0;
  }

  /** Each key once, including forgotten keys. */
  keys(): StorageKey[] {
    const { rows } = this;
    const keys: StorageKey[] = [];
    for (let row = 0; row < rows.end; row = rows.after(row)) if ((rows.memory.bytes[row + 1]! & REPEATED) === 0) keys.push(rows.keyOf(row));
    return keys;
  }

  /** A copy of the live rows. */
  toPack(): RowPack {
    const { rows } = this;
    const pack = new RowPack(rows.end);
    let from = 0;
    let count = 0;
    for (let row = 0; row < rows.end; row = rows.after(row), count++) {
      if ((rows.memory.bytes[row + 1]! & (OUTDATED | REPEATED)) === 0) continue;
      pack.addRows(rows, from, row, count);
      if (this.counts(row)) pack.addRow(rows, row);
      from = rows.after(row);
      count = -1;
    }
    pack.addRows(rows, from, rows.end, count);
    return pack;
  }

  /** Empties the table and keeps its buffer. */
  clear(): void {
    // Shrink eventually. Otherwise, after one large batch, every small batch would pay for clearing all slots.
    const slots = slotsFor(this.#usedSlots);
    this.#spareSlots = this.#slots.length > 4 * slots ? this.#spareSlots + this.#slots.length : 0;
    if (this.#spareSlots > 512 * slots) this.#slots = new Int32Array(2 * slots);
    else this.#slots.fill(0);
    this.rows.clear();
    this.size = this.#usedSlots = 0;
  }

  /** Changes the length of a row's value in place, if the gap after it is large enough. */
  #resize(row: number, valueBytes: number): boolean {
    const { rows } = this;
    const gap = rows.after(row);
    if (gap === rows.end || rows.keyBytes(gap) !== 0) return false;
    const end = rows.valueAt(row) + Math.max(0, valueBytes);
    const left = rows.after(gap) - ROW_HEAD_BYTES - end;
    if (left < 0) return false;
    rows.setValueBytes(row, valueBytes);
    this.#makeGap(end, left);
    return true;
  }

  #makeGap(at: number, bytes: number): void {
    this.rows.memory.words.setUint16(at, (OUTDATED | REPEATED) << 8, true);
    this.rows.setValueBytes(at, bytes);
  }

  #rowIn(slot: number): number {
    const row = this.#slots[slot + 1]! - 1;
    return row !== NO_ROW && this.counts(row) ? row : NO_ROW;
  }

  #slotOfRow(source: RowPack, row: number, hash: number): number {
    return this.#slotOf(source.memory, row + ROW_HEAD_BYTES, source.keyBytes(row), hash);
  }

  /** The slot of the key at offset `at`, or the free slot that it would get. */
  #slotOf({ words }: Memory, at: number, length: number, hash: number): number {
    const slots = this.#slots;
    const { rows } = this;
    const mask = slots.length - 2;
    for (let slot = hash & mask; ; slot = (slot + 2) & mask) {
      const row = slots[slot + 1]! - 1;
      if (row === NO_ROW) return slot;
      if (slots[slot] === hash && rows.keyBytes(row) === length && areEqual(words, at, rows.memory.words, row + ROW_HEAD_BYTES, length))
        return slot;
    }
  }

  /** Makes the row live, replacing the slot's previous row. */
  #enter(slot: number, hash: number, row: number): void {
    const slots = this.#slots;
    const before = slots[slot + 1]! - 1;
    slots[slot] = hash;
    slots[slot + 1] = row + 1;
    this.size++;
    if (before !== NO_ROW) {
      this.forget(before);
      this.rows.memory.bytes[row + 1]! |= REPEATED;
    } else if (4 * ++this.#usedSlots > slots.length) this.#slots = doubled(slots);
  }
}

function slotsFor(rows: number): number {
  return Math.max(FIRST_SLOTS, 2 << (32 - Math.clz32(rows)));
}

function doubled(slots: Int32Array): Int32Array {
  const larger = new Int32Array(2 * slots.length);
  const mask = larger.length - 2;
  for (let from = 0; from < slots.length; from += 2) {
    if (slots[from + 1] === 0) continue;
    let slot = slots[from]! & mask;
    while (larger[slot + 1] !== 0) slot = (slot + 2) & mask;
    larger[slot] = slots[from]!;
    larger[slot + 1] = slots[from + 1]!;
  }
  return larger;
}

function areEqual(one: DataView, at: number, other: DataView, otherAt: number, length: number): boolean {
  let done = 0;
  for (; done + 4 <= length; done += 4) if (one.getInt32(at + done, true) !== other.getInt32(otherAt + done, true)) return false;
  for (; done < length; done++) if (one.getUint8(at + done) !== other.getUint8(otherAt + done)) return false;
  return true;
}

/** Random per process, to prevent hash flooding. Only speed depends on them, because rows keep their insertion order. */
const FACTORS = randomFillSync(new Int32Array(3)).map((factor) => factor | 1);

function hashOf(words: DataView, at: number, length: number): number {
  const first = FACTORS[0]!;
  const second = FACTORS[1]!;
  let hash = Math.imul(FACTORS[2]!, length + 1);
  for (let done = 0; done < length; done += 4) {
    let word = 0;
    if (done + 4 <= length) word = words.getInt32(at + done, true);
    else for (let i = done; i < length; i++) word = (word << 8) | words.getUint8(at + i);
    hash = Math.imul(hash ^ word, first);
    hash = Math.imul(hash ^ (hash >>> 15), second);
    hash ^= hash >>> 16;
  }
  return hash;
}

function hashOfRow(source: RowPack, row: number): number {
  return hashOf(source.memory.words, row + ROW_HEAD_BYTES, source.keyBytes(row));
}

/** Longer than any valid key. */
const NO_KEY: StorageKey = " ".repeat(KEY_LENGTH_MASK + 1);

/** Caches the bytes and hash of the last key, because a lookup usually goes through several tables. */
const lastKey = { key: NO_KEY, memory: new Memory(Buffer.allocUnsafeSlow(KEY_LENGTH_MASK)), hash: 0 };

function loadKey(key: StorageKey): void {
  if (key === lastKey.key) return;
  const { bytes, words } = lastKey.memory;
  let seen = 0;
  for (let i = 0; i < key.length; i++) {
    const code = key.charCodeAt(i);
    seen |= code;
    bytes[i] = code;
  }
  const isValid = seen <= 255 && key.length <= KEY_LENGTH_MASK;
  lastKey.key = isValid ? key : NO_KEY;
  assert(isValid, "a storage key must be short and have one byte per character");
  lastKey.hash = hashOf(words, 0, key.length);
}
