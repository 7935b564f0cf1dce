/**
 * Finds the entries that older releases would misread: they take consumer groups for records, and hide binary keys or move them to the wrong
 * partition. A folder or a backup is marked before it gets one.
 */
import { ENTRY, type EntryKey } from "../core/data/layout.ts";
import { isBinaryKey, isGroupKey, RESERVED } from "../core/data/reserved-keys.ts";
import { kindOfKey, prefixBytesOf } from "../core/partitions/partition-rows.ts";
import type { StorageBatch, StorageChange } from "../core/ports.ts";
import { ROW_HEAD_BYTES, RowPack } from "../core/rows/row-pack.ts";

const ENTRY_CODE = ENTRY.charCodeAt(0);
const RESERVED_CODE = RESERVED.charCodeAt(0);

export function hasNewKindRow(batch: StorageBatch): boolean {
  if (!(batch instanceof RowPack)) return Array.from(batch).some(isNewKindRow);
  // Iterating would copy every row.
  const { bytes } = batch.memory;
  for (let row = 0; row < batch.end; row = batch.after(row)) {
    const keyAt = row + ROW_HEAD_BYTES + batch.prefixBytes(row) + ENTRY.length;
    const isReserved = batch.kindOf(row) === ENTRY_CODE && bytes[keyAt] === RESERVED_CODE;
    if (isReserved && batch.valueBytes(row) >= 0 && isNewKind(bytes.toString("latin1", keyAt, batch.valueAt(row)))) return true;
  }
  return false;
}

function isNewKindRow({ key, value }: StorageChange): boolean {
  return value !== undefined && kindOfKey(key) === ENTRY_CODE && isNewKind(key.slice(prefixBytesOf(key) + ENTRY.length));
}

function isNewKind(key: EntryKey): boolean {
  return isGroupKey(key) || isBinaryKey(key);
}
