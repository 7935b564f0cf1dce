/** 0.1.0 did not count the writes that were replaced or deleted, so its totals (core/rows/store-records.ts) lack their last number. */
import { META } from "../../core/data/layout.ts";
import { ConcordError } from "../../core/errors.ts";
import type { StorageChange, StorageReader } from "../../core/ports.ts";
import { decodeMeta, encodeMeta, type Meta } from "../../core/rows/store-records.ts";
import { intactContext } from "./context-chunks.ts";

export function countRemoved(store: StorageReader): StorageChange[] {
  const meta = oldMeta(store.get(META)!);
  if (meta === undefined) return [];
  // If the context is damaged, the numbers do not add up, and the store is rebuilt.
  const gone = Math.max(0, (intactContext(store)?.dotCount() ?? 0) - meta.count);
  return [{ key: META, value: encodeMeta({ ...meta, gone }) }];
}

/** Also for those who read a backup or a WAL before its migration. Undefined unless the record has the old layout. */
export function oldMeta(record: Uint8Array): Omit<Meta, "gone"> | undefined {
  try {
    return decodeMeta(Uint8Array.of(...record, 0));
  } catch (error) {
    if (error instanceof ConcordError) return undefined;
    throw error;
  }
}
