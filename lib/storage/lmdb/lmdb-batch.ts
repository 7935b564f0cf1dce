/**
 * Prepares a batch for LMDB: all records with their checksums (record.ts) in one buffer, and one `put` per row with a view of it.
 *
 * With a buffer, a key string and a native checksum for each row, a SET takes 14 % more CPU time on three nodes.
 */
import { ROW_HEAD_BYTES, type RowPack } from "../../core/rows/row-pack.ts";
import { CHECKSUM_BYTES, recordBytes, sealPack } from "./record.ts";

/** An open write transaction. The key encoder in lmdb.ts copies a key straight from its pack. */
export interface Puts {
  put(key: PackedKey, records: Uint8Array): unknown;
  remove(key: PackedKey): unknown;
}

export interface SealedBatch {
  readonly pack: RowPack;
  readonly records: Buffer;
}

/** A key inside a pack. One object serves a whole batch, because `put` reads it immediately. */
export interface PackedKey {
  readonly bytes: Buffer;
  at: number;
  length: number;
}

/** The size of the records. Their buffer may be larger. */
export function recordsBytes({ pack }: SealedBatch): number {
  return pack.contentBytes + CHECKSUM_BYTES * pack.length;
}

/** The sizes of the records that may need overflow pages. */
export function largeRecords({ pack }: SealedBatch): number[] {
  const large: number[] = [];
  for (const { value } of pack) if (value !== undefined && value.length > SHARED_BYTES_MAX) large.push(recordBytes(value));
  return large;
}

/** Just under half of the smallest page, because LMDB puts at least two rows on a page. */
const SHARED_BYTES_MAX = 1_900;

export function sealBatch(pack: RowPack): SealedBatch {
  return { pack, records: sealPack(pack) };
}

export function putAll(database: Puts, { pack, records }: SealedBatch): void {
  const key: PackedKey = { bytes: pack.memory.bytes, at: 0, length: 0 };
  for (let row = 0; row < pack.end; row = pack.after(row)) {
    key.at = row + ROW_HEAD_BYTES;
    key.length = pack.keyBytes(row);
    // The records have the pack's offsets, with each checksum written over the bytes before its value.
    if (pack.valueBytes(row) >= 0) database.put(key, records.subarray(pack.valueAt(row) - CHECKSUM_BYTES, pack.after(row)));
    else database.remove(key);
  }
}
