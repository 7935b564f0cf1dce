/** Measures how much space a node's partitions take, and how much is left for more. */
import { PARTITIONED } from "../../core/partitions/partition-rows.ts";
import type { Storage, StorageKey } from "../../core/ports.ts";
import { prefixEnd } from "../../core/data/layout.ts";
import { readPastDamage } from "../../core/rows/walk.ts";
import { diskSpace } from "../../storage/disk-space.ts";
import type { DiskStorage } from "../../storage/disk.ts";
import { reserveLeft } from "../../storage/lmdb/reserve.ts";
import { nextRound } from "../../storage/next-round.ts";

/** The body of POST /peer/ring/space. */
export interface Space {
  readonly dataBytes: number;
  /** Undefined for a node in memory. */
  readonly freeBytes?: number | undefined;
}

export interface SpaceDeps {
  readonly storage: Storage;
  /** Both are undefined for a node in memory. */
  readonly disk: DiskStorage | undefined;
  readonly folder: string | undefined;
}

/** About a millisecond. */
const SLICE_ROWS = 1_024;

export async function measureSpace({ storage, disk, folder }: SpaceDeps): Promise<Space> {
  // Otherwise the rows that are only in the WAL would not count.
  await disk?.flush();
  const usage = disk?.usage();
  if (usage === undefined || folder === undefined) return { dataBytes: await bytesOfRows(storage) };
  // Some of the file's empty space lies within pages, where new partitions cannot use it.
  const freeBytes = Math.floor(diskSpace(folder).freeBytes - reserveLeft(folder) + usage.freeBytes / 2);
  return { dataBytes: usage.bytes - usage.freeBytes, freeBytes: Math.max(0, freeBytes) };
}

async function bytesOfRows(storage: Storage): Promise<number> {
  let bytes = 0;
  for (let from: StorageKey | undefined = PARTITIONED; from !== undefined; await nextRound()) {
    const { rows, next } = readPastDamage(storage, from, prefixEnd(PARTITIONED), SLICE_ROWS);
    for (const { key, value } of rows) bytes += key.length + value.length;
    from = next;
  }
  return bytes;
}
