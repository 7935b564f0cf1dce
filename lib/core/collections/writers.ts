/**
 * The writers of a collection's live values. An old cluster has many, and a write changes one. So the summary's row lists only the latest.
 * The older ones lie in a row of their own, which is rewritten after `LISTED_MAX / 2` changes of writers at the earliest.
 */
import type { ByteReader, ByteWriter } from "../data/bytes.ts";
import { DEFAULT_DIGEST_KEY, shortHash } from "../data/digest.ts";
import type { Incarnation } from "../data/dot.ts";

export interface WriterCount {
  /** How many of the live dots it has issued. */
  readonly live: number;
  /** At least the highest of their counters. */
  readonly highest: number;
}

type Counts = Map<Incarnation, WriterCount>;

/** The row of the older writers, which never changes in place. */
interface Older {
  /** The summary names the row by it. */
  readonly hash: string;
  /** For each writer, in the order of their names: the name, `live` and `highest`. */
  readonly bytes: Buffer;
}

/** Twice the members of the largest cluster, so that the writers of running nodes stay listed. */
export const LISTED_MAX = 512;

const RECORD_BYTES = 16;
const GONE: WriterCount = { live: 0, highest: 0 };

/** Sixteen rows of the largest size. */
const CACHED_BYTES_MAX = 16 * 1024 * 1024;

export class Writers {
  /** The latest is last. */
  #latest: Counts = new Map();
  #older: Older | undefined;
  /** Replaces records of `#older`. A writer that has only lost values stays here, so that it does not pass for a recent one. */
  #amended: Counts = new Map();
  #size = 0;
  #values = 0;

  get size(): number {
    return this.#size;
  }

  /** The sum of `live`. */
  get values(): number {
    return this.#values;
  }

  /** All writers, unless there is a row of older ones. */
  get latest(): ReadonlyMap<Incarnation, WriterCount> {
    return this.#latest;
  }

  get olderRow(): Uint8Array | undefined {
    return this.#older?.bytes;
  }

  has(incarnation: Incarnation): boolean {
    return this.#countOf(incarnation).live > 0;
  }

  /** The older ones by name, and then the others with the latest last. */
  *[Symbol.iterator](): Generator<[Incarnation, WriterCount], void> {
    const bytes = this.#older?.bytes;
    for (let at = 0; bytes !== undefined && at < bytes.length; at += RECORD_BYTES) {
      const incarnation = nameAt(bytes, at);
      const count = this.#amended.get(incarnation) ?? countAt(bytes, at);
      if (count.live > 0) yield [incarnation, count];
    }
    yield* this.#latest;
  }

  clone(): Writers {
    const copy = new Writers();
    copy.#latest = new Map(this.#latest);
    copy.#older = this.#older;
    copy.#amended = new Map(this.#amended);
    copy.#size = this.#size;
    copy.#values = this.#values;
    return copy;
  }

  /** Adds a live dot, or subtracts it. */
  count(incarnation: Incarnation, counter: number, sign: 1 | -1): void {
    const { live, highest } = this.#countOf(incarnation);
    const left = Math.max(0, live + sign);
    this.#size += Math.sign(left) - Math.sign(live);
    this.#values += left - live;
    const count = left === 0 ? GONE : { live: left, highest: Math.max(highest, counter) };
    const keepsPlace = left > 0 && counter <= highest;
    const isOlder = live > 0 && !this.#latest.has(incarnation);
    if (isOlder) this.#amended.set(incarnation, keepsPlace ? count : GONE);
    if (!keepsPlace) this.#latest.delete(incarnation);
    if (left > 0 && !(isOlder && keepsPlace)) this.#latest.set(incarnation, count);
  }

  /** The same writers with a new row of older ones. Undefined while the summary has room for those that it lists. */
  repacked(): Writers | undefined {
    if (this.#latest.size + this.#amended.size <= LISTED_MAX) return undefined;
    const retired = [...this.#latest];
    const packed = new Writers();
    packed.#latest = new Map(retired.splice(-LISTED_MAX / 2));
    const bytes = withRecords(this.#older?.bytes ?? Buffer.alloc(0), new Map([...this.#amended, ...retired]));
    packed.#older = bytes.length === 0 ? undefined : olderOf(bytes);
    packed.#size = this.#size;
    packed.#values = this.#values;
    return packed;
  }

  writeLatest(writer: ByteWriter): void {
    writeCounts(writer, this.#latest);
  }

  /** Only if there is a row of older writers. */
  writeOlder(writer: ByteWriter): void {
    writer.fixedChars(this.#older!.hash);
    writer.varint(this.#size);
    writer.varint(this.#values);
    writeCounts(writer, this.#amended);
  }

  static readLatest(reader: ByteReader): Writers {
    const writers = new Writers();
    writers.#latest = readCounts(reader);
    writers.#size = writers.#latest.size;
    for (const { live } of writers.#latest.values()) writers.#values += live;
    return writers;
  }

  /** Returns false if the row is missing, or is not the one that the summary names. */
  readOlder(reader: ByteReader, readRow: () => Uint8Array | undefined): boolean {
    const hash = reader.fixedChars(8);
    this.#size = reader.varint(Number.MAX_SAFE_INTEGER);
    this.#values = reader.varint(Number.MAX_SAFE_INTEGER);
    this.#amended = readCounts(reader);
    this.#older = cache.get(hash) ?? olderOf(Buffer.from(readRow() ?? []));
    return this.#older.hash === hash;
  }

  #countOf(incarnation: Incarnation): WriterCount {
    const count = this.#latest.get(incarnation) ?? this.#amended.get(incarnation);
    if (count !== undefined || this.#older === undefined) return count ?? GONE;
    const { bytes } = this.#older;
    const at = placeOf(bytes, incarnation);
    return nameAt(bytes, at) === incarnation ? countAt(bytes, at) : GONE;
  }
}

function writeCounts(writer: ByteWriter, counts: Counts): void {
  writer.varint(counts.size);
  for (const [incarnation, { live, highest }] of counts) {
    writer.fixedChars(incarnation);
    writer.varint(live);
    writer.varint(highest);
  }
}

function readCounts(reader: ByteReader): Counts {
  const number = (): number => reader.varint(Number.MAX_SAFE_INTEGER);
  const counts: Counts = new Map();
  for (let left = number(); left > 0; left--) counts.set(reader.knownChars(8), { live: number(), highest: number() });
  return counts;
}

/** A copy of the row in which these writers are added or replaced, or removed if they have no values. */
function withRecords(old: Buffer, changes: Counts): Buffer {
  const bytes = Buffer.alloc(old.length + RECORD_BYTES * changes.size);
  let from = 0;
  let end = 0;
  for (const incarnation of [...changes.keys()].sort()) {
    const at = placeOf(old, incarnation);
    end += old.copy(bytes, end, from, at);
    from = nameAt(old, at) === incarnation ? at + RECORD_BYTES : at;
    const { live, highest } = changes.get(incarnation)!;
    if (live === 0) continue;
    bytes.write(incarnation, end, "latin1");
    bytes.writeUInt32BE(live, end + 8);
    bytes.writeUInt32BE(highest, end + 12);
    end += RECORD_BYTES;
  }
  end += old.copy(bytes, end, from);
  return bytes.subarray(0, end);
}

/** The offset of the first record whose name is not less than this one. */
function placeOf(bytes: Buffer, incarnation: Incarnation): number {
  let low = 0;
  for (let high = bytes.length / RECORD_BYTES; low < high;) {
    const middle = (low + high) >> 1;
    if (nameAt(bytes, RECORD_BYTES * middle) < incarnation) low = middle + 1;
    else high = middle;
  }
  return RECORD_BYTES * low;
}

function nameAt(bytes: Buffer, at: number): Incarnation {
  return bytes.toString("latin1", at, at + 8);
}

function countAt(bytes: Buffer, at: number): WriterCount {
  return { live: bytes.readUInt32BE(at + 8), highest: bytes.readUInt32BE(at + 12) };
}

/** Each use of a summary needs its row, and reading that costs a checksum of up to a megabyte. The oldest is first. */
const cache = new Map<string, Older>();
let cachedBytes = 0;

function olderOf(bytes: Buffer): Older {
  const older = { hash: shortHash(DEFAULT_DIGEST_KEY, bytes), bytes };
  if (!cache.has(older.hash)) cachedBytes += bytes.length;
  cache.set(older.hash, older);
  for (const [hash, oldest] of cache) {
    if (cachedBytes <= CACHED_BYTES_MAX) break;
    cache.delete(hash);
    cachedBytes -= oldest.bytes.length;
  }
  return older;
}
