/**
 * The ballast: a file without meaning that holds disk space for emergencies.
 *
 * LMDB copies pages on write, so even a deletion needs free space. Leaving space unused is not enough, because another program can take it. The ballast
 * shrinks only when a write would otherwise fail, and grows back before new values are accepted.
 */
import { randomBytes } from "node:crypto";
import { appendFileSync, closeSync, fsyncSync, ftruncateSync, openSync, statSync } from "node:fs";
import { join } from "node:path";
import { diskSpace } from "./disk-space.ts";

export const BALLAST_FILE = ".concord-ballast";

/** Small, because another program may take whatever is released. */
const SHRINK_BYTES = 256 * 1024;

/** Limits how long one call blocks the event loop, to a few milliseconds. */
const GROW_BYTES_MAX = 2 * 1024 * 1024;

/** Grows the ballast towards `targetBytes`, and leaves at least `keepFreeBytes` free. Never throws. */
export function growBallast(folder: string, targetBytes: number, keepFreeBytes: number): void {
  const path = join(folder, BALLAST_FILE);
  try {
    const missing = targetBytes - ballastSize(folder);
    if (missing <= 0) return;
    const bytes = Math.min(missing, GROW_BYTES_MAX, diskSpace(folder).freeBytes - keepFreeBytes);
    // Zeros would take no space on a file system that compresses.
    if (bytes > 0) appendFileSync(path, randomBytes(bytes), { mode: 0o600 });
  } catch {
    // The node works without a ballast, and the next real write reports a failing disk.
  }
}

/** Shrinks the ballast until `fits` returns true. Returns false if the whole ballast is not enough. */
export function shrinkBallastUntil(folder: string, fits: () => boolean): boolean {
  const path = join(folder, BALLAST_FILE);
  while (!fits()) {
    const size = ballastSize(folder);
    if (size === 0) return false;
    const file = openSync(path, "r+");
    try {
      ftruncateSync(file, Math.max(0, size - SHRINK_BYTES));
      // A journaling file system reuses the blocks only after it has committed the truncation.
      fsyncSync(file);
    } finally {
      closeSync(file);
    }
  }
  return true;
}

export function ballastSize(folder: string): number {
  return statSync(join(folder, BALLAST_FILE), { throwIfNoEntry: false })?.size ?? 0;
}
