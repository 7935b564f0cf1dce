/**
 * Opens a node's data as one store, or as partitions. Data that is partitioned stays so, with or without the `copies` option. A single
 * store is converted if that option is given.
 */
import { META } from "../core/data/layout.ts";
import { ConcordError } from "../core/errors.ts";
import { hasPartitionRows, isPartitioned } from "../core/partitions/detect.ts";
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

/** Rejects with ConcordError: `invalid` if the options contradict the data, `disk-full`, or an error from opening a store. */
export async function openData(deps: OpenDataDeps, options: DataOptions): Promise<NodeData> {
  if (!isPartitioned(deps.storage) && options.copies === undefined) return openSingleStore(deps, options);
  const { openRingData } = await import("./ring/mode.ts");
  return openRingData(deps, options);
}

async function openSingleStore(deps: OpenDataDeps, options: DataOptions): Promise<NodeData> {
  const { storage, log, storeOptions } = deps;
  if (options.partitions !== undefined)
    throw new ConcordError("invalid", "--partitions only applies to a partitioned cluster: add --copies=3, or remove it");
  if (hasPartitionRows(storage)) {
    log.write("warn", "a conversion to partitions was interrupted, and is undone because --copies is not given; no data is lost");
    const { discardConversion } = await import("./ring/mode.ts");
    await discardConversion(storage);
  }
  const { store, rebuilt, healed } = await openStore(storage, storeOptions);
  for (const { level, text } of linesOfOpening(rebuilt, healed, store.quarantine.size)) log.write(level, text);
  return { store, isEmpty: store.count === 0, stampMs: stampOf(storage) };
}

export function stampOf(storage: StorageReader): number {
  const record = storage.get(META);
  return record === undefined ? 0 : decodeMeta(record).stamp.ms;
}
