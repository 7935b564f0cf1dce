/**
 * The most recently replaced or deleted values, each with the writes that removed it. The list is bounded and is lost on restart. It is
 * only an optimisation: without it, a repair uses a slower strategy.
 *
 * A peer that has not yet received a removal still holds the value, and a comparison of digests must allow for that. Otherwise two nodes
 * could never be found equal while clients keep writing.
 */
import { Memory } from "../data/byte-views.ts";
import { charsOfBytes, knownChars, putChars } from "../data/bytes.ts";
import { firstDotIn, firstHeadIn, valueAfter } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import { includesDot, type Dot } from "../data/dot.ts";
import type { EntryKey } from "../data/layout.ts";
import { Ring, RingPool, type RecentList } from "../data/ring-buffer.ts";
import type { Stamp } from "../data/time.ts";
import type { StoredValue } from "./arrival.ts";

/** At most about 6 MB. If more values are replaced while a peer is offline, that peer must repair itself first. */
export const RECENT_REMOVALS_MAX = 16_384;

/** The author, time and content of a removed value. */
export interface Written {
  readonly writer: string;
  readonly stamp: Stamp;
  readonly contentType: string;
  /** Undefined if the value was too large to keep. */
  readonly value?: Uint8Array | undefined;
}

/** Enough for a word or a number. */
const REMEMBERED_BYTES_MAX = 64;

export interface Removal {
  readonly dot: Dot;
  readonly key: EntryKey;
  /** The writes that replaced or deleted it. */
  readonly by: readonly Dot[];
  readonly written: Written | undefined;
}

/** The memory for the removals of several stores. */
export class RemovalPool {
  readonly lists: RingPool<Removal | number>;
  readonly packed: PackedRemovals;

  constructor(max: number) {
    this.lists = new RingPool(max);
    this.packed = new PackedRemovals(max);
  }
}

export class RecentRemovals {
  readonly #newList: () => RecentList<Removal | number>;
  /** A number is the offset of a slot in `#packed`. */
  #removals: RecentList<Removal | number>;
  readonly #packed: PackedRemovals;

  /** `pool` replaces `max`. */
  constructor(max: number, pool?: RemovalPool) {
    this.#newList = () => pool?.lists.list() ?? new Ring(max);
    this.#removals = this.#newList();
    this.#packed = pool?.packed ?? new PackedRemovals(max);
  }

  get size(): number {
    return this.#removals.size;
  }

  add(dot: Dot, key: EntryKey, by: readonly Dot[], written?: Written): void {
    this.#removals.add({ dot, key, by, written: written && rememberedOf(written) });
  }

  /** Like `add`, for a value that was not decoded. */
  addStored(old: StoredValue, key: EntryKey, by: Dot): void {
    const slot = this.#packed.add(old, key, by);
    if (slot !== undefined) this.#removals.add(slot);
    else this.add(old.dot, key, [by], writtenIn(old.record, valueAfter(old.record, old.digestAt)));
  }

  clear(): void {
    this.#removals = this.#newList();
  }

  /** Stops citing these dots as the cause of a removal, because the disk has lost them. */
  forget(lost: readonly Dot[]): void {
    if (lost.length === 0) return;
    const removals = Array.from(this.#removals, (item) => this.#unpack(item));
    this.#removals = this.#newList();
    for (const { dot, key, by, written } of removals)
      this.#removals.add({ dot, key, written, by: by.filter((write) => !includesDot(lost, write)) });
  }

  /** The removals of one key, oldest first. Scans the whole list. */
  of(wanted: EntryKey): Removal[] {
    const isWanted = (item: Removal | number): boolean =>
      typeof item === "number" ? this.#packed.isOf(item, wanted) : item.key === wanted;
    return [...this.#removals].filter(isWanted).map((item) => this.#unpack(item));
  }

  /** The removals of the keys with this prefix, oldest first. Scans the whole list. */
  under(prefix: EntryKey): Removal[] {
    return [...this.#removals].filter((item) => this.#keyOf(item).startsWith(prefix)).map((item) => this.#unpack(item));
  }

  /** All keys in the list. */
  keys(): Set<EntryKey> {
    const keys = new Set<EntryKey>();
    for (const item of this.#removals) keys.add(this.#keyOf(item));
    return keys;
  }

  /** The removed dots that a peer with this context still holds, because it has not seen their removal. Skips the keys in `except`. */
  stillHeldBy(theirs: Context, except: ReadonlySet<EntryKey>): Dot[] {
    const stillHeld: Dot[] = [];
    for (const item of this.#removals) {
      const by = typeof item === "number" ? [this.#packed.byOf(item)] : item.by;
      if (by.every((write) => theirs.has(write))) continue;
      const dot = typeof item === "number" ? this.#packed.dotOf(item) : item.dot;
      if (theirs.has(dot) && !except.has(this.#keyOf(item))) stillHeld.push(dot);
    }
    return stillHeld;
  }

  #keyOf(item: Removal | number): EntryKey {
    return typeof item === "number" ? this.#packed.keyOf(item) : item.key;
  }

  #unpack(item: Removal | number): Removal {
    if (typeof item !== "number") return item;
    const packed = this.#packed;
    return { dot: packed.dotOf(item), key: packed.keyOf(item), by: [packed.byOf(item)], written: rememberedOf(packed.writtenOf(item)) };
  }
}

/** Copies the value, so that it does not keep a larger buffer alive. A small Buffer would keep 64 KiB of Node's pool. */
function rememberedOf({ writer, stamp, contentType, value }: Written): Written {
  const isSmall = value !== undefined && value.length <= REMEMBERED_BYTES_MAX;
  return { writer, stamp, contentType, value: isSmall ? new Uint8Array(value) : undefined };
}

/** The record may end before its value. */
function writtenIn(record: Uint8Array, valueAt: number): Written {
  const { writer, stamp, contentType } = firstHeadIn(record);
  return { writer, stamp, contentType, value: record.length < valueAt ? undefined : record.subarray(valueAt) };
}

/** A slot holds the replacing dot, three lengths, the key and the record. The record is cut before its hash if the value is large. */
const SLOT_BYTES = 192;
const COUNTER_AT = 8;
const KEY_BYTES_AT = 12;
const RECORD_BYTES_AT = 13;
const VALUE_START_AT = 14;
const KEY_AT = 15;

/** A ring buffer of removals. Every write adds one and few are read; as objects they would dominate garbage collection. */
class PackedRemovals {
  readonly #bytesMax: number;
  #memory = new Memory(Buffer.alloc(0));
  #next = 0;

  /** The last `max` removals are retained. */
  constructor(max: number) {
    this.#bytesMax = max * SLOT_BYTES;
  }

  /** Returns the offset of the slot; undefined if the removal does not fit into one. */
  add({ record, digestAt }: StoredValue, key: EntryKey, by: Dot): number | undefined {
    const valueAt = valueAfter(record, digestAt);
    const isWhole = record.length - valueAt <= REMEMBERED_BYTES_MAX;
    const recordBytes = isWhole ? record.length : digestAt;
    if (KEY_AT + key.length + recordBytes > SLOT_BYTES || this.#bytesMax === 0) return undefined;
    const slot = this.#nextSlot();
    const { bytes, words } = this.#memory;
    putChars(bytes, by.incarnation, slot);
    words.setUint32(slot + COUNTER_AT, by.counter, true);
    bytes[slot + KEY_BYTES_AT] = key.length;
    bytes[slot + RECORD_BYTES_AT] = recordBytes;
    bytes[slot + VALUE_START_AT] = valueAt;
    const recordAt = putChars(bytes, key, slot + KEY_AT);
    if (recordAt + record.length <= slot + SLOT_BYTES) bytes.set(record, recordAt);
    else for (let i = 0; i < recordBytes; i++) bytes[recordAt + i] = record[i]!;
    return slot;
  }

  byOf(slot: number): Dot {
    return { incarnation: knownChars(this.#memory.bytes, slot, 8), counter: this.#memory.words.getUint32(slot + COUNTER_AT, true) };
  }

  isOf(slot: number, key: EntryKey): boolean {
    const { bytes } = this.#memory;
    if (bytes[slot + KEY_BYTES_AT] !== key.length) return false;
    for (let i = key.length - 1; i >= 0; i--) if (bytes[slot + KEY_AT + i] !== key.charCodeAt(i)) return false;
    return true;
  }

  keyOf(slot: number): EntryKey {
    return charsOfBytes(this.#memory.bytes, slot + KEY_AT, this.#recordAt(slot));
  }

  dotOf(slot: number): Dot {
    return firstDotIn(this.#recordOf(slot));
  }

  /** The returned value is a view that is overwritten when the slot is reused. */
  writtenOf(slot: number): Written {
    return writtenIn(this.#recordOf(slot), this.#memory.bytes[slot + VALUE_START_AT]!);
  }

  #recordAt(slot: number): number {
    return slot + KEY_AT + this.#memory.bytes[slot + KEY_BYTES_AT]!;
  }

  #recordOf(slot: number): Buffer {
    return this.#memory.view(this.#recordAt(slot), this.#memory.bytes[slot + RECORD_BYTES_AT]!);
  }

  #nextSlot(): number {
    const slot = this.#next === this.#bytesMax ? 0 : this.#next;
    this.#next = slot + SLOT_BYTES;
    if (this.#next > this.#memory.bytes.length) {
      const larger = new Memory(Buffer.allocUnsafe(Math.min(this.#bytesMax, 4 * this.#next)));
      larger.put(0, this.#memory, 0, slot);
      this.#memory = larger;
    }
    return slot;
  }
}
