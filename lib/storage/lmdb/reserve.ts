/**
 * What is left of a disk for deletions, which have to be written as well: a disk that is full would stay full otherwise. It is for the journal, and for the pages that
 * deletions change.
 */
import { statSync } from "node:fs";
import { join } from "node:path";
import { diskBytes } from "./free-space.ts";
import { JOURNAL_FILE } from "../wal/wal-file.ts";
import { blockAfter } from "../wal/wal-record.ts";
import { JOURNAL_LIMITS } from "../wal/wal-segment.ts";

const DELETIONS_BYTES = 1024 * 1024;

/** Two records of the largest kind. */
const SMALLEST_HALF_BYTES = 2 * JOURNAL_LIMITS.recordBytesMax;

/** Of the journal. On a small disk it is small too: a sixteenth of it. */
export function journalHalfBytes(folder: string): number {
  return Math.max(SMALLEST_HALF_BYTES, Math.min(JOURNAL_LIMITS.halfBytes, blockAfter(diskBytes(folder) / 32)));
}

export function reservedBytes(folder: string): number {
  return DELETIONS_BYTES + 2 * journalHalfBytes(folder);
}

/** The same, less what the journal has of it already. */
export function reserveLeft(folder: string): number {
  const journal = statSync(join(folder, JOURNAL_FILE), { throwIfNoEntry: false });
  return Math.max(DELETIONS_BYTES, reservedBytes(folder) - (journal?.size ?? 0));
}
