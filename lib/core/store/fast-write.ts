/**
 * Fast path for the most common write: a small value without a TTL that creates a key or replaces a similar value.
 *
 * Nothing has to be merged or compared, so the old record is not decoded, and the new one reuses bytes that are the same for most writes.
 * The rows are byte for byte those of the general path (Store.put); test/core/store/fast-write.test.ts checks this.
 */
import { Memory } from "../data/byte-views.ts";
import { ByteWriter, putChars } from "../data/bytes.ts";
import { DIGEST_BYTES, digestAfter, firstDotIn, lastingTypeAt, siblingsIn, STAMP_AT, TICK_AT } from "../data/codec.ts";
import type { Dot, Incarnation } from "../data/dot.ts";
import type { Siblings } from "../data/entry.ts";
import type { EntryKey } from "../data/layout.ts";
import type { Stamp } from "../data/time.ts";
import { CONTENT_TYPE_PREFIX } from "../policy/names.ts";
import type { Changed, LocalWrite } from "./change.ts";

/** For larger values, the overhead of the general path is negligible. */
const VALUE_BYTES_MAX = 2_048;

/** Whether the write has a small value and no options. */
export function qualifiesForFastPath(input: LocalWrite): boolean {
  const more =
    input.observed ?? input.increment ?? input.increments ?? input.parts ?? input.writtenMs ?? input.touches ?? input.keptExpiryMs;
  return more === undefined && input.expiresAtMs === 0 && input.value.length <= VALUE_BYTES_MAX;
}

/** Whether the media type at `typeAt` belongs to a merge policy. */
function isMergingType(record: Uint8Array, typeAt: number): boolean {
  if (record[typeAt]! < CONTENT_TYPE_PREFIX.length) return false;
  for (let i = 0; i < CONTENT_TYPE_PREFIX.length; i++) if (record[typeAt + 1 + i] !== CONTENT_TYPE_PREFIX.charCodeAt(i)) return false;
  return true;
}

/** A value in its encoded form. */
export interface StoredValue {
  readonly dot: Dot;
  readonly record: Uint8Array;
  /** Offset of the content hash in the record. */
  readonly digestAt: number;
}

/** The only value of a stored record, if it has no TTL and belongs to no merge policy. */
export function lastingValueIn(record: Uint8Array): StoredValue | undefined {
  const typeAt = lastingTypeAt(record);
  if (typeAt < 0 || isMergingType(record, typeAt)) return undefined;
  return { dot: firstDotIn(record), record, digestAt: digestAfter(record, typeAt) };
}

/** A newly encoded value. Its record is the first `length` bytes of a buffer that the next write overwrites. */
export interface EncodedValue extends StoredValue {
  readonly memory: Memory;
  readonly length: number;
}

/** The result of a fast-path write. The siblings are built lazily, for watchers. */
export class FastChange implements Changed {
  readonly key: EntryKey;
  readonly dots: Dot;
  readonly #old: StoredValue | undefined;
  readonly #stamp: Stamp;
  readonly #writer: string;
  readonly #input: LocalWrite;
  readonly #digest: string;

  constructor(key: EntryKey, old: StoredValue | undefined, dot: Dot, stamp: Stamp, writer: string, input: LocalWrite, digest: string) {
    this.key = key;
    this.dots = dot;
    this.#old = old;
    this.#stamp = stamp;
    this.#writer = writer;
    this.#input = input;
    this.#digest = digest;
  }

  get before(): Siblings {
    return siblingsIn(this.#old?.record);
  }

  get after(): Siblings {
    const { contentType, value } = this.#input;
    const digest = this.#digest.slice(0, DIGEST_BYTES);
    return [{ dot: this.dots, stamp: this.#stamp, expiresAtMs: 0, writer: this.#writer, contentType, digest, value: Buffer.from(value) }];
  }

  /** The dot of the replaced value, if any. */
  get gone(): readonly Dot[] {
    return this.#old === undefined ? [] : [this.#old.dot];
  }
}

/** Encodes the records of fast-path writes. The output equals that of `encodeSiblings`. */
export class FastRecordEncoder {
  readonly #writer: string;
  /** The last record. Its prefix is reused until the incarnation changes. */
  #memory = new Memory(Buffer.alloc(0));
  #incarnation: Incarnation | undefined;
  #contentType: string | undefined;
  /** The bytes between the stamp and the hash: no expiry, the writer, the media type. */
  #middle: Uint8Array = new Uint8Array(0);
  /** Offset of `#middle` in the last record; 0 if it has not been written yet. */
  #middleAt = 0;

  constructor(writer: string) {
    this.#writer = writer;
  }

  /** Uses only the first 16 characters of `digest`. */
  encode(dot: Dot, { ms, tick }: Stamp, { contentType, value }: LocalWrite, digest: string): EncodedValue {
    if (contentType !== this.#contentType || dot.incarnation !== this.#incarnation) this.#prepare(dot.incarnation, contentType);
    const { bytes, words } = this.#memory;
    words.setUint32(STAMP_AT - 4, dot.counter, true);
    words.setUint32(STAMP_AT, ms >>> 0, true);
    words.setUint16(STAMP_AT + 4, Math.floor(ms / 2 ** 32), true);
    const middleAt = putVarint(bytes, TICK_AT, tick);
    if (middleAt !== this.#middleAt) bytes.set(this.#middle, (this.#middleAt = middleAt));
    const digestAt = middleAt + this.#middle.length;
    for (let i = 0; i < DIGEST_BYTES; i++) bytes[digestAt + i] = digest.charCodeAt(i);
    const valueAt = putVarint(bytes, digestAt + DIGEST_BYTES, value.length);
    bytes.set(value, valueAt);
    return { dot, record: bytes, digestAt, memory: this.#memory, length: valueAt + value.length };
  }

  #prepare(incarnation: Incarnation, contentType: string): void {
    const middle = new ByteWriter();
    middle.varint(0);
    middle.text(this.#writer);
    middle.text(contentType);
    this.#middle = middle.view();
    this.#middleAt = 0;
    this.#contentType = contentType;
    this.#incarnation = incarnation;
    // The tick and the length of the value take at most three bytes each.
    const bytesMax = TICK_AT + 3 + middle.length + DIGEST_BYTES + 3 + VALUE_BYTES_MAX;
    if (this.#memory.bytes.length < bytesMax) this.#memory = new Memory(Buffer.allocUnsafe(bytesMax));
    this.#memory.bytes[0] = 1;
    putChars(this.#memory.bytes, incarnation, 1);
  }
}

/** Returns the offset after the varint. */
function putVarint(bytes: Buffer, at: number, number: number): number {
  for (; number >= 0x80; number >>>= 7) bytes[at++] = number | 0x80;
  bytes[at] = number;
  return at + 1;
}
