/**
 * Checks that a batch fits on the disk before LMDB receives it.
 *
 * When a write fails with ENOSPC, lmdb 3.5 overflows the 100-byte buffer of its error message, and the process may crash before it has reported the cause.
 * Quotas and file size limits cannot be queried, so they still surface as failed writes.
 *
 * A batch can use the free space of the disk and the free pages inside the data file (free-pages.ts). Free pages are read only when the disk is nearly full.
 */
import { statSync } from "node:fs";
import { dirname } from "node:path";
import { shrinkBallastUntil } from "../ballast.ts";
import { diskSpace } from "../disk-space.ts";
import { storageError } from "../failure.ts";
import { pageBytesOf, readFreePages } from "./free-pages.ts";
import { HEADER_BYTES } from "./page-check.ts";

/** For branch pages, the free list, and concurrent writes by other programs. */
const MARGIN_PAGES = 256;
/** Stays free on the disk when a batch relies on free pages, because the estimate may be slightly low. */
const FLOOR_PAGES = 64;

/** LMDB copies a page on each level of its tree before it stores a value, and may take each from the middle of a free run. */
const SPLIT_RUNS = 4;

/** How long a reading of the free space stays valid. */
const POLL_EVERY_MS = 50;
/** The most that is admitted on one reading. If another program has filled the disk since, the ballast must hold it. */
const UNPOLLED_BYTES_MAX = 64 * 1024;

interface BatchSize {
  readonly changes: number;
  readonly valueBytes: number;
  /** The sizes of the values that may need several consecutive pages. */
  readonly large: readonly number[];
}

/** An upper estimate of how much a batch grows the data file. Each change copies one page, but no page is copied twice. */
export function estimateGrowth(file: string, changes: number, valueBytes: number): number {
  const pageBytes = pageBytesOf(file);
  const fileBytes = statSync(file, { throwIfNoEntry: false })?.size ?? 0;
  return MARGIN_PAGES * pageBytes + Math.min(changes * pageBytes, fileBytes) + 2 * valueBytes;
}

/** Makes sure that a batch fits, using the ballast if necessary. Throws ConcordError `disk-full`. */
export function checkFreeSpace(file: string, changes: number, valueBytes: number, large: () => readonly number[] = () => []): void {
  const folder = dirname(file);
  const needed = estimateGrowth(file, changes, valueBytes);
  const fits = (): boolean => {
    const free = freeBytes(file);
    return free >= needed || fitsWithFreePages(file, free, { changes, valueBytes, large: large() });
  };
  if (shrinkBallastUntil(folder, fits)) return;
  const message = `${freeBytes(file)} bytes are free, a batch may take ${needed}`;
  throw storageError(folder, Object.assign(new Error(message), { code: "ENOSPC" }));
}

/** Whether a batch fits with a wide margin and without the ballast. Never throws: the write itself reports a missing disk. */
export function hasFreeSpace(file: string, changes: number, valueBytes: number): boolean {
  try {
    return freeBytes(file) >= estimateGrowth(file, changes, valueBytes) + MARGIN_PAGES * pageBytesOf(file);
  } catch {
    return true;
  }
}

/**
 * Admission control. The returned function says whether a new value fits beside `waitingBytes` that are not in the data file yet, and still leaves
 * `reserveBytes` for deletions.
 *
 * Polling the disk costs as much as a small write, so a reading is reused briefly for small values, minus what was admitted since.
 */
export function createAdmission(file: string, reserveBytes: number, pollFree = freeBytes, nowMs = () => performance.now()) {
  const changes = Math.ceil(reserveBytes / pageBytesOf(file));
  let free = 0;
  let admitted = 0;
  let polledMs = -Infinity;
  return (newBytes: number, waitingBytes: number): boolean => {
    const valueBytes = waitingBytes + newBytes;
    const fits = (): boolean => free - 2 * admitted >= reserveBytes + 2 * valueBytes;
    const now = nowMs();
    try {
      const isStale = now - polledMs >= POLL_EVERY_MS || admitted + newBytes > UNPOLLED_BYTES_MAX;
      if (isStale || !fits()) {
        free = pollFree(file);
        admitted = 0;
        polledMs = now;
      }
      if (!fits() && !fitsWithFreePages(file, free, { changes, valueBytes, large: [newBytes] }, true)) return false;
    } catch {
      // The write itself reports a missing disk.
    }
    admitted += newBytes;
    return true;
  };
}

/** The size of the disk; Infinity if the file system does not report one. */
export function diskBytes(folder: string): number {
  try {
    return diskSpace(folder).totalBytes || Infinity;
  } catch {
    return Infinity;
  }
}

/** The free space of the disk that holds this file. */
export function freeBytes(file: string): number {
  return diskSpace(dirname(file)).freeBytes;
}

/**
 * Each large value needs consecutive pages. If `isReserve` is true, demand a page for every change, even if the file has fewer pages in
 * use.
 */
function fitsWithFreePages(file: string, free: number, { changes, valueBytes, large }: BatchSize, isReserve = false): boolean {
  const pages = readFreePages(file);
  if (pages === undefined) return false;
  const { pageBytes, runs } = pages;
  let onDisk = Math.max(0, Math.floor(free / pageBytes) - FLOOR_PAGES);
  const left = afterSplits(runs);
  for (const bytes of [...large].sort((a, b) => b - a)) {
    const needed = Math.ceil((HEADER_BYTES + bytes) / pageBytes);
    // LMDB takes the smallest run that fits.
    const at = left.findIndex((run) => run >= needed);
    if (at === -1) onDisk -= needed;
    else left[at]! -= needed;
    if (onDisk < 0) return false;
  }
  const largeBytes = large.reduce((sum, bytes) => sum + bytes, 0);
  const inFile = left.reduce((sum, run) => sum + run, 0);
  const used = pages.pages - runs.reduce((sum, run) => sum + run, 0);
  const others = Math.ceil((2 * Math.max(0, valueBytes - largeBytes)) / pageBytes);
  return onDisk + inFile >= (isReserve ? changes : Math.min(changes, used)) + others;
}

/** The runs that a large value can rely on, smallest first. Each of the largest counts as three pieces, as if it had been split twice. */
function afterSplits(runs: readonly number[]): number[] {
  const sorted = runs.toSorted((a, b) => b - a);
  const pieces = sorted.slice(0, SPLIT_RUNS).flatMap((run) => [0, 1, 2].map((piece) => Math.floor((run + piece) / 3)));
  return [...pieces, ...sorted.slice(SPLIT_RUNS)].sort((a, b) => a - b);
}
