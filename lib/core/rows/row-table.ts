/**
 * Packed rows that are found by their keys: a hash table over a pack (row-pack.ts). It does the work of a Map from keys to values without an object for
 * any row, and rows go from one table to the next as bytes.
 *
 * A new value that fits where the old one lies is written over it. Any other is added as a new row, and the old row is flagged as outdated and keeps its room. So
 * values are handed out as copies. Room that is left behind a value is a gap: an outdated row without a key.
 */
import { randomFillSync } from "node:crypto";
import { Memory } from "../data/byte-views.ts";
import { assert } from "../errors.ts";
import type { StorageKey } from "../ports.ts";
import { KEY_LENGTH_MASK, ROW_HEAD_BYTES, RowPack, type RowValue } from "./row-pack.ts";

/** Flags, in the second byte of a row: it does not count any more; an earlier row has the same key. */
const OUTDATED = 0x80;
const REPEATED = 0x40;

const FIRST_SLOTS = 32;

/** By so much a value that came as a row may grow in its place: a record is a byte or two longer when its time is. */
const SPARE_BYTES = 2;

/** The place of a row that is not there. */
export const NO_ROW = -1;

export class RowTable {
  /** With those that are outdated. */
  readonly rows = new RowPack();
  /** How many rows count. */
  size = 0;
  /** Two numbers a slot: the hash of a key, and the place of its last row and one; 0 in a free slot. Half of them are used at the most. */
  #slots: Int32Array = new Int32Array(2 * FIRST_SLOTS);
  #usedSlots = 0;
  /** How many were cleared in vain, since they were last needed. */
  #spareSlots = 0;

  /** Null when the key is removed, undefined when the table does not know of it. */
  get(key: StorageKey): Uint8Array | null | undefined {
    const row = this.find(key);
    return row === NO_ROW ? undefined : (this.rows.valueIn(row) ?? null);
  }

  /** The place of the key's row. */
  find(key: StorageKey): number {
    if (this.size === 0) return NO_ROW;
    ask(key);
    return this.#rowIn(this.#slotOf(asked.memory, 0, key.length, asked.hash));
  }

  /** The same for the key of a row of a pack. */
  findRow(source: RowPack, row: number): number {
    return this.size === 0 ? NO_ROW : this.#rowIn(this.#slotOfRow(source, row, hashOfRow(source, row)));
  }

  set(key: StorageKey, value: RowValue): void {
    this.rows.putValue(this.makeRoom(key, value === undefined ? -1 : value.length), value);
  }

  /** The same for a value that is still to be filled in. Returns the place of its row. */
  makeRoom(key: StorageKey, valueBytes: number): number {
    ask(key);
    const { rows } = this;
    const { memory, hash } = asked;
    const slot = this.#slotOf(memory, 0, key.length, hash);
    const held = this.#rowIn(slot);
    if (held !== NO_ROW && rows.valueBytes(held) === valueBytes) return held;
    const row = rows.begin(key.length, valueBytes);
    rows.memory.put(row + ROW_HEAD_BYTES, memory, 0, key.length);
    this.#enter(slot, hash, row);
    return row;
  }

  /** Somebody has added this row to `rows`. It counts from now on. */
  adopt(row: number): void {
    const hash = hashOfRow(this.rows, row);
    this.#enter(this.#slotOfRow(this.rows, row, hash), hash, row);
  }

  /** Sets what a row of a pack says. `held`: what `findRow` says of it. Returns its place here. */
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

  /** The row that counts for the key of this one, which was not forgotten. */
  latestOf(row: number): number {
    return this.counts(row) ? row : this.findRow(this.rows, row);
  }

  /** From now on the table does not know of the key of this row. */
  forget(row: number): void {
    if (row === NO_ROW || !this.counts(row)) return;
    this.rows.memory.bytes[row + 1]! |= OUTDATED;
    this.size--;
  }

  /** Whether the row is not outdated. */
  counts(row: number): boolean {
    return (this.rows.memory.bytes[row + 1]! & OUTDATED) === 0;
  }

  /** Each key once, forgotten ones too. */
  keys(): StorageKey[] {
    const { rows } = this;
    const keys: StorageKey[] = [];
    for (let row = 0; row < rows.end; row = rows.after(row)) if ((rows.memory.bytes[row + 1]! & REPEATED) === 0) keys.push(rows.keyOf(row));
    return keys;
  }

  /** A copy of the rows that count. */
  toPack(): RowPack {
    const { rows } = this;
    const pack = new RowPack(rows.end);
    let [from, count] = [0, 0];
    for (let row = 0; row < rows.end; row = rows.after(row), count++) {
      if ((rows.memory.bytes[row + 1]! & (OUTDATED | REPEATED)) === 0) continue;
      pack.addRows(rows, from, row, count);
      if (this.counts(row)) pack.addRow(rows, row);
      [from, count] = [rows.after(row), -1];
    }
    pack.addRows(rows, from, rows.end, count);
    return pack;
  }

  /** Begins anew in the same memory. */
  clear(): void {
    // After one large batch, each small one would pay for clearing all of its slots.
    const slots = slotsFor(this.#usedSlots);
    this.#spareSlots = this.#slots.length > 4 * slots ? this.#spareSlots + this.#slots.length : 0;
    if (this.#spareSlots > 512 * slots) this.#slots = new Int32Array(2 * slots);
    else this.#slots.fill(0);
    this.rows.clear();
    this.size = this.#usedSlots = 0;
  }

  /** Gives the value of a row another length, if the gap behind it allows that. */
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

  /** The slot of the key that lies there, or the free one that it would get. */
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

  /** The row counts from now on, in the place of what the slot had. */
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

/** Drawn for each process, so that no client can prepare keys that share a slot. Nothing but speed depends on them: rows keep the order in which they came. */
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

/** Too long to be asked for. */
const NO_KEY: StorageKey = " ".repeat(KEY_LENGTH_MASK + 1);

/** The key that was last asked for, as bytes: mostly several tables are asked for the same one. */
const asked = { key: NO_KEY, memory: new Memory(Buffer.allocUnsafeSlow(KEY_LENGTH_MASK)), hash: 0 };

function ask(key: StorageKey): void {
  if (key === asked.key) return;
  const { bytes, words } = asked.memory;
  let seen = 0;
  for (let i = 0; i < key.length; i++) {
    const code = key.charCodeAt(i);
    seen |= code;
    bytes[i] = code;
  }
  const isValid = seen <= 255 && key.length <= KEY_LENGTH_MASK;
  asked.key = isValid ? key : NO_KEY;
  assert(isValid, "a storage key is short, and one character a byte");
  asked.hash = hashOf(words, 0, key.length);
}
