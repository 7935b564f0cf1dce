/** A restored voter that went back to 0.7.0 joined a history there without removing the mark of its restore (core/history/lineage.ts). */
import { POINT, RESTORED } from "../../core/data/layout.ts";
import type { StorageChange, StorageReader } from "../../core/ports.ts";
import { valueAt } from "../../core/rows/walk.ts";
import { readVoterRecord } from "../voter-record.ts";

export async function dropRestoreMark(store: StorageReader, folder: string): Promise<StorageChange[]> {
  if (valueAt(store, RESTORED) === undefined || !(valueAt(store, POINT) instanceof Uint8Array)) return [];
  // Outside a history, the point is that of the backup, and the mark is still true.
  const record = await readVoterRecord(folder);
  return typeof record !== "string" && record.list.hasOneHistory === true ? [{ key: RESTORED, value: undefined }] : [];
}
