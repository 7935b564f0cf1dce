/** Encodings that several message kinds share: entries, lists of dots, and summaries. */
import { ByteWriter, KEY_BYTES_MAX, malformed, readDot, writeDot, type ByteReader } from "../data/codec.ts";
import type { Dot } from "../data/dot.ts";
import type { EntryKey } from "../data/layout.ts";
import { isNewStep, type Steps } from "../steps.ts";
import type { Summary, WireEntry } from "./message-types.ts";

/**
 * Entries per frame: several times the count of a page or batch of tiny entries. A decoded entry takes about 300 bytes of memory, however
 * small it was on the wire.
 */
const ENTRIES_MAX = 1 << 15;

/** Removed dots per entry. A deletion lists the writes that it removed. */
const GONE_MAX = 1 << 16;

/** Removed dots per frame. */
const GONE_TOGETHER_MAX = 1 << 17;

export function writeSummary(writer: ByteWriter, summary: Summary): void {
  writer.fixedChars(summary.root);
  writer.fixedChars(summary.dotRoot);
  writer.fixedChars(summary.context);
  writer.varint(summary.count);
}

export function readSummary(reader: ByteReader): Summary {
  return {
    root: reader.fixedChars(16),
    dotRoot: reader.fixedChars(16),
    context: reader.fixedChars(8),
    count: reader.varint(Number.MAX_SAFE_INTEGER),
  };
}

/** Most entries list no removed dots. One bit in the key length signals this, which saves a byte per entry. */
export function writeEntry(writer: ByteWriter, { key, gone, record }: WireEntry): void {
  const hasGone = gone.length > 0;
  writer.varint(2 * key.length + (hasGone ? 1 : 0));
  writer.fixedChars(key);
  if (hasGone) writeDots(writer, gone);
  writer.bytes(record);
}

const ENCODED = new WeakMap<readonly WireEntry[], Uint8Array>();

/** The entries of a push, with their count. Several peers get the same array, and it is encoded once. */
export function encodedEntries(entries: readonly WireEntry[]): Uint8Array {
  let bytes = ENCODED.get(entries);
  if (bytes !== undefined) return bytes;
  const writer = new ByteWriter(entriesBytes(entries) + 16);
  writer.varint(entries.length);
  for (const entry of entries) writeEntry(writer, entry);
  ENCODED.set(entries, (bytes = writer.view()));
  return bytes;
}

/** The bytes that these entries add to a frame without entries. */
export function entriesBytes(entries: readonly WireEntry[]): number {
  let bytes = varintBytes(entries.length) - 1;
  for (const { key, gone, record } of entries) {
    bytes += varintBytes(2 * key.length + 1) + key.length + varintBytes(record.length) + record.length;
    if (gone.length > 0) bytes += varintBytes(gone.length) + DOT_BYTES * gone.length;
  }
  return bytes;
}

const DOT_BYTES = 12;

function varintBytes(value: number): number {
  return value < 0x80 ? 1 : Math.ceil((32 - Math.clz32(value)) / 7);
}

/** Reads entries into `into`. */
export function* readEntries(reader: ByteReader, into: WireEntry[]): Steps<void> {
  const count = reader.varint(Math.min(ENTRIES_MAX, reader.left));
  let goneLeft = GONE_TOGETHER_MAX;
  while (into.length < count) {
    const entry = readEntry(reader, Math.min(GONE_MAX, goneLeft));
    goneLeft -= entry.gone.length;
    if (isNewStep(into.push(entry))) yield;
  }
}

export function readEntry(reader: ByteReader, goneMax = GONE_MAX): WireEntry {
  const head = reader.varint(2 * KEY_BYTES_MAX + 1);
  const key = reader.fixedChars(head >>> 1);
  if (key === "") throw malformed("an empty key");
  const gone = (head & 1) === 0 ? NO_DOTS : readDots(reader, goneMax);
  if ((head & 1) === 1 && gone.length === 0) throw malformed("an entry that announces removed dots but lists none");
  return { key, gone, record: reader.bytes(reader.left) };
}

export function readKey(reader: ByteReader): EntryKey {
  const key = reader.fixedChars(reader.varint(KEY_BYTES_MAX));
  if (key === "") throw malformed("an empty key");
  return key;
}

export function readFlag(reader: ByteReader): boolean {
  const flag = reader.uint8();
  if (flag > 1) throw malformed("a flag that is neither 0 nor 1");
  return flag === 1;
}

const NO_DOTS: readonly Dot[] = [];

export function writeDots(writer: ByteWriter, dots: readonly Dot[]): void {
  writer.varint(dots.length);
  for (const dot of dots) writeDot(writer, dot);
}

export function readDots(reader: ByteReader, dotsMax = GONE_MAX): Dot[] {
  const count = reader.varint(Math.min(dotsMax, reader.left));
  const dots: Dot[] = [];
  for (let i = 0; i < count; i++) dots.push(readDot(reader));
  return dots;
}
