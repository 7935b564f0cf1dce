/**
 * Range reads that continue past a damaged row. The storage rejects a whole page if one row is damaged, so the rows before that row are
 * read again, and the next read starts after it.
 */
import { DamagedRecordError } from "./damaged.ts";
import { ConcordError } from "../errors.ts";
import type { StorageKey, StorageReader } from "../ports.ts";

export interface ReadRows {
  readonly rows: readonly { readonly key: StorageKey; readonly value: Uint8Array }[];
  /** The key of a damaged row that follows `rows`. */
  readonly damaged: StorageKey | undefined;
  /** Where to continue; undefined at the end. */
  readonly next: StorageKey | undefined;
}

/** Reads up to `limit` rows, and stops at a damaged one. */
export function readPastDamage(reader: StorageReader, from: StorageKey, to: StorageKey, limit: number): ReadRows {
  try {
    return readRows(reader, from, to, limit);
  } catch (error) {
    if (!(error instanceof DamagedRecordError)) throw error;
    const { key } = error;
    // If rows come in the wrong order, the storage itself is broken.
    if (key < from) throw new ConcordError("damaged", "the stored records are out of order", { cause: error });
    if (key >= to) return readRows(reader, from, to, limit);
    const before = readRows(reader, from, key, limit);
    if (before.next !== undefined) return before;
    const next = key + "\0";
    // A newer value may be waiting to be written.
    const value = valueAt(reader, key);
    if (value === "damaged") return { rows: before.rows, damaged: key, next };
    return { rows: value === undefined ? before.rows : [...before.rows, { key, value }], damaged: undefined, next };
  }
}

/** Returns the value, or "damaged". */
export function valueAt(reader: StorageReader, key: StorageKey): Uint8Array | "damaged" | undefined {
  try {
    return reader.get(key);
  } catch (error) {
    if (error instanceof DamagedRecordError) return "damaged";
    throw error;
  }
}

function readRows(reader: StorageReader, from: StorageKey, to: StorageKey, limit: number): ReadRows {
  const { rows, more } = reader.range(from, to, limit);
  return { rows, damaged: undefined, next: more ? rows[rows.length - 1]!.key + "\0" : undefined };
}
