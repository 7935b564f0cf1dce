/**
 * Checks free disk space before a write. A batch that fails on a full disk stops the node, because its outcome is unknown. New values are
 * therefore rejected early. Deletions are always accepted, and writes that work off a backlog may use a reserve.
 */
import { bytesOfChange } from "../collections/changes.ts";
import { isChangeOfHead } from "../collections/stream.ts";
import { ConcordError } from "../errors.ts";
import type { CollectionWrite } from "../interface/collections.ts";
import type { WireEntry } from "../wire/message.ts";
import type { StorageReader } from "../ports.ts";

/** Estimated overhead of one value: three copies of its key, and its metadata. */
export const ENTRY_OVERHEAD_BYTES = 512;

/** Removals count as zero. So does a stream's head beside them, which records what was removed. */
export function bytesAddedBy({ type, changes }: CollectionWrite): number {
  const hasFreeHead = type === "stream" && changes.some(({ kind }) => kind === "remove");
  let bytes = 0;
  for (const change of changes)
    if (change.kind !== "remove" && !(hasFreeHead && isChangeOfHead(change))) bytes += ENTRY_OVERHEAD_BYTES + bytesOfChange(change);
  return bytes;
}

/** A storage with limited capacity. */
export interface Bounded {
  /**
   * Whether a new value fits, leaving a reserve for later deletions. `pendingBytes` were admitted before and are not written yet. They are
   * passed apart, because the storage reads the free space again after a certain amount of new bytes. With `usesReserve`, only
   * the space that deletions need is left. Negative `pendingBytes` ask about a time after some rows have been removed.
   */
  hasSpace(valueBytes: number, pendingBytes?: number, usesReserve?: boolean): boolean;
}

export function hasDiskSpace(
  storage: StorageReader | (StorageReader & Bounded),
  valueBytes: number,
  pendingBytes = 0,
  usesReserve = false,
): boolean {
  return "hasSpace" in storage ? storage.hasSpace(valueBytes, pendingBytes, usesReserve) : true;
}

export const LARGEST_VALUE_BYTES = 1024 * 1024;

/** Whether a value of the largest size would not fit. Other nodes then do not rely on this one. */
export function isNearlyFull(storage: StorageReader, freedBytes = 0): boolean {
  // A storage counts pending bytes twice, to be safe. Freed ones must count only once.
  return !hasDiskSpace(storage, LARGEST_VALUE_BYTES, -freedBytes / 2);
}

export const REFUSED_AS_FULL = "this node's disk is full: it accepts only deletions until space is freed";

/** Throws `overloaded` if a peer's value does not fit. Deletions are always accepted. */
export function checkDiskSpace(storage: StorageReader, { key, record }: WireEntry, usesReserve = false): void {
  if (record.length === 0 || hasDiskSpace(storage, key.length + record.length, 0, usesReserve)) return;
  throw new ConcordError("overloaded", REFUSED_AS_FULL);
}

/** Names the node, because the client may have asked another one. */
export function diskFull(node: string): ConcordError {
  return new ConcordError(
    "disk-full",
    `the disk of ${node} has no space for the value, and has not stored it. Delete some keys, or free disk space`,
  );
}
