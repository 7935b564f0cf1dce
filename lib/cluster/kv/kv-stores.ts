/** Tells the Kv where a key's rows are: in the node's only store, or in its copy of the key's partition. */
import { keyFromBytes, type EntryKey } from "../../core/data/layout.ts";
import type { Partition } from "../../core/data/placement.ts";
import { ownerOf } from "../../core/data/reserved-keys.ts";
import type { Totals } from "../../core/data/tally.ts";
import { ConcordError } from "../../core/errors.ts";
import { MergedReader, type RangeReader } from "../../core/partitions/merged-reader.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { Storage } from "../../core/ports.ts";
import type { Store, StoreOptions } from "../../core/store/store.ts";

export interface KvStores {
  readonly options: StoreOptions;
  /** All open stores, including the copies that are moving. */
  all(): readonly Store[];
  /** Whether clients can read the key on this node. */
  isHere(key: EntryKey): boolean;
  /** The store of a key, and of its members. Throws `elsewhere` unless `isHere`. */
  storeOf(key: EntryKey): Store;
  /** The durable rows of that store. Throws `elsewhere` unless `isHere`. */
  readerOf(key: EntryKey): RangeReader;
  /** The stores that serve clients; or those of the given partitions, which throws `elsewhere` if one of them does not. */
  serving(partitions?: readonly Partition[]): readonly Store[];
  /** The durable rows of the same stores, in one order. Use it only until the next await. */
  merged(partitions?: readonly Partition[]): RangeReader;
  /** The sum of the durable totals of the same stores. */
  totals(partitions?: readonly Partition[]): Totals;
}

export function singleStore(store: Store, storage: Storage): KvStores {
  return {
    options: store.options,
    all: () => [store],
    isHere: () => true,
    storeOf: () => store,
    readerOf: () => storage,
    serving: () => [store],
    merged: () => storage,
    totals: () => store.durable,
  };
}

export function partitionedStores(stores: PartitionStores): KvStores {
  const servingPartitionOf = (key: EntryKey): Partition => {
    stores.clientRequests++;
    const partition = stores.partitionOf(key);
    if (stores.isServing(partition)) return partition;
    throw elsewhere(`the key ${JSON.stringify(keyFromBytes(ownerOf(key)))} is in partition ${partition}, which`);
  };
  const chosen = (partitions: readonly Partition[] | undefined): readonly Partition[] => {
    const missing = partitions?.find((partition) => !stores.isServing(partition));
    if (missing !== undefined) throw elsewhere(`partition ${missing}`);
    return partitions ?? stores.serving();
  };
  return {
    options: stores.options,
    all: () => stores.held().flatMap((partition) => stores.get(partition) ?? []),
    isHere: (key) => stores.isServing(stores.partitionOf(key)),
    storeOf: (key) => stores.get(servingPartitionOf(key))!,
    readerOf: (key) => stores.storageOf(servingPartitionOf(key)),
    serving: (partitions) => chosen(partitions).map((partition) => stores.get(partition)!),
    merged(partitions) {
      stores.clientRequests++;
      return new MergedReader(chosen(partitions).map((partition) => stores.storageOf(partition)));
    },
    totals: (partitions) => stores.durableTotals(chosen(partitions)),
  };
}

function elsewhere(subject: string): ConcordError {
  return new ConcordError("elsewhere", `${subject} is stored on other nodes`);
}
