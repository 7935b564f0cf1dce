/**
 * Prepares a batch for LMDB: all records with their checksums (record.ts) in one buffer, and one `put` per row with a view of it.
 *
 * With a buffer, a key string and a native checksum for each row, a SET takes 14 % more CPU time on three nodes.
 */
import type { StorageKey } from "../../core/ports.ts";
import { ROW_HEAD_BYTES, type RowPack } from "../../core/rows/row-pack.ts";
import { CHECKSUM_BYTES, recordBytes, sealPack } from "./record.ts";

/** An open write transaction. */
export interface Puts {
  put(key: StorageKey, records: Uint8Array): unknown;
  remove(key: StorageKey): unknown;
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
  const packed: PackedKey = { bytes: pack.memory.bytes, at: 0, length: 0 };
  const key = packed as unknown as StorageKey;
  for (let row = 0; row < pack.end; row = pack.after(row)) {
    packed.at = row + ROW_HEAD_BYTES;
    packed.length = pack.keyBytes(row);
    if (pack.valueBytes(row) < 0) void database.remove(key);
    else void database.put(key, records.subarray(pack.valueAt(row) - CHECKSUM_BYTES, pack.after(row)));
  }
}
