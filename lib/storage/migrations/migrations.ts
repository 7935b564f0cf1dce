/**
 * Converts the layouts of earlier releases once, so that all other code knows one form (../FILES.md). A start, a restore and a rescue each
 * call `migrateFile`, replay the WAL, and call `migrateRows`, while they hold the folder's lock.
 *
 * The marker counts the migrations that are done, and is written last. So after a crash they all run again, and each must leave converted
 * data as it is. The format number cannot serve for this, because 0.13.0 raises it without converting.
 */
import { META } from "../../core/data/layout.ts";
import { PrefixedStorage } from "../../core/partitions/prefixed-storage.ts";
import { allPartitions, PARTITIONS_MAX } from "../../core/partitions/slots.ts";
import type { Storage, StorageChange, StorageReader } from "../../core/ports.ts";
import { valueAt } from "../../core/rows/walk.ts";
import { migratedOf, setMigrated } from "../folder.ts";
import type { CompactableStorage } from "../lmdb/compaction.ts";
import { splitContexts } from "./context-chunks.ts";
import { moveExpiryRows } from "./derived-deadlines.ts";
import { dropEndedValues } from "./ended-values.ts";
import { groupIndex } from "./index-blocks.ts";
import { countRemoved } from "./removed-count.ts";
import { dropRestoreMark } from "./restore-mark.ts";

interface Migration {
  /** Converts the data file. This precedes the WAL's replay, which writes to the file in today's form. */
  readonly file?: (file: CompactableStorage, folder: string, onRewrite: () => void) => Promise<void>;
  /** The changes for one store. They are written in one batch. */
  readonly rows?: (store: StorageReader, folder: string) => StorageChange[] | Promise<StorageChange[]>;
}

/** Only append to this list, because folders record their position in it. */
const MIGRATIONS: readonly Migration[] = [
  { file: groupIndex },
  { rows: splitContexts },
  { rows: dropRestoreMark },
  { rows: countRemoved },
  { rows: dropEndedValues },
  { rows: moveExpiryRows },
];

/** `onRewrite` is called before a conversion that takes as long as a compaction. Rejects with ConcordError. */
export async function migrateFile(folder: string, storage: CompactableStorage, onRewrite = (): void => undefined): Promise<void> {
  for (const { file } of MIGRATIONS.slice(await migratedOf(folder))) await file?.(storage, folder, onRewrite);
}

/** Rejects with the storage's error. */
export async function migrateRows(folder: string, storage: Storage): Promise<void> {
  const due = MIGRATIONS.slice(await migratedOf(folder));
  const stores = due.length === 0 ? [] : storesIn(storage);
  for (const { rows } of due) {
    for (const store of stores) {
      const changes = (await rows?.(store, folder)) ?? [];
      if (changes.length > 0) await store.write(changes);
    }
  }
  // This also lowers the count of a later release, whose further migrations must convert what this one writes.
  await setMigrated(folder, MIGRATIONS.length);
}

/** A store without readable totals needs no conversion, because it is rebuilt from its entries. */
function storesIn(storage: Storage): Storage[] {
  const copies = allPartitions(PARTITIONS_MAX).map((partition) => new PrefixedStorage(storage, partition));
  return [storage, ...copies].filter((store) => valueAt(store, META) instanceof Uint8Array);
}
