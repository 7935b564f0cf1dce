/**
 * A stored record: four bytes of checksum, then the value.
 *
 * The checksum covers the key and the value, so that three kinds of damage become one clear error instead of a wrong answer: a
 * flipped bit, a torn value, and a whole record that turns up under another key (a stray page write does that). lmdb has no
 * checksums of its own: after random bytes of a file were flipped, dozens of values came back wrong and nothing said so. And a
 * wrong value would not stay on this node: repair would carry it to the others.
 *
 * CRC-32, because it finds every burst of up to 32 bits and is in Node. Against malice it is nothing; who can write to the
 * data folder needs no forgery. The key is summed in JavaScript, and so is a short value: a native call costs as much as some 80 bytes.
 */
import { crc32 } from "node:zlib";
import { DamagedRecordError, printableKey } from "../../core/rows/damaged.ts";
import { assert } from "../../core/errors.ts";
import type { Memory } from "../../core/data/byte-views.ts";
import { uint32At } from "../../core/data/bytes.ts";
import type { StorageBatch, StorageKey } from "../../core/ports.ts";
import { ROW_HEAD_BYTES, RowPack } from "../../core/rows/row-pack.ts";

/** The port's limit, and lmdb's on 4 KB pages, less what later formats may want of it. */
export const STORAGE_KEY_BYTES_MAX = 1_900;

export const CHECKSUM_BYTES = 4;

/** Twice what one key's siblings may hold, and below the 16 MiB from which lmdb hands out its own memory instead of a copy. */
export const VALUE_BYTES_MAX = 16 * 1024 * 1024 - 1 - CHECKSUM_BYTES;

const NATIVE_FROM_BYTES = 80;
const TABLE = createTable();
const ONE_BYTE_CHARS = /^[\x00-\xff]*$/;

/** The record to store: a copy, so that the caller may use its buffer again. */
export function seal(key: StorageKey, value: Uint8Array): Buffer {
  const record = Buffer.allocUnsafe(recordBytes(value));
  sealInto(record, 0, key, value);
  return record;
}

/** Bytes of the record that holds a value. */
export function recordBytes(value: Uint8Array): number {
  if (value.length > VALUE_BYTES_MAX) refuse(`a stored value has ${value.length} bytes, at most ${VALUE_BYTES_MAX}`);
  return CHECKSUM_BYTES + value.length;
}

/** Puts the record at `start`, where there is room for it, and returns where it ends. */
export function sealInto(bytes: Buffer, start: number, key: StorageKey, value: Uint8Array): number {
  const at = start + CHECKSUM_BYTES;
  if (value.length >= NATIVE_FROM_BYTES) bytes.set(value, at);
  else for (let i = 0; i < value.length; i++) bytes[at + i] = value[i]!;
  putChecksum(bytes, start, checksum(key, value));
  return at + value.length;
}

/**
 * The records of all rows of a pack, each value at the place that it has there. Its checksum stands before it, over the end of the key: so the keys are to be
 * taken from the pack.
 */
export function sealPack(pack: RowPack): Buffer {
  checkRows(pack);
  const records = Buffer.allocUnsafeSlow(pack.end);
  pack.memory.bytes.copy(records, 0, 0, pack.end);
  for (let row = 0; row < pack.end; row = pack.after(row)) {
    if (pack.valueBytes(row) < 0) continue;
    putChecksum(records, pack.valueAt(row) - CHECKSUM_BYTES, checksumIn(pack.memory, row + ROW_HEAD_BYTES, pack.after(row)));
  }
  return records;
}

/** Four bytes at a time, which is quicker than a native call up to some hundreds of them. */
function checksumIn(memory: Memory, from: number, end: number): number {
  if (end - from >= 4 * NATIVE_FROM_BYTES) return crc32(memory.view(from, end - from)) | 0;
  const { words } = memory;
  const table = TABLE;
  let sum = -1;
  let at = from;
  for (; at + 4 <= end; at += 4) {
    sum ^= words.getInt32(at, true);
    sum = table[768 + (sum & 255)]! ^ table[512 + ((sum >>> 8) & 255)]! ^ table[256 + ((sum >>> 16) & 255)]! ^ table[sum >>> 24]!;
  }
  for (; at < end; at++) sum = (sum >>> 8) ^ table[(sum ^ words.getUint8(at)) & 255]!;
  return ~sum;
}

/** The value inside a record: a view, not a copy. Throws DamagedRecordError. */
export function unseal(key: StorageKey, record: Uint8Array): Uint8Array {
  if (record.length < CHECKSUM_BYTES) throw new DamagedRecordError(key);
  const value = record.subarray(CHECKSUM_BYTES);
  if (storedChecksum(record) !== checksum(key, value)) throw new DamagedRecordError(key);
  return value;
}

/** The value inside a record that lies at the start of a buffer which is about to be used again: a copy. Throws DamagedRecordError. */
export function unsealCopy(key: StorageKey, buffer: Buffer, size: number): Uint8Array {
  if (size < CHECKSUM_BYTES) throw new DamagedRecordError(key);
  const value = Buffer.allocUnsafe(size - CHECKSUM_BYTES);
  buffer.copy(value, 0, CHECKSUM_BYTES, size);
  if (storedChecksum(buffer) !== checksum(key, value)) throw new DamagedRecordError(key);
  return value;
}

export function checkKey(key: StorageKey): void {
  if (key.length > 0 && key.length <= STORAGE_KEY_BYTES_MAX) return;
  refuse(`a storage key has ${key.length} bytes, not 1 to ${STORAGE_KEY_BYTES_MAX}`);
}

/** What `seal` checks, for an engine that does not seal. */
export function checkRows(batch: StorageBatch): void {
  if (!(batch instanceof RowPack)) {
    for (const { key, value } of batch) checkRow(key, value);
    return;
  }
  for (let row = 0; row < batch.end; row = batch.after(row)) {
    const keyBytes = batch.keyBytes(row);
    if (keyBytes === 0 || keyBytes > STORAGE_KEY_BYTES_MAX || batch.valueBytes(row) > VALUE_BYTES_MAX)
      refuse("a packed row has too long a key or value");
  }
}

function checkRow(key: StorageKey, value: Uint8Array | undefined): void {
  checkKey(key);
  if (!isBytes(key)) refuse(`the storage key ${printableKey(key)} is not one character a byte`);
  if (value !== undefined && value.length > VALUE_BYTES_MAX) refuse(`a stored value has ${value.length} bytes, at most ${VALUE_BYTES_MAX}`);
}

/** Short keys are gone through here, because to call the expression costs as much as some sixty characters. */
function isBytes(key: StorageKey): boolean {
  if (key.length > 64) return ONE_BYTE_CHARS.test(key);
  let seen = 0;
  for (let i = 0; i < key.length; i++) seen |= key.charCodeAt(i);
  return seen <= 255;
}

export function checkLimit(limit: number): void {
  if (!Number.isSafeInteger(limit) || limit < 0) refuse(`a range is limited to ${limit} rows`);
}

function putChecksum(bytes: Buffer, at: number, sum: number): void {
  bytes[at] = sum;
  bytes[at + 1] = sum >> 8;
  bytes[at + 2] = sum >> 16;
  bytes[at + 3] = sum >> 24;
}

function storedChecksum(record: Uint8Array): number {
  return uint32At(record, 0) | 0;
}

function checksum(key: StorageKey, value: Uint8Array): number {
  let sum = -1;
  let seen = 0;
  for (let index = 0; index < key.length; index++) {
    const code = key.charCodeAt(index);
    seen |= code;
    sum = (sum >>> 8) ^ (TABLE[(sum ^ code) & 255] ?? 0);
  }
  if (seen > 255) refuse(`the storage key ${printableKey(key)} is not one character a byte`);
  if (value.length >= NATIVE_FROM_BYTES) return crc32(value, ~sum >>> 0) | 0;
  for (let at = 0; at < value.length; at++) sum = (sum >>> 8) ^ TABLE[(sum ^ value[at]!) & 255]!;
  return ~sum;
}

/** As `assert`, for checks made once a record: the message is composed only when it is needed. */
function refuse(message: string): never {
  assert(false, message);
}

/** The remainders of all bytes under CRC-32's polynomial, reflected, as zlib and Ethernet use it; then those of each with one, two and three zeros behind it. */
function createTable(): Int32Array {
  const table = new Int32Array(4 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let remainder = byte;
    for (let bit = 0; bit < 8; bit++) remainder = remainder & 1 ? (remainder >>> 1) ^ 0xedb88320 : remainder >>> 1;
    table[byte] = remainder;
  }
  for (let at = 256; at < table.length; at++) table[at] = (table[at - 256]! >>> 8) ^ table[table[at - 256]! & 255]!;
  return table;
}
