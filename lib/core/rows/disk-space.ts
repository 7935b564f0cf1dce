/**
 * Asks whether the disk has room, before anything changes. If a batch fails for lack of room, the node has to stop, since it does not know
 * what was written. So new values are refused in time; deletions are always accepted.
 */
import { ConcordError } from "../errors.ts";
import type { WireEntry } from "../wire/message.ts";
import type { StorageReader } from "../ports.ts";

/** A storage with limited room. */
export interface Bounded {
  /** Whether there is room for so many more bytes, with some left for later deletions. */
  hasRoom(valueBytes: number): boolean;
}

export function hasDiskRoom(storage: StorageReader | (StorageReader & Bounded), valueBytes: number): boolean {
  return "hasRoom" in storage ? storage.hasRoom(valueBytes) : true;
}

/** Throws `overloaded` if there is no room for a peer's value. Deletions are always taken. */
export function checkDiskRoom(storage: StorageReader, { record }: WireEntry): void {
  if (record.length === 0 || hasDiskRoom(storage, record.length)) return;
  throw new ConcordError("overloaded", "this node's disk is full: what was deleted is taken, and values when there is room");
}

export function diskFull(): ConcordError {
  return new ConcordError(
    "disk-full",
    "this node's disk has no room for the value; nothing was changed. Delete something, or free some of the disk",
  );
}
