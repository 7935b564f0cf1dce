/**
 * Encodes WAL records, and finds them after a crash. No I/O.
 *
 * A record holds one or more batches: a checksum of the rest, the record's length, the salt, the record number, and the rows. A row is the
 * key length, the value length plus one (0 removes the key), the key and the value. Records start at multiples of BLOCK_BYTES, so writing
 * one never rewrites a disk block of another.
 *
 * The file is reused, so stale bytes lie between the records. Three checks identify valid records. The salt is new at each opening and
 * secret, so no client value can pass as a record. Record numbers are consecutive. A torn record fails its checksum.
 */
import { crc32 } from "node:zlib";
import type { StorageBatch } from "../../core/ports.ts";
import { RowPack } from "../../core/rows/row-pack.ts";

/** The smallest unit that a disk is assumed to write. */
export const BLOCK_BYTES = 4_096;

/** Checksum, length, salt, record number (a double). */
export const WAL_HEADER_BYTES = 4 + 4 + 8 + 8;

/** 64 bits. */
export type Salt = readonly [number, number];

export interface WalRecord {
  readonly number: number;
  /** Its offset in the file. */
  readonly at: number;
  readonly changes: RowPack;
}

type Batches = readonly StorageBatch[];

/** Rounds up to a multiple of BLOCK_BYTES. */
export function blockAfter(bytes: number): number {
  return Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES;
}

/** Encodes a record into `target`, which must be large enough, and returns the used part. Keys and values must be within the storage limits. */
export function encodeWalRecord(target: Buffer, number: number, salt: Salt, batches: Batches): Buffer {
  let at = WAL_HEADER_BYTES;
  for (const batch of batches) {
    const { memory, end } = RowPack.of(batch);
    at += memory.bytes.copy(target, at, 0, end);
  }
  const record = target.subarray(0, at);
  record.writeUInt32LE(at, 4);
  record.writeUInt32LE(salt[0], 8);
  record.writeUInt32LE(salt[1], 12);
  record.writeDoubleLE(number, 16);
  record.writeUInt32LE(crc32(record.subarray(4)), 0);
  return record;
}

/** All complete records with this salt, sorted by number. */
export function findWalRecords(wal: Buffer, salt: Salt): WalRecord[] {
  const records: WalRecord[] = [];
  for (let at = 0; at + WAL_HEADER_BYTES <= wal.length; at += BLOCK_BYTES) {
    const record = wholeRecordAt(wal, at, salt);
    if (record !== undefined) records.push({ number: record.readDoubleLE(16), at, changes: RowPack.in(record.subarray(WAL_HEADER_BYTES)) });
  }
  return records.sort((a, b) => a.number - b.number);
}

/**
 * Whether a record after number `last` was begun, and is not whole. A crash may have torn it before it was acknowledged, or the disk may
 * have damaged it afterwards. Damage to its salt or its number shows when the checksum fits with the expected ones.
 */
export function hasBrokenRecord(wal: Buffer, salt: Salt, last: number): boolean {
  const expected = encodeWalRecord(Buffer.alloc(WAL_HEADER_BYTES), last + 1, salt, []);
  for (let at = 0; at + WAL_HEADER_BYTES <= wal.length; at += BLOCK_BYTES) {
    const hasSalt = wal.compare(expected, 8, 16, at + 8, at + 16) === 0;
    const number = wal.readDoubleLE(at + 16);
    if (hasSalt && number > last) return true;
    if (!hasSalt && number !== last + 1) continue;
    const length = wal.subarray(at + 4, at + 8);
    const rows = wal.subarray(at + WAL_HEADER_BYTES, at + length.readUInt32LE());
    if (crc32(rows, crc32(expected.subarray(8), crc32(length))) === wal.readUInt32LE(at)) return true;
  }
  return false;
}

/** The salt of the last opening that wrote a record. Each begins at the start of the file, where no client value can lie. */
export function firstSalt(wal: Buffer): Salt {
  return wal.length < WAL_HEADER_BYTES ? [0, 0] : [wal.readUInt32LE(8), wal.readUInt32LE(12)];
}

function wholeRecordAt(wal: Buffer, at: number, salt: Salt): Buffer | undefined {
  if (wal.readUInt32LE(at + 8) !== salt[0] || wal.readUInt32LE(at + 12) !== salt[1]) return undefined;
  const bytes = wal.readUInt32LE(at + 4);
  if (bytes < WAL_HEADER_BYTES || bytes > wal.length - at) return undefined;
  const record = wal.subarray(at, at + bytes);
  return crc32(record.subarray(4)) === record.readUInt32LE(0) ? record : undefined;
}
