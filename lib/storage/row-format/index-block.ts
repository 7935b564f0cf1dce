/**
 * The index from dots to keys (core/data/layout.ts) as the data file holds it: one row, a block, for sixteen consecutive dots.
 *
 * A block's key is the key of its first slot and a suffix, so it sorts among the other rows as its slots would. Its value:
 *
 *   the slots that have a value (16 bits), the slots that are damaged (16 bits), then each value with its length
 *
 * A damaged block reads as sixteen damaged rows, which a scrub rebuilds from the entries. If one of them is written before that, the others
 * stay marked as damaged. Otherwise they would look absent, and nothing would start the scrub.
 */
import { afterVarint, ByteReader, copyBytes, putChars, putVarint, varintBytes } from "../../core/data/bytes.ts";
import { INDEX, INDEX_KEY_BYTES } from "../../core/data/layout.ts";
import { prefixBytesOf } from "../../core/partitions/partition-rows.ts";
import type { StorageKey } from "../../core/ports.ts";
import { ROW_HEAD_BYTES, type RowPack } from "../../core/rows/row-pack.ts";

export const SLOTS = 16;
const SUFFIX = "\0#";
const KIND = INDEX.charCodeAt(0);

const MASK_BYTES = 4;
const ALL_ABSENT = Uint8Array.of(0, 0, 0, 0);
const ALL_DAMAGED = Uint8Array.of(0, 0, 0xff, 0xff);

export function isIndexKey(key: StorageKey): boolean {
  return hasIndexKind(key, INDEX_KEY_BYTES);
}

export function isIndexRow(pack: RowPack, row: number): boolean {
  return pack.kindOf(row) === KIND && pack.keyBytes(row) === pack.prefixBytes(row) + INDEX_KEY_BYTES;
}

export function isBlockKey(key: StorageKey): boolean {
  return hasIndexKind(key, INDEX_KEY_BYTES + SUFFIX.length) && key.endsWith(SUFFIX) && slotOf(key.slice(0, -SUFFIX.length)) === 0;
}

/** The key of the block for an index key. */
export function blockAt(key: StorageKey): StorageKey {
  return key.slice(0, -1) + String.fromCharCode(key.charCodeAt(key.length - 1) - slotOf(key)) + SUFFIX;
}

/** The key of the block whose slots may lie on both sides of this bound of a range. */
export function blockAround(bound: StorageKey): StorageKey | undefined {
  const key = bound.slice(0, prefixBytesOf(bound) + INDEX_KEY_BYTES);
  return isIndexKey(key) ? blockAt(key) : undefined;
}

/** Whether two index rows of a pack belong to one block. */
export function areInOneBlock(pack: RowPack, row: number, other: number): boolean {
  const { bytes } = pack.memory;
  const lastAt = ROW_HEAD_BYTES + pack.keyBytes(row) - 1;
  if (pack.keyBytes(other) !== pack.keyBytes(row) || (bytes[row + lastAt]! ^ bytes[other + lastAt]!) >= SLOTS) return false;
  for (let at = lastAt - 1; at >= ROW_HEAD_BYTES; at--) if (bytes[row + at] !== bytes[other + at]) return false;
  return true;
}

export function slotOfRow(pack: RowPack, row: number): number {
  return pack.memory.bytes[pack.valueAt(row) - 1]! % SLOTS;
}

export function slotOf(key: StorageKey): number {
  return key.charCodeAt(key.length - 1) % SLOTS;
}

/** The index key of a slot. */
export function keyOfSlot(block: StorageKey, slot: number): StorageKey {
  const lastAt = block.length - SUFFIX.length - 1;
  return block.slice(0, lastAt) + String.fromCharCode(block.charCodeAt(lastAt) + slot);
}

/** For each changed slot of a block, the offset of its row in a pack. */
export type ChangedSlots = (number | undefined)[];

/** A stored block, or what `valueAt` returns instead. */
export class Block {
  readonly #bytes: Uint8Array;
  readonly #masks: number;
  /** For each slot, where its length and value start; then the end of the last. */
  readonly #starts: number[] = [MASK_BYTES];

  constructor(stored: Uint8Array | "damaged" | undefined) {
    this.#bytes = stored instanceof Uint8Array ? stored : stored === "damaged" ? ALL_DAMAGED : ALL_ABSENT;
    const reader = new ByteReader(this.#bytes);
    this.#masks = reader.uint32() | 0;
    for (let slot = 0; slot < SLOTS; slot++) {
      if (this.#masks & presentBit(slot)) reader.skip(reader.varint(reader.left));
      this.#starts.push(this.#bytes.length - reader.left);
    }
  }

  /** A view of the slot's value. */
  get(slot: number): Uint8Array | "damaged" | undefined {
    if (this.#masks & presentBit(slot)) return this.#bytes.subarray(afterVarint(this.#bytes, this.#starts[slot]!), this.#starts[slot + 1]);
    return this.#masks & damagedBit(slot) ? "damaged" : undefined;
  }

  /** Adds this block to `target` with some slots replaced. */
  addChanged(target: RowPack, key: StorageKey, source: RowPack, rows: ChangedSlots): void {
    let masks = this.#masks;
    let bytes = MASK_BYTES;
    for (let slot = 0; slot < SLOTS; slot++) {
      const row = rows[slot];
      if (row === undefined) {
        bytes += this.#starts[slot + 1]! - this.#starts[slot]!;
        continue;
      }
      masks &= ~(presentBit(slot) | damagedBit(slot));
      if (source.valueBytes(row) < 0) continue;
      masks |= presentBit(slot);
      bytes += varintBytes(source.valueBytes(row)) + source.valueBytes(row);
    }
    if (masks !== 0) this.#write(target, key, masks, bytes, source, rows);
    else if (this.#masks !== 0) target.add(key, undefined);
  }

  #write(target: RowPack, key: StorageKey, masks: number, bytes: number, source: RowPack, rows: ChangedSlots): void {
    const added = target.begin(key.length, bytes);
    const { memory } = target;
    let at = putChars(memory.bytes, key, added + ROW_HEAD_BYTES);
    memory.words.setInt32(at, masks, true);
    at += MASK_BYTES;
    for (let slot = 0; slot < SLOTS; slot++) {
      const row = rows[slot];
      if (row === undefined) at = copyBytes(this.#bytes, this.#starts[slot]!, this.#starts[slot + 1]!, memory.bytes, at);
      else if (masks & presentBit(slot)) {
        at = putVarint(memory.bytes, source.valueBytes(row), at);
        at = copyBytes(source.memory.bytes, source.valueAt(row), source.after(row), memory.bytes, at);
      }
    }
  }
}

function presentBit(slot: number): number {
  return 1 << slot;
}

function damagedBit(slot: number): number {
  return 1 << (SLOTS + slot);
}

function hasIndexKind(key: StorageKey, bytes: number): boolean {
  const prefixBytes = prefixBytesOf(key);
  return key.length === prefixBytes + bytes && key.charCodeAt(prefixBytes) === KIND;
}
