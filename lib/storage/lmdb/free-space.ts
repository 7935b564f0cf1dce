/**
 * Whether a batch has room on the disk, asked before lmdb is given it.
 *
 * lmdb would say so itself, but when a write fails for want of room lmdb 3.5 prints more into its message than there is memory for it (100 bytes; with a
 * file of a megabyte or more it takes some 105), and the process may die of that at any later moment, before it has said why it stops. A
 * quota or a limit on the size of files cannot be asked for, and is met as it comes.
 *
 * Room is what the disk has left, and what deletions have left in the file (free-pages.ts). That is only looked at when the disk is nearly full.
 */
import { statfsSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { storageError } from "../failure.ts";
import { readFreePages } from "./free-pages.ts";
import { HEADER_BYTES } from "./page-check.ts";

/** The pages that lead to the changed ones, the free list, and what others write meanwhile. */
const RESERVE_BYTES = 1024 * 1024;
/** A change rewrites the page that it is in. */
const PAGE_BYTES = 4096;
/** Left to the disk itself when a batch finds its room in the file: the guess may be out by some pages. */
const FLOOR_BYTES = 256 * 1024;

/** Others fill the disk too. */
const ASK_EVERY_MS = 50;

/** A batch: its changes, the bytes of all its values, and those of each value that may take several pages. */
export interface Need {
  readonly changes: number;
  readonly valueBytes: number;
  readonly large: readonly number[];
}

/** Throws ConcordError `disk-full`. `file`: lmdb's, of whose pages no batch rewrites more than there are. */
export function checkFreeSpace(file: string, changes: number, recordBytes: number, large: () => readonly number[] = () => []): void {
  const { free, needed } = spaceFor(file, changes, recordBytes);
  if (free >= needed || fitsInFile(file, free, { changes, valueBytes: recordBytes, large: large() })) return;
  throw storageError(dirname(file), Object.assign(new Error(`${free} bytes are free, a batch may take ${needed}`), { code: "ENOSPC" }));
}

/** Whether `checkFreeSpace` will let it pass, also when the disk has become somewhat fuller. Of a disk that is gone the write itself says so. */
export function hasFreeSpace(file: string, changes: number, valueBytes: number): boolean {
  try {
    const { free, needed } = spaceFor(file, changes, valueBytes);
    return free >= needed + RESERVE_BYTES;
  } catch {
    return true;
  }
}

/**
 * Answers whether a value may come beside `waitingBytes` that the file is still to take, and leave `reserveBytes`: deletions must always find room, or a
 * full disk would stay full.
 *
 * Asking the disk costs as much as a small write, so an answer holds for a moment, less what was let in since.
 */
export function roomFor(file: string, reserveBytes: number, askFree = freeBytes, nowMs = () => performance.now()) {
  let [free, letIn, askedMs] = [0, 0, -Infinity];
  return (valueBytes: number, waitingBytes: number): boolean => {
    const valuesBytes = waitingBytes + valueBytes;
    const needed = reserveBytes + 2 * valuesBytes;
    const fits = (): boolean => free - 2 * letIn >= needed;
    const now = nowMs();
    try {
      if (now - askedMs >= ASK_EVERY_MS || !fits()) [free, letIn, askedMs] = [askFree(file), 0, now];
      const changes = Math.ceil(reserveBytes / PAGE_BYTES);
      if (!fits() && !fitsInFile(file, free, { changes, valueBytes: valuesBytes, large: [valueBytes] }, true)) return false;
    } catch {
      // Of a disk that is gone the write itself says so.
    }
    letIn += valueBytes;
    return true;
  };
}

/** The size of the disk, whoever has filled it. Endless when it does not say. */
export function diskBytes(folder: string): number {
  try {
    const { blocks, bsize } = statfsSync(folder);
    return blocks * bsize || Infinity;
  } catch {
    return Infinity;
  }
}

/** On the disk of this file. */
export function freeBytes(file: string): number {
  const { bavail, bsize } = statfsSync(dirname(file));
  return bavail * bsize;
}

function spaceFor(file: string, changes: number, recordBytes: number): { readonly free: number; readonly needed: number } {
  const free = freeBytes(file);
  const needed = RESERVE_BYTES + changes * PAGE_BYTES + 2 * recordBytes;
  if (free >= needed) return { free, needed };
  return { free, needed: Math.min(needed, RESERVE_BYTES + statSync(file).size + 2 * recordBytes) };
}

/** Whether the disk and the free pages of the file have room together, and each large value a place in one piece. `all`: for all changes, however small the file is. */
function fitsInFile(file: string, free: number, { changes, valueBytes, large }: Need, all = false): boolean {
  const pages = readFreePages(file);
  if (pages === undefined) return false;
  const { pageBytes, runs } = pages;
  let onDisk = Math.max(0, Math.floor((free - FLOOR_BYTES) / pageBytes));
  const left = [...runs].sort((a, b) => a - b);
  for (const bytes of [...large].sort((a, b) => b - a)) {
    const needed = Math.ceil((HEADER_BYTES + bytes) / pageBytes);
    // The smallest that fits, as lmdb does.
    const at = left.findIndex((run) => run >= needed);
    if (at === -1) onDisk -= needed;
    else left[at]! -= needed;
    if (onDisk < 0) return false;
  }
  const largeBytes = large.reduce((sum, bytes) => sum + bytes, 0);
  const inFile = left.reduce((sum, run) => sum + run, 0);
  const used = pages.pages - runs.reduce((sum, run) => sum + run, 0);
  const others = Math.ceil((2 * Math.max(0, valueBytes - largeBytes)) / pageBytes);
  return onDisk + inFile >= (all ? changes : Math.min(changes, used)) + others;
}
