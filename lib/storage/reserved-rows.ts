/** Detects the rows of collections and of the databases 1 to 15, which need the extended format (folder.ts). */
import { ENTRY, prefixEnd } from "../core/data/layout.ts";
import { RESERVED } from "../core/data/reserved-keys.ts";
import type { StorageBatch, StorageReader } from "../core/ports.ts";
import { readPastDamage } from "../core/rows/walk.ts";
import { ROW_HEAD_BYTES, RowPack } from "../core/rows/row-pack.ts";

const PREFIX = ENTRY + RESERVED;

export function holdsReservedRows(storage: StorageReader): boolean {
  const { rows, damaged } = readPastDamage(storage, PREFIX, prefixEnd(PREFIX), 1);
  return rows.length > 0 || damaged !== undefined;
}

export function writesReservedRows(batch: StorageBatch): boolean {
  if (!(batch instanceof RowPack)) return [...batch].some(({ key }) => key.startsWith(PREFIX));
  // One byte rules out nearly every row, without building its key.
  for (let row = 0; row < batch.end; row = batch.after(row))
    if (batch.memory.bytes[row + ROW_HEAD_BYTES + 1] === PREFIX.charCodeAt(1) && batch.keyOf(row).startsWith(PREFIX)) return true;
  return false;
}
