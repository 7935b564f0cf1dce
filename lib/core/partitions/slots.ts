/**
 * Maps keys to partitions. A key belongs to one of Redis Cluster's 16,384 slots, and a partition is a range of consecutive slots. Redis
 * Cluster clients can therefore compute a key's partition themselves.
 *
 * If a key contains a hash tag, as in `cart:{7}:items`, only the tag is hashed. Keys with the same tag are stored together.
 */
import type { EntryKey } from "../data/layout.ts";
import type { Partition } from "../data/placement.ts";
import { userKeyOf } from "../data/reserved-keys.ts";
import { partitionOfSlot, slotOf, SLOTS } from "./hash-slot.ts";

export { partitionOfSlot, slotOf, SLOTS };

export const PARTITIONS_DEFAULT = 64;
export const COPIES_DEFAULT = 3;
export const COPIES_MAX = 255;
/** A partition's number takes one byte, on disk and in pings. */
export const PARTITIONS_MAX = 256;

export function isPartitionCount(count: number): boolean {
  return Number.isInteger(count) && count >= 1 && count <= PARTITIONS_MAX && (count & (count - 1)) === 0;
}

/** The partition of an entry. The members of a collection are in their key's partition. `partitions`: their number. */
export function partitionOf(key: EntryKey, partitions: number): Partition {
  return partitionOfSlot(slotOf(userKeyOf(key)), partitions);
}

/** The slots of a partition, both inclusive. */
export function slotsOf(partition: Partition, partitions: number): { readonly first: number; readonly last: number } {
  const width = SLOTS / partitions;
  return { first: partition * width, last: (partition + 1) * width - 1 };
}

export function allPartitions(partitions: number): Partition[] {
  return Array.from({ length: partitions }, (_, partition) => partition);
}

export const ZONE_BYTES_MAX = 63;

/** As in the value of a Kubernetes label. */
export const ZONE_NAME = `a name of 1 to ${ZONE_BYTES_MAX} letters, digits, dots, dashes and underscores, such as eu-west-1a`;

export function isZoneName(name: unknown): boolean {
  return typeof name === "string" && /^[\w.-]+$/.test(name) && name.length <= ZONE_BYTES_MAX;
}
