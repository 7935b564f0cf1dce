/**
 * Finds the rows of a context with many gaps (core/rows/context-rows.ts). Version 0.8.0 would take them for damage, rebuild the store and
 * forget its deletions. So a folder or a backup is marked before it gets one. A folder loses the mark once they are gone.
 */
import { CONTEXT, POINT } from "../core/data/layout.ts";
import { ConcordError } from "../core/errors.ts";
import { prefixBytesOf, prefixOf } from "../core/partitions/partition-rows.ts";
import type { StorageBatch, StorageKey, StorageReader } from "../core/ports.ts";
import { CHUNK_KEY_BYTES, contextRowsIn } from "../core/rows/context-rows.ts";
import { RowPack } from "../core/rows/row-pack.ts";

const CONTEXT_CODE = CONTEXT.charCodeAt(0);
const POINT_CODE = POINT.charCodeAt(0);

/** A store, the context of its point, and the store of each partition. */
const PREFIXES = ["", POINT, ...Array.from({ length: 256 }, (_, partition) => prefixOf(partition))];

export function hasChunkRow(batch: StorageBatch): boolean {
  if (!(batch instanceof RowPack)) return Array.from(batch).some(({ key, value }) => value !== undefined && isChunkKey(key));
  // Iterating would copy every row.
  for (let row = 0; row < batch.end; row = batch.after(row)) {
    const kind = batch.kindOf(row);
    const mayBeChunk = (kind === CONTEXT_CODE || kind === POINT_CODE) && batch.keyBytes(row) >= CHUNK_KEY_BYTES;
    if (mayBeChunk && batch.valueBytes(row) >= 0 && isChunkKey(batch.keyOf(row))) return true;
  }
  return false;
}

/** A damaged row may be one. */
export function holdsChunkRows(reader: StorageReader): boolean {
  try {
    for (const prefix of PREFIXES) for (const { key } of contextRowsIn(reader, prefix)) if (isChunkKey(key)) return true;
    return false;
  } catch (error) {
    if (error instanceof ConcordError) return true;
    throw error;
  }
}

function isChunkKey(key: StorageKey): boolean {
  const at = key.startsWith(POINT) ? POINT.length : prefixBytesOf(key);
  return key.startsWith(CONTEXT, at) && key.length === at + CHUNK_KEY_BYTES;
}
