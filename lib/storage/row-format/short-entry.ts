/**
 * An entry as the data file holds it. What its record (core/data/codec.ts) shares with other entries is replaced by an origin's id:
 *
 *   origin       count, incarnation, high bytes of the counter and of the time, whether it expires, writer, media type
 *   short entry   0, id, low bytes of the counter and of the time, tick, expiry (if any), hash, value
 *
 * Any record may also be stored whole. It starts with its number of values, which is never 0.
 */
import { afterVarint, copyBytes, putVarint, uint32At, varintBytes } from "../../core/data/bytes.ts";
import { COUNTER_AT, DIGEST_BYTES, STAMP_AT, TICK_AT } from "../../core/data/codec.ts";
import { FACTS_END } from "../../core/data/causal-text.ts";
import type { StorageKey } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { ROW_HEAD_BYTES, type RowPack } from "../../core/rows/row-pack.ts";
import { NO_ORIGIN, type Origins } from "./origins.ts";

const LEAN = 0;
/** LEAN and the id. */
const HEAD_BYTES = 1 + 4;

/** The low bytes of the counter and of the time, which are little-endian. A writer needs a new origin every 2^24 writes, and every 49 days. */
const OWN = [...offsets(COUNTER_AT, 3), ...offsets(STAMP_AT, 4)];
/** The other bytes of a record before its tick. */
const SHARED = offsets(0, TICK_AT).filter((at) => !OWN.includes(at));

/** Offsets in an origin. */
const EXPIRES_AT = SHARED.length;
const NAMES_AT = EXPIRES_AT + 1;

/** A longer record has pages of its own. It would gain nothing, and every read would copy it once more. */
const RECORD_BYTES_MAX = 4_096;
/** The length of a shorter name takes one byte. */
const NAME_BYTES_LIMIT = 0x80;

/** A name that ends in a bracket or a quote carries one write's metadata, such as a touch or a collection's deadline, so nothing shares it. */
const QUOTE = 0x22;

const origin = new Uint8Array(NAMES_AT + 2 * NAME_BYTES_LIMIT);

/** Copies an entry's row to `target`, in its short form if it has one. */
export function addEntry(target: RowPack, source: RowPack, row: number, origins: Origins): void {
  const valueBytes = source.valueBytes(row);
  const count = valueBytes > 0 ? source.memory.bytes[source.valueAt(row)] : undefined;
  if (count === LEAN) addEscaped(target, source, row);
  else if (count !== 1 || valueBytes > RECORD_BYTES_MAX || !addShort(target, source, row, origins)) target.addRow(source, row);
}

/** The record that a stored entry stands for, or the error if its origin is lost. */
export function recordOf(key: StorageKey, stored: Uint8Array, origins: Origins): Uint8Array | DamagedRecordError {
  if (stored[0] !== LEAN) return stored;
  const id = uint32At(stored, 1) | 0;
  if (id === NO_ORIGIN) return stored.subarray(HEAD_BYTES);
  const shared = origins.get(id);
  return shared === undefined ? new DamagedRecordError(key) : join(shared, stored);
}

/** Returns false, and adds nothing, if the record has no short form. */
function addShort(target: RowPack, source: RowPack, row: number, origins: Origins): boolean {
  const { bytes } = source.memory;
  const start = source.valueAt(row);
  const end = source.after(row);
  const expiryAt = afterVarint(bytes, start + TICK_AT);
  const namesAt = afterVarint(bytes, expiryAt);
  const hashAt = afterSharedNames(bytes, namesAt);
  if (hashAt === undefined) return false;
  const valueAt = afterVarint(bytes, hashAt + DIGEST_BYTES);
  if (!isLengthOfRest(bytes, hashAt + DIGEST_BYTES, valueAt, end)) return false;

  const expires = bytes[expiryAt] !== 0;
  for (let i = 0; i < SHARED.length; i++) origin[i] = bytes[start + SHARED[i]!]!;
  origin[EXPIRES_AT] = expires ? 1 : 0;
  const id = origins.intern(origin, copyBytes(bytes, namesAt, hashAt, origin, NAMES_AT));
  if (id === NO_ORIGIN) return false;

  const timesEnd = expires ? namesAt : expiryAt;
  let at = begin(target, source, row, id, timesEnd - start - SHARED.length + DIGEST_BYTES + end - valueAt);
  const short = target.memory.bytes;
  for (let i = 0; i < OWN.length; i++) short[at++] = bytes[start + OWN[i]!]!;
  at = copyBytes(bytes, start + TICK_AT, timesEnd, short, at);
  at = copyBytes(bytes, hashAt, hashAt + DIGEST_BYTES, short, at);
  copyBytes(bytes, valueAt, end, short, at);
  return true;
}

function join(shared: Uint8Array, short: Uint8Array): Uint8Array {
  const expires = shared[EXPIRES_AT] === 1;
  const tickAt = HEAD_BYTES + OWN.length;
  const hashAt = expires ? afterVarint(short, afterVarint(short, tickAt)) : afterVarint(short, tickAt);
  const valueAt = hashAt + DIGEST_BYTES;
  const valueBytes = short.length - valueAt;
  const record = Buffer.allocUnsafe(shared.length - (expires ? 1 : 0) + short.length - HEAD_BYTES + varintBytes(valueBytes));
  for (let i = 0; i < SHARED.length; i++) record[SHARED[i]!] = shared[i]!;
  for (let i = 0; i < OWN.length; i++) record[OWN[i]!] = short[HEAD_BYTES + i]!;
  let at = copyBytes(short, tickAt, hashAt, record, TICK_AT);
  if (!expires) record[at++] = 0;
  at = copyBytes(shared, NAMES_AT, shared.length, record, at);
  at = copyBytes(short, hashAt, valueAt, record, at);
  copyBytes(short, valueAt, short.length, record, putVarint(record, valueBytes, at));
  return record;
}

/** A storage accepts any bytes, also those that are no record and look like a short entry. */
function addEscaped(target: RowPack, source: RowPack, row: number): void {
  const at = begin(target, source, row, NO_ORIGIN, source.valueBytes(row));
  target.memory.put(at, source.memory, source.valueAt(row), source.valueBytes(row));
}

/** Adds a row with the source's key and a short head. Returns the offset after the head. */
function begin(target: RowPack, source: RowPack, row: number, id: number, restBytes: number): number {
  const added = target.begin(source.keyBytes(row), HEAD_BYTES + restBytes);
  const { bytes, words } = target.memory;
  const at = copyBytes(source.memory.bytes, row + ROW_HEAD_BYTES, source.valueAt(row), bytes, added + ROW_HEAD_BYTES);
  bytes[at] = LEAN;
  words.setInt32(at + 1, id, true);
  return at + HEAD_BYTES;
}

/** The offset after the writer and the media type; undefined if they are not worth an origin. */
function afterSharedNames(bytes: Uint8Array, writerAt: number): number | undefined {
  const writerBytes = bytes[writerAt] ?? NAME_BYTES_LIMIT;
  const typeAt = writerAt + 1 + writerBytes;
  const typeBytes = bytes[typeAt] ?? NAME_BYTES_LIMIT;
  if (writerBytes >= NAME_BYTES_LIMIT || typeBytes >= NAME_BYTES_LIMIT) return undefined;
  const hasMetadata = (writerBytes > 0 && bytes[typeAt - 1] === FACTS_END) || bytes[typeAt + typeBytes] === QUOTE;
  return hasMetadata ? undefined : typeAt + 1 + typeBytes;
}

/** Whether the varint before `valueAt` is the one that `join` would write. The record is short, so it has one or two bytes. */
function isLengthOfRest(bytes: Uint8Array, lengthAt: number, valueAt: number, end: number): boolean {
  const length = end - valueAt;
  if (length < 0 || valueAt - lengthAt !== varintBytes(length)) return false;
  return length < 0x80 ? bytes[lengthAt] === length : (bytes[lengthAt]! & 0x7f) + (bytes[lengthAt + 1]! << 7) === length;
}

function offsets(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, i) => first + i);
}
