/**
 * Up to 0.3.0, the data file's index had one row for each dot. A compaction copies those rows into a new file, which groups them in blocks
 * (../row-format/index-block.ts). Converting in place would need less room, but a kill would leave a mixture of both.
 */
import { ENTRY, INDEX, prefixEnd } from "../../core/data/layout.ts";
import { ConcordError } from "../../core/errors.ts";
import { kindOfKey, prefixOf } from "../../core/partitions/partition-rows.ts";
import { allPartitions, PARTITIONS_MAX } from "../../core/partitions/slots.ts";
import type { Storage, StorageKey } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { pageOf, rowsIn, type Row } from "../../core/rows/walk.ts";
import { damagedStore } from "../failure.ts";
import { isBlockKey, isIndexKey } from "../row-format/index-block.ts";
import { recordOf } from "../row-format/short-entry.ts";
import { isOriginKey, Origins } from "../row-format/origins.ts";
import type { CompactableStorage } from "../lmdb/compaction.ts";

export async function groupIndex(file: CompactableStorage, folder: string, onRewrite: () => void): Promise<void> {
  if (!hasRowPerDot(file.stored())) return;
  onRewrite();
  try {
    await file.compact(new AbortController().signal, undefined, withWholeEntries(file.stored()));
  } catch (error) {
    // A copy without the damaged record could take its key for deleted. A rescue guards against that.
    if (error instanceof DamagedRecordError) throw damagedStore(folder, error.message, error);
    if (!(error instanceof ConcordError) || error.code !== "disk-full") throw error;
    const message = `the data file of an old release must be converted once, and ${error.message}. Nothing is lost: make room, and try again`;
    throw new ConcordError("disk-full", message, { cause: error });
  }
}

/** A file never has both forms, so the first intact row of any store's index decides. */
function hasRowPerDot(stored: Storage): boolean {
  for (const store of ["", ...allPartitions(PARTITIONS_MAX).map(prefixOf)]) {
    for (const row of rowsIn(stored, store + INDEX, store + prefixEnd(INDEX), false, () => 1)) {
      if (!(row instanceof DamagedRecordError) && (isIndexKey(row.key) || isBlockKey(row.key))) return isIndexKey(row.key);
    }
  }
  return false;
}

/** 0.4.0 to 0.13.0 wrote short entries beside the old index, until their own conversion had succeeded. */
function withWholeEntries(stored: Storage): Storage {
  const origins = new Origins(stored, false);
  function* rows(from: StorageKey, to: StorageKey, wanted: () => number): Generator<Row> {
    for (const row of rowsIn(stored, from, to, false, wanted)) {
      if (isOriginKey(row.key)) continue;
      if (row instanceof DamagedRecordError) throw row;
      const value = kindOfKey(row.key) === ENTRY.charCodeAt(0) ? recordOf(row.key, row.value, origins) : row.value;
      // A rescue keeps an entry whose origin is lost, and must still succeed. The index names that key to the scrub.
      if (value instanceof Uint8Array) yield { key: row.key, value };
    }
  }
  return { ...stored, range: (from, to, limit) => pageOf((wanted) => rows(from, to, wanted), limit) };
}
