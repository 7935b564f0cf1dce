/**
 * A chunk: a few hundred ranges of counters (ranges.ts), either as an array or packed. A packed range takes about 2 bytes instead of 16.
 * A packed chunk never changes, so copies of a set share it.
 */
import { ByteReader, ByteWriter } from "../bytes.ts";
import { firstRangeEndingAtOrAfter, type Ranges } from "../ranges.ts";

export interface PackedChunk {
  readonly first: number;
  readonly last: number;
  readonly rangeCount: number;
  readonly counterCount: number;
  readonly checksum: Checksum;
  /** What `writeChunk` writes, without the first gap. */
  readonly body: Uint8Array;
}

export type Chunk = PackedChunk | Ranges;

/** Two sums of hashes of the ranges, modulo 2^32. The sum over several chunks does not depend on where they are divided. */
export type Checksum = readonly [number, number];

/** Part of the storage format: a chunk row never has more. */
export const CHUNK_RANGES_MAX = 512;

/** The counter before the first range. A gap is stored minus 2, which is its minimum, and the first counter is 1. */
export const BEFORE_FIRST = -1;

export function firstOf(chunk: Chunk): number {
  return Array.isArray(chunk) ? chunk[0]! : chunk.first;
}

export function lastOf(chunk: Chunk): number {
  return Array.isArray(chunk) ? chunk[chunk.length - 1]! : chunk.last;
}

export function rangeCountOf(chunk: Chunk): number {
  return Array.isArray(chunk) ? chunk.length / 2 : chunk.rangeCount;
}

export function counterCountOf(chunk: Chunk): number {
  if (!Array.isArray(chunk)) return chunk.counterCount;
  let count = 0;
  for (let i = 0; i < chunk.length; i += 2) count += 1 + chunk[i + 1]! - chunk[i]!;
  return count;
}

/** Writes each range as a gap and a length. `previous`: the last counter before the chunk. */
export function writeChunk(writer: ByteWriter, chunk: Chunk, previous: number): void {
  writer.varint(firstOf(chunk) - previous - 2);
  if (Array.isArray(chunk)) writeBody(writer, chunk);
  else writer.raw(chunk.body);
}

function writeBody(writer: ByteWriter, ranges: Ranges): void {
  for (let i = 0; i < ranges.length; i += 2) {
    if (i > 0) writer.varint(ranges[i]! - ranges[i - 1]! - 2);
    writer.varint(ranges[i + 1]! - ranges[i]!);
  }
}

const scratch = new ByteWriter(4_096);

export function pack(chunk: Chunk): PackedChunk {
  if (!Array.isArray(chunk)) return chunk;
  scratch.reset();
  writeBody(scratch, chunk);
  // A Buffer would keep the 64 KiB of its pool alive.
  const body = new Uint8Array(scratch.view());
  const counts = { rangeCount: rangeCountOf(chunk), counterCount: counterCountOf(chunk) };
  return { first: firstOf(chunk), last: lastOf(chunk), ...counts, checksum: checksumOf(chunk), body };
}

/** A chunk that is not packed is returned itself. */
export function unpack(chunk: Chunk): Ranges {
  if (Array.isArray(chunk)) return chunk;
  const reader = new ByteReader(chunk.body);
  const ranges = [chunk.first, chunk.first + reader.varint(Infinity)];
  while (reader.left > 0) {
    const from = ranges[ranges.length - 1]! + 2 + reader.varint(Infinity);
    ranges.push(from, from + reader.varint(Infinity));
  }
  return ranges;
}

/** Lookups tend to stay in one chunk for a while. */
let recent: { readonly chunk: PackedChunk; readonly ranges: Ranges } | undefined;

/** Like `unpack`, but the result must not be modified. */
export function rangesIn(chunk: Chunk): readonly number[] {
  if (Array.isArray(chunk)) return chunk;
  if (recent?.chunk !== chunk) recent = { chunk, ranges: unpack(chunk) };
  return recent.ranges;
}

/** How many of the counters from..to the chunk holds. */
export function shareIn(chunk: Chunk, from: number, to: number): "none" | "some" | "all" {
  const ranges = rangesIn(chunk);
  const at = firstRangeEndingAtOrAfter(ranges, from);
  if (at === ranges.length || ranges[at]! > to) return "none";
  return ranges[at]! <= from && ranges[at + 1]! >= to ? "all" : "some";
}

export function checksumOf(chunk: Chunk): Checksum {
  if (!Array.isArray(chunk)) return chunk.checksum;
  let low = 0;
  let high = 0;
  for (let i = 0; i < chunk.length; i += 2) {
    low = (low + mix(mix(chunk[i]!) + chunk[i + 1]!)) >>> 0;
    high = (high + mix(mix(~chunk[i + 1]!) ^ chunk[i]!)) >>> 0;
  }
  return [low, high];
}

/** A permutation of the 32-bit numbers in which each input bit affects all output bits. The constants are those of MurmurHash3. */
function mix(word: number): number {
  const once = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  const twice = Math.imul(once ^ (once >>> 13), 0xc2b2ae35);
  return twice ^ (twice >>> 16);
}
