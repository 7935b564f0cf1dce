/** How much disk space is set aside so that a node with a full disk can still start and delete: for the WAL, and for the pages that deletions copy. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { WAL_FILE } from "../wal/wal-file.ts";
import { blockAfter } from "../wal/wal-record.ts";
import { WAL_LIMITS, SHORT_WAL_BYTES } from "../wal/wal-segment.ts";
import { pageBytesOf } from "./free-pages.ts";
import { diskBytes } from "./free-space.ts";
import { DATA_FILE } from "./probe.ts";

const DELETION_PAGES = 256;

/** Two records of the largest size. */
const SMALLEST_SEGMENT_BYTES = 2 * WAL_LIMITS.recordBytesMax;

/** On a small disk, the two WAL segments together take a sixteenth of it. */
export function walSegmentBytes(folder: string): number {
  return Math.max(SMALLEST_SEGMENT_BYTES, Math.min(WAL_LIMITS.segmentBytes, blockAfter(diskBytes(folder) / 32)));
}

/** The free space that new values must leave. */
export function reservedBytes(folder: string): number {
  return deletionBytes(folder) + 2 * walSegmentBytes(folder);
}

/** The part of `reservedBytes` that the WAL has not allocated yet. */
export function reserveLeft(folder: string): number {
  return Math.max(deletionBytes(folder), reservedBytes(folder) - walBytes(folder));
}

/** The target size of the ballast (ballast.ts): enough to checkpoint the WAL and then delete, with no other free space. */
export function ballastBytes(folder: string): number {
  return keptForDeletions(folder) + Math.min(walBytes(folder), SHORT_WAL_BYTES);
}

/** What a write from the reserve must leave, in free space and ballast together. */
export function keptForDeletions(folder: string): number {
  return 2 * deletionBytes(folder);
}

function deletionBytes(folder: string): number {
  return DELETION_PAGES * pageBytesOf(join(folder, DATA_FILE));
}

function walBytes(folder: string): number {
  return statSync(join(folder, WAL_FILE), { throwIfNoEntry: false })?.size ?? 0;
}
