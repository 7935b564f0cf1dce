/**
 * A stored record: a four-byte checksum, then the value.
 *
 * LMDB has no checksums, and repair would spread a corrupt value to other nodes. The checksum covers the key too, so it detects a flipped
 * bit, a torn value, and a record that a stray page write has moved to another key.
 *
 * CRC-32 detects every burst error of up to 32 bits and is built into Node.js. It does not protect against tampering. Keys and short values
 * are summed in JavaScript, because a native call costs as much as about 80 bytes.
 */
import { crc32 } from "node:zlib";
import { DamagedRecordError, printableKey } from "../../core/rows/damaged.ts";
import { assert } from "../../core/errors.ts";
import type { Memory } from "../../core/data/byte-views.ts";
import { uint32At } from "../../core/data/bytes.ts";
import type { Storage, StorageBatch, StorageKey, StoragePage } from "../../core/ports.ts";
import { ROW_HEAD_BYTES, RowPack } from "../../core/rows/row-pack.ts";

/** A storage of such records. */
export interface KeyedStorage extends Storage {
  /** Like `range`, but the values may be empty, and are then neither read nor checked. */
  keys?(from: StorageKey, to: StorageKey, limit: number): StoragePage;
}

/** LMDB's key limit with 4 kB pages, minus a margin for later formats. */
export const STORAGE_KEY_BYTES_MAX = 1_900;

export const CHECKSUM_BYTES = 4;

/** Twice the limit for one entry, and below the 16 MiB at which lmdb returns its own memory instead of a copy. */
export const VALUE_BYTES_MAX = 16 * 1024 * 1024 - 1 - CHECKSUM_BYTES;

const NATIVE_FROM_BYTES = 80;
const TABLE = createTable();
const ONE_BYTE_CHARS = /^[\x00-\xff]*$/;

/** Returns a new record, so the caller may reuse its buffer. */
export function seal(key: StorageKey, value: Uint8Array): Buffer {
  const record = Buffer.allocUnsafe(recordBytes(value));
  putChecksum(record, 0, checksum(key, value));
  record.set(value, CHECKSUM_BYTES);
  return record;
}

/** The size of the record for this value. */
export function recordBytes(value: Uint8Array): number {
  if (value.length > VALUE_BYTES_MAX) throwInvalid(`a stored value has ${value.length} bytes; the limit is ${VALUE_BYTES_MAX}`);
  return CHECKSUM_BYTES + value.length;
}

/** Makes records of all rows of a pack, keeping each value at its offset. Each checksum overwrites the end of its key, so read the keys from the pack. */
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

/** Processes four bytes per step, which beats a native call up to a few hundred bytes. */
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

/** Returns a view of the value. Throws DamagedRecordError. */
export function unseal(key: StorageKey, record: Uint8Array): Uint8Array {
  const value = valueIn(key, record);
  if (value === undefined) throw new DamagedRecordError(key);
  return value;
}

/** Undefined if the record is damaged, or belongs to another key. */
export function valueIn(key: StorageKey, record: Uint8Array): Uint8Array | undefined {
  if (record.length < CHECKSUM_BYTES) return undefined;
  const value = record.subarray(CHECKSUM_BYTES);
  return storedChecksum(record) === checksum(key, value) ? value : undefined;
}

export function checkKey(key: StorageKey): void {
  if (key.length > 0 && key.length <= STORAGE_KEY_BYTES_MAX) return;
  throwInvalid(`a storage key has ${key.length} bytes, not 1 to ${STORAGE_KEY_BYTES_MAX}`);
}

/** The checks of `seal`, for a storage that does not use checksums. */
export function checkRows(batch: StorageBatch): void {
  if (!(batch instanceof RowPack)) {
    for (const { key, value } of batch) checkRow(key, value);
    return;
  }
  for (let row = 0; row < batch.end; row = batch.after(row)) {
    const keyBytes = batch.keyBytes(row);
    if (keyBytes === 0 || keyBytes > STORAGE_KEY_BYTES_MAX || batch.valueBytes(row) > VALUE_BYTES_MAX)
      throwInvalid("the key or value of a packed row is too long");
  }
}

function checkRow(key: StorageKey, value: Uint8Array | undefined): void {
  checkKey(key);
  if (!isBytes(key)) throwInvalid(`the storage key ${printableKey(key)} must have one byte per character`);
  if (value !== undefined && value.length > VALUE_BYTES_MAX)
    throwInvalid(`a stored value has ${value.length} bytes; the limit is ${VALUE_BYTES_MAX}`);
}

/** Short keys use a loop, because calling the regular expression costs as much as about 60 characters. */
function isBytes(key: StorageKey): boolean {
  if (key.length > 64) return ONE_BYTE_CHARS.test(key);
  let seen = 0;
  for (let i = 0; i < key.length; i++) seen |= key.charCodeAt(i);
  return seen <= 255;
}

export function checkLimit(limit: number): void {
  if (!Number.isSafeInteger(limit) || limit < 0) throwInvalid(`invalid row limit for a range: ${limit}`);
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
  if (seen > 255) throwInvalid(`the storage key ${printableKey(key)} must have one byte per character`);
  if (value.length >= NATIVE_FROM_BYTES) return crc32(value, ~sum >>> 0) | 0;
  for (let at = 0; at < value.length; at++) sum = (sum >>> 8) ^ TABLE[(sum ^ value[at]!) & 255]!;
  return ~sum;
}

/** Like `assert`, but the caller builds the message only on failure. */
function throwInvalid(message: string): never {
  assert(false, message);
}

/** Slicing-by-4 tables for the reflected CRC-32 polynomial, as used by zlib. */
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
