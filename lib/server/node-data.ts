/** A node's data: a single store, or the partitions of a ring (ring/open-data.ts). modes.ts chooses between them. */
import { META } from "../core/data/layout.ts";
import type { RingMode } from "../core/partitions/partition-rows.ts";
import type { PartitionStores } from "../core/partitions/partition-stores.ts";
import type { Log, Storage, StorageReader } from "../core/ports.ts";
import { decodeMeta } from "../core/rows/store-records.ts";
import { openStore } from "../core/store/store-open.ts";
import type { Store, StoreOptions } from "../core/store/store.ts";
import type { DiskStorage } from "../storage/disk.ts";
import { linesOfOpening } from "./observability/log-lines.ts";
import type { NodeOptions } from "./options.ts";

export type NodeData = (
  | { readonly store: Store; readonly ring?: undefined }
  | { readonly store?: undefined; readonly ring: RingMode & { readonly stores: PartitionStores } }
) & {
  readonly isEmpty: boolean;
  /** The latest timestamp on disk. */
  readonly stampMs: number;
};

export interface OpenDataDeps {
  readonly storage: Storage;
  /** Undefined unless the storage is the data folder's. */
  readonly disk: DiskStorage | undefined;
  readonly log: Log;
  readonly storeOptions: StoreOptions;
}

export type DataOptions = Pick<NodeOptions, "copies" | "partitions" | "folder" | "mqtt">;

export async function openSingleStore({ storage, log, storeOptions }: OpenDataDeps): Promise<NodeData> {
  const { store, rebuilt, healed } = await openStore(storage, storeOptions);
  for (const { level, text } of linesOfOpening(rebuilt, healed, store.quarantine.size)) log.write(level, text);
  return { store, isEmpty: store.count === 0, stampMs: stampOf(storage) };
}

export function stampOf(storage: StorageReader): number {
  const record = storage.get(META);
  return record === undefined ? 0 : decodeMeta(record).stamp.ms;
}
