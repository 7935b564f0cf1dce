/**
 * Prepares a batch for LMDB: all records with their checksums (record.ts) in one buffer, and one `put` per row with a view of it.
 *
 * With a buffer, a key string and a native checksum for each row, a SET takes 14 % more CPU time on three nodes.
 */
import type { StorageBatch, StorageKey } from "../../core/ports.ts";
import { ROW_HEAD_BYTES, RowPack } from "../../core/rows/row-pack.ts";
import { checkKey, CHECKSUM_BYTES, recordBytes, sealInto, sealPack } from "./record.ts";

/** An open write transaction. */
export interface Puts {
  put(key: StorageKey, records: Uint8Array): unknown;
  remove(key: StorageKey): unknown;
}

export interface SealedBatch {
  readonly batch: StorageBatch;
  readonly records: Buffer;
}

/** A key inside a pack. One object serves a whole batch, because `put` reads it immediately. */
export interface PackedKey {
  readonly bytes: Buffer;
  at: number;
  length: number;
}

/** The size of the records. Their buffer may be larger. */
export function recordsBytes({ batch, records }: SealedBatch): number {
  return batch instanceof RowPack ? batch.contentBytes + CHECKSUM_BYTES * batch.length : records.length;
}

/** The sizes of the records that may need overflow pages. */
export function largeRecords({ batch }: SealedBatch): number[] {
  const large: number[] = [];
  for (const { value } of batch) if (value !== undefined && value.length > SHARED_BYTES_MAX) large.push(recordBytes(value));
  return large;
}

/** Just under half of the smallest page, because LMDB puts at least two rows on a page. */
const SHARED_BYTES_MAX = 1_900;

export function prepareBatch(batch: StorageBatch): SealedBatch {
  return { batch, records: batch instanceof RowPack ? sealPack(batch) : sealAll(batch) };
}

function sealAll(batch: StorageBatch): Buffer {
  let bytes = 0;
  for (const { key, value } of batch) {
    checkKey(key);
    if (value !== undefined) bytes += recordBytes(value);
  }
  const records = Buffer.allocUnsafeSlow(bytes);
  let end = 0;
  for (const { key, value } of batch) if (value !== undefined) end = sealInto(records, end, key, value);
  return records;
}

export function putAll(database: Puts, { batch, records }: SealedBatch): void {
  if (batch instanceof RowPack) return putPack(database, batch, records);
  let end = 0;
  for (const { key, value } of batch) {
    if (value === undefined) void database.remove(key);
    else void database.put(key, records.subarray(end, (end += recordBytes(value))));
  }
}

function putPack(database: Puts, pack: RowPack, records: Buffer): void {
  const packed: PackedKey = { bytes: pack.memory.bytes, at: 0, length: 0 };
  const key = packed as unknown as StorageKey;
  for (let row = 0; row < pack.end; row = pack.after(row)) {
    packed.at = row + ROW_HEAD_BYTES;
    packed.length = pack.keyBytes(row);
    if (pack.valueBytes(row) < 0) void database.remove(key);
    else void database.put(key, records.subarray(pack.valueAt(row) - CHECKSUM_BYTES, pack.after(row)));
  }
}
