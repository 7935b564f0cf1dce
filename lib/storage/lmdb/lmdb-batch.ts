/**
 * A batch as lmdb takes it: all records in one piece of memory, each behind its checksum (record.ts), and for each row one call that says where its
 * record lies.
 */
import type { StorageBatch, StorageKey } from "../../core/ports.ts";
import { ROW_HEAD_BYTES, RowPack } from "../../core/rows/row-pack.ts";
import { checkKey, CHECKSUM_BYTES, recordBytes, sealInto, sealPack } from "./record.ts";

/** A transaction under way. */
export interface Puts {
  put(key: StorageKey, records: Uint8Array): unknown;
  remove(key: StorageKey): unknown;
}

export interface SealedBatch {
  readonly batch: StorageBatch;
  readonly records: Buffer & Piece;
}

/** What lmdb's `put` looks at when it is given a buffer: only this part of it is the value. */
interface Piece {
  start?: number;
  end?: number;
}

/** A key that lies in a pack. One object stands for all of a batch, because `put` looks at it at once. */
export interface PackedKey {
  readonly bytes: Buffer;
  at: number;
  length: number;
}

/** What the records take, of memory that may be larger. */
export function recordsBytes({ batch, records }: SealedBatch): number {
  return batch instanceof RowPack ? batch.contentBytes + CHECKSUM_BYTES * batch.length : records.length;
}

/** Of each record that may take pages of its own, its bytes. */
export function largeRecords({ batch }: SealedBatch): number[] {
  const large: number[] = [];
  for (const { value } of batch) if (value !== undefined && value.length > SHARED_BYTES_MAX) large.push(recordBytes(value));
  return large;
}

/** Somewhat less than half a page: lmdb wants two rows on each. */
const SHARED_BYTES_MAX = 1_900;

export function prepareBatch(batch: StorageBatch): SealedBatch {
  return { batch, records: batch instanceof RowPack ? sealPack(batch) : sealAll(batch) };
}

/** Memory of its own, for lmdb counts from the beginning of what a buffer is a part of. */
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
  records.end = 0;
  for (const { key, value } of batch) {
    if (value === undefined) {
      void database.remove(key);
      continue;
    }
    records.start = records.end;
    records.end += recordBytes(value);
    void database.put(key, records);
  }
}

function putPack(database: Puts, pack: RowPack, records: Buffer & Piece): void {
  const packed: PackedKey = { bytes: pack.memory.bytes, at: 0, length: 0 };
  const key = packed as unknown as StorageKey;
  for (let row = 0; row < pack.end; row = pack.after(row)) {
    packed.at = row + ROW_HEAD_BYTES;
    packed.length = pack.keyBytes(row);
    records.start = pack.valueAt(row) - CHECKSUM_BYTES;
    records.end = pack.after(row);
    if (pack.valueBytes(row) < 0) void database.remove(key);
    else void database.put(key, records);
  }
}
