/**
 * Chooses the WAL records that a rescue replays when both checkpoint marks are lost.
 *
 * Only the last two segments can be missing from the data file. Replaying a segment again is harmless, unless a later batch has bypassed the
 * WAL. So a segment is left out if the data file has seen more writes than the segment had.
 */
import { META } from "../../core/data/layout.ts";
import { partitionOfRow, prefixBytesOf } from "../../core/partitions/partition-rows.ts";
import { PrefixedStorage } from "../../core/partitions/prefixed-storage.ts";
import type { Storage, StorageKey } from "../../core/ports.ts";
import { loadContext } from "../../core/rows/context-rows.ts";
import { decodeMeta } from "../../core/rows/store-records.ts";
import { oldMeta } from "../migrations/removed-count.ts";
import { findWalRecords, firstSalt, type WalRecord } from "./wal-record.ts";

export function unappliedRecords(wal: Buffer, segmentBytes: number, storage: Storage): WalRecord[] {
  const sideOf = ({ at }: WalRecord): number => Math.floor(at / segmentBytes) % 2;
  const segments: WalRecord[][] = [];
  for (const record of findWalRecords(wal, firstSalt(wal))) {
    const last = segments.at(-1)?.at(-1);
    if (last !== undefined && last.at < record.at && sideOf(last) === sideOf(record)) segments.at(-1)!.push(record);
    else segments.push([record]);
  }
  const newest = segments.slice(-2);
  return newest.slice(newest.findLastIndex((segment) => isOutdated(segment, storage)) + 1).flat();
}

function isOutdated(segment: readonly WalRecord[], storage: Storage): boolean {
  // By the key of each store's totals.
  const seen = new Map<StorageKey, number>();
  for (const { changes } of segment) {
    for (const { key, value } of changes) {
      if (value === undefined || key.slice(prefixBytesOf(key)) !== META) continue;
      // Totals that do not count the removed writes cannot show that their segment is outdated.
      const { count, gone } = oldMeta(value) === undefined ? decodeMeta(value) : { count: 0, gone: Infinity };
      seen.set(key, Math.max(seen.get(key) ?? 0, count + gone));
    }
  }
  return [...seen].some(([key, writes]) => {
    const partition = partitionOfRow(key);
    return loadContext(partition === undefined ? storage : new PrefixedStorage(storage, partition)).dotCount() > writes;
  });
}
