/**
 * The last writes that were replaced or deleted here, and by which write. The list is limited and lost at a restart, and only saves time: what it does not
 * know, a repair finds out in a slower way.
 *
 * A peer that has not heard of a removal yet still holds the write. When this node compares itself with such a peer, it has to allow for that. Otherwise two
 * nodes could never be found equal while clients go on writing.
 */
import { Memory } from "../data/byte-views.ts";
import { charsOfBytes, knownChars, putChars } from "../data/bytes.ts";
import { firstDotIn, firstHeadIn, valueAfter } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import { includesDot, type Dot } from "../data/dot.ts";
import type { EntryKey } from "../data/layout.ts";
import { Ring } from "../data/ring-buffer.ts";
import type { Stamp } from "../data/time.ts";
import type { StoredValue } from "./plain-write.ts";

/** Some 6 MB at the most. If more is replaced while a peer is away, the peer has to repair itself first. */
export const RECENT_REMOVALS_MAX = 16_384;

/** Who had written what was removed, when, and what it was, for people who ask why. */
export interface Written {
  readonly writer: string;
  readonly stamp: Stamp;
  readonly contentType: string;
  /** Missing in the list for a value that is too large to be remembered. */
  readonly value?: Uint8Array | undefined;
}

/** A word or a number, as in a lesson or a flag. */
const REMEMBERED_BYTES_MAX = 64;

export interface Removal {
  readonly dot: Dot;
  readonly key: EntryKey;
  /** The writes that replaced or deleted it. */
  readonly by: readonly Dot[];
  readonly written: Written | undefined;
}

export class RecentRemovals {
  readonly #max: number;
  /** A number is a place in `#packed`. */
  #removals: Ring<Removal | number>;
  readonly #packed: PackedRemovals;

  constructor(max: number) {
    this.#max = max;
    this.#removals = new Ring(max);
    this.#packed = new PackedRemovals(max);
  }

  get size(): number {
    return this.#removals.size;
  }

  add(dot: Dot, key: EntryKey, by: readonly Dot[], written?: Written): void {
    this.#removals.add({ dot, key, by, written: written && rememberedOf(written) });
  }

  /** The same for a value that was not decoded. */
  addStored(old: StoredValue, key: EntryKey, by: Dot): void {
    const place = this.#packed.add(old, key, by);
    if (place !== undefined) this.#removals.add(place);
    else this.add(old.dot, key, [by], writtenIn(old.record, valueAfter(old.record, old.digestAt)));
  }

  /** The disk has lost these writes, so they must not be given as a reason any more. */
  forget(lost: readonly Dot[]): void {
    if (lost.length === 0) return;
    const removals = Array.from(this.#removals, (one) => this.#whole(one));
    this.#removals = new Ring(this.#max);
    for (const { dot, key, by, written } of removals)
      this.#removals.add({ dot, key, written, by: by.filter((write) => !includesDot(lost, write)) });
  }

  /** What is remembered of one key, oldest first. It looks at all of them. */
  of(wanted: EntryKey): Removal[] {
    const isWanted = (one: Removal | number): boolean => (typeof one === "number" ? this.#packed.isOf(one, wanted) : one.key === wanted);
    return [...this.#removals].filter(isWanted).map((one) => this.#whole(one));
  }

  /** All keys in the list. */
  keys(): Set<EntryKey> {
    const keys = new Set<EntryKey>();
    for (const one of this.#removals) keys.add(this.#keyOf(one));
    return keys;
  }

  /** Writes that a peer with this context still holds, because it has not heard of their removal. Without those of some keys. */
  unheardBy(theirs: Context, except: ReadonlySet<EntryKey>): Dot[] {
    const unheard: Dot[] = [];
    for (const one of this.#removals) {
      const by = typeof one === "number" ? [this.#packed.byOf(one)] : one.by;
      if (by.every((write) => theirs.has(write))) continue;
      const dot = typeof one === "number" ? this.#packed.dotOf(one) : one.dot;
      if (theirs.has(dot) && !except.has(this.#keyOf(one))) unheard.push(dot);
    }
    return unheard;
  }

  #keyOf(one: Removal | number): EntryKey {
    return typeof one === "number" ? this.#packed.keyOf(one) : one.key;
  }

  #whole(one: Removal | number): Removal {
    if (typeof one !== "number") return one;
    const packed = this.#packed;
    return { dot: packed.dotOf(one), key: packed.keyOf(one), by: [packed.byOf(one)], written: rememberedOf(packed.writtenOf(one)) };
  }
}

/** A copy, or all that the value was stored with would stay in memory. */
function rememberedOf({ writer, stamp, contentType, value }: Written): Written {
  const isSmall = value !== undefined && value.length <= REMEMBERED_BYTES_MAX;
  return { writer, stamp, contentType, value: isSmall ? Buffer.from(value) : undefined };
}

/** The record may end before its value. */
function writtenIn(record: Uint8Array, valueAt: number): Written {
  const { writer, stamp, contentType } = firstHeadIn(record);
  return { writer, stamp, contentType, value: record.length < valueAt ? undefined : record.subarray(valueAt) };
}

/** A place holds the write that replaced it, three lengths, the key, and the record; that ends before its hash when the value is too large to be remembered. */
const PLACE_BYTES = 192;
const [COUNTER_AT, KEY_BYTES_AT, RECORD_BYTES_AT, VALUE_START_AT, KEY_AT] = [8, 12, 13, 14, 15];

/** One is made with every write and hardly ever read. As objects they would be most of what the garbage collector has to move. */
class PackedRemovals {
  readonly #bytesMax: number;
  #memory = new Memory(Buffer.alloc(0));
  #next = 0;

  /** The last so many stay as they are. */
  constructor(max: number) {
    this.#bytesMax = max * PLACE_BYTES;
  }

  /** Returns its place; undefined when it does not fit into one. */
  add({ record, digestAt }: StoredValue, key: EntryKey, by: Dot): number | undefined {
    const valueAt = valueAfter(record, digestAt);
    const isWhole = record.length - valueAt <= REMEMBERED_BYTES_MAX;
    const recordBytes = isWhole ? record.length : digestAt;
    if (KEY_AT + key.length + recordBytes > PLACE_BYTES || this.#bytesMax === 0) return undefined;
    const place = this.#take();
    const { bytes, words } = this.#memory;
    putChars(bytes, by.incarnation, place);
    words.setUint32(place + COUNTER_AT, by.counter, true);
    bytes[place + KEY_BYTES_AT] = key.length;
    bytes[place + RECORD_BYTES_AT] = recordBytes;
    bytes[place + VALUE_START_AT] = valueAt;
    const recordAt = putChars(bytes, key, place + KEY_AT);
    if (recordAt + record.length <= place + PLACE_BYTES) bytes.set(record, recordAt);
    else for (let i = 0; i < recordBytes; i++) bytes[recordAt + i] = record[i]!;
    return place;
  }

  byOf(place: number): Dot {
    return { incarnation: knownChars(this.#memory.bytes, place, 8), counter: this.#memory.words.getUint32(place + COUNTER_AT, true) };
  }

  isOf(place: number, key: EntryKey): boolean {
    const { bytes } = this.#memory;
    if (bytes[place + KEY_BYTES_AT] !== key.length) return false;
    for (let i = key.length - 1; i >= 0; i--) if (bytes[place + KEY_AT + i] !== key.charCodeAt(i)) return false;
    return true;
  }

  keyOf(place: number): EntryKey {
    return charsOfBytes(this.#memory.bytes, place + KEY_AT, this.#recordAt(place));
  }

  dotOf(place: number): Dot {
    return firstDotIn(this.#recordOf(place));
  }

  /** Its value is written over with the place. */
  writtenOf(place: number): Written {
    return writtenIn(this.#recordOf(place), this.#memory.bytes[place + VALUE_START_AT]!);
  }

  #recordAt(place: number): number {
    return place + KEY_AT + this.#memory.bytes[place + KEY_BYTES_AT]!;
  }

  #recordOf(place: number): Buffer {
    return this.#memory.view(this.#recordAt(place), this.#memory.bytes[place + RECORD_BYTES_AT]!);
  }

  #take(): number {
    const place = this.#next === this.#bytesMax ? 0 : this.#next;
    this.#next = place + PLACE_BYTES;
    if (this.#next > this.#memory.bytes.length) {
      const larger = new Memory(Buffer.allocUnsafe(Math.min(this.#bytesMax, 4 * this.#next)));
      larger.put(0, this.#memory, 0, place);
      this.#memory = larger;
    }
    return place;
  }
}
