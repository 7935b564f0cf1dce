/** Opens the stores of a partitioned node. Each copy is checked, and rebuilt if necessary, like a single store. */
import type { Partition } from "../data/placement.ts";
import { ConcordError } from "../errors.ts";
import type { Storage } from "../ports.ts";
import { readPastDamage, valueAt } from "../rows/walk.ts";
import { StoreBudget } from "../store/budget.ts";
import { openStore } from "../store/store-open.ts";
import type { StoreOptions } from "../store/store.ts";
import { hasCopies } from "./detect.ts";
import {
  copyAt,
  decodeCopy,
  decodeMode,
  encodeCopy,
  encodeMode,
  NOTE,
  MODE,
  ROWS_END,
  TABLE,
  type CopyRecord,
  type RingMode,
} from "./partition-rows.ts";
import { PartitionStores, type OpenedCopy } from "./partition-stores.ts";
import { PrefixedStorage } from "./prefixed-storage.ts";
import { allPartitions, COPIES_DEFAULT } from "./slots.ts";

export interface OpenedPartitions {
  readonly stores: PartitionStores;
  /** The copies that were rebuilt from their entries, each with the reason. */
  readonly rebuilt: ReadonlyMap<Partition, string>;
  /** The copies whose damage was fixed without a rebuild. */
  readonly healed: ReadonlyMap<Partition, string>;
}

/** Throws like `openStore`, and `invalid` if the storage has another number of partitions. */
export async function openPartitions(
  storage: Storage,
  given: StoreOptions,
  partitions: number,
  firstCopies = COPIES_DEFAULT,
): Promise<OpenedPartitions> {
  const options = { ...given, budget: new StoreBudget(partitions, given.recentDeletionsMax) };
  const mode = { partitions, copies: firstCopies };
  const stored = storedMode(storage);
  if (stored !== undefined && stored.partitions !== partitions && hasCopies(storage))
    throw new ConcordError("invalid", `the data is divided into ${stored.partitions} partitions, and cannot be opened with ${partitions}`);
  if (stored?.partitions !== partitions || stored.copies !== firstCopies) await storage.write([{ key: MODE, value: encodeMode(mode) }]);
  const copies: OpenedCopy[] = [];
  const rebuilt = new Map<Partition, string>();
  const healed = new Map<Partition, string>();
  for (const partition of allPartitions(partitions)) {
    const view = new PrefixedStorage(storage, partition);
    const record = await recordOf(storage, view);
    if (record === undefined) continue;
    // The remaining rows of a half-dropped copy disagree with its totals, which is no damage.
    const opened = record.state === "dropping" ? undefined : await openStore(view, options);
    copies.push({ partition, store: opened?.store, ...record });
    if (opened?.rebuilt !== undefined) rebuilt.set(partition, opened.rebuilt);
    if (opened?.healed !== undefined) healed.set(partition, opened.healed);
  }
  // A damaged table is received again from the peers.
  const [table, note] = [TABLE, NOTE].map((key) => valueAt(storage, key)).map((row) => (row === "damaged" ? undefined : row));
  return { stores: new PartitionStores(storage, options, { mode, table, note, copies }), rebuilt, healed };
}

/** Undefined if the storage is not partitioned, or if the row is damaged. */
export function storedMode(storage: Storage): RingMode | undefined {
  const row = valueAt(storage, MODE);
  return row === undefined || row === "damaged" ? undefined : decodeMode(row);
}

/** Rows without a readable state may be incomplete, so they count as `filling`. */
async function recordOf(storage: Storage, view: PrefixedStorage): Promise<CopyRecord | undefined> {
  const key = copyAt(view.partition);
  const row = valueAt(storage, key);
  if (row !== undefined && row !== "damaged") return decodeCopy(row);
  const { rows, damaged } = readPastDamage(view, "", ROWS_END, 1);
  if (row === undefined && rows.length === 0 && damaged === undefined) return undefined;
  const record: CopyRecord = { state: "filling", detail: "" };
  await storage.write([{ key, value: encodeCopy(record) }]);
  return record;
}
