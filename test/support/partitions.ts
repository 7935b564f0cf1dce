/** The stores of a partitioned node on any storage, without a replica. */
import { DEFAULT_DIGEST_KEY } from "../../lib/core/data/digest.ts";
import { openPartitions, type OpenedPartitions } from "../../lib/core/partitions/open-partitions.ts";
import type { PartitionStores } from "../../lib/core/partitions/partition-stores.ts";
import { allPartitions } from "../../lib/core/partitions/slots.ts";
import type { Storage } from "../../lib/core/ports.ts";
import type { StoreOptions } from "../../lib/core/store/store.ts";
import { createRandom } from "./deterministic.ts";
import { json } from "./stores.ts";

let seed = 0;

export function storeOptions(name = "a"): StoreOptions {
  return { name, digestKey: DEFAULT_DIGEST_KEY, random: createRandom(++seed), recentDeletionsMax: 1000 };
}

export function reopen(storage: Storage, partitions: number): Promise<OpenedPartitions> {
  return openPartitions(storage, storeOptions(), partitions);
}

/** A node with a ready copy of every partition. */
export async function createPartitions(storage: Storage, partitions: number): Promise<PartitionStores> {
  const { stores } = await reopen(storage, partitions);
  for (const partition of allPartitions(partitions)) stores.create(partition, "ready");
  await persist(stores);
  return stores;
}

export async function persist(stores: PartitionStores): Promise<void> {
  await stores.storage.write(stores.takeChanges());
  stores.markDurable();
}

export function put(stores: PartitionStores, key: string, text = "1"): void {
  stores.get(stores.partitionOf(key))!.put(key, json(text), 1_000);
}

export function keysUpTo(count: number): string[] {
  return Array.from({ length: count }, (_, n) => `key${n}`);
}
