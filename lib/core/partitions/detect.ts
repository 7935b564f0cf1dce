/** Tells whether a storage is partitioned. Every node asks this, before it loads the code of a ring. */
import type { Storage } from "../ports.ts";
import { hasRows, readPastDamage, valueAt } from "../rows/walk.ts";
import { copyAt, MODE, PARTITIONED } from "./partition-rows.ts";
import { PARTITIONS_MAX } from "./slots.ts";

export function isPartitioned(storage: Storage): boolean {
  return valueAt(storage, MODE) !== undefined || hasCopies(storage);
}

/** Whether the storage has a copy of any partition, in any state. */
export function hasCopies(storage: Storage): boolean {
  const { rows, damaged } = readPastDamage(storage, copyAt(0), `${copyAt(PARTITIONS_MAX - 1)}\0`, 1);
  return rows.length > 0 || damaged !== undefined;
}

export function hasPartitionRows(storage: Storage): boolean {
  return hasRows(storage, PARTITIONED);
}
