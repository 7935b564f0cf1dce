/**
 * Maps keys to partitions. A key belongs to one of Redis Cluster's 16,384 slots, and a partition is a range of consecutive slots. Redis
 * Cluster clients can therefore compute a key's partition themselves.
 *
 * If a key contains a hash tag, as in `cart:{7}:items`, only the tag is hashed. Keys with the same tag are stored together.
 */
import type { EntryKey } from "../data/layout.ts";
import type { Partition } from "../data/placement.ts";
import { userKeyOf } from "../data/reserved-keys.ts";

export const SLOTS = 16_384;
export const PARTITIONS_DEFAULT = 64;
export const COPIES_DEFAULT = 3;
/** A partition's number takes one byte, on disk and in pings. */
export const PARTITIONS_MAX = 256;

export function isPartitionCount(count: number): boolean {
  return Number.isInteger(count) && count >= 1 && count <= PARTITIONS_MAX && (count & (count - 1)) === 0;
}

/** The Redis Cluster slot of a client's key, given as a byte string. */
export function slotOf(key: EntryKey): number {
  const open = key.indexOf("{");
  const close = open < 0 ? -1 : key.indexOf("}", open + 1);
  return (close > open + 1 ? crc16(key, open + 1, close) : crc16(key, 0, key.length)) & (SLOTS - 1);
}

/** The partition of an entry. The members of a collection are in their key's partition. `partitions`: their number. */
export function partitionOf(key: EntryKey, partitions: number): Partition {
  return partitionOfSlot(slotOf(userKeyOf(key)), partitions);
}

export function partitionOfSlot(slot: number, partitions: number): Partition {
  return ((slot * partitions) / SLOTS) | 0;
}

/** The slots of a partition, both inclusive. */
export function slotsOf(partition: Partition, partitions: number): { readonly first: number; readonly last: number } {
  const width = SLOTS / partitions;
  return { first: partition * width, last: (partition + 1) * width - 1 };
}

export function allPartitions(partitions: number): Partition[] {
  return Array.from({ length: partitions }, (_, partition) => partition);
}

/** CRC-16/XMODEM. */
const POLYNOMIAL = 0x1021;

const CRC_OF_BYTE = Uint16Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000) === 0 ? crc << 1 : (crc << 1) ^ POLYNOMIAL;
  return crc;
});

function crc16(chars: string, from: number, to: number): number {
  let crc = 0;
  for (let at = from; at < to; at++) crc = ((crc << 8) & 0xffff) ^ CRC_OF_BYTE[(crc >>> 8) ^ chars.charCodeAt(at)]!;
  return crc;
}
