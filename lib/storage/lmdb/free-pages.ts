/**
 * Reads the free list of an LMDB file: the pages that the next transaction may reuse.
 *
 * LMDB does not report where free pages are, and a large value needs consecutive ones. Pages freed by the last transaction are excluded,
 * because readers may still use them.
 */
import { closeSync, fstatSync, openSync } from "node:fs";
import { BIG, BRANCH, HEADER_BYTES, LEAF, NO_PAGE, nodesOf, readAt, readMeta, type Meta, type PageNode } from "./page-check.ts";

export interface FreePages {
  readonly pageBytes: number;
  /** The length of each run of consecutive free pages. */
  readonly runs: readonly number[];
  /** The number of pages in the file. */
  readonly pages: number;
}

/** Undefined for an unknown LMDB version. Call only while no write transaction is running, or when starting one. */
export function readFreePages(path: string): FreePages | undefined {
  const file = openSync(path, "r");
  try {
    const meta = readMeta(file);
    if (meta === undefined) return undefined;
    return { pageBytes: meta.pageBytes, runs: joined(freeRuns(file, meta, meta.txn)), pages: meta.lastPage + 1 };
  } finally {
    closeSync(file);
  }
}

/** The first page and the length of each run that was freed before the transaction `txn`. */
export function freeRuns(file: number, meta: Meta, txn: bigint): Map<number, number> {
  const free = new Map<number, number>();
  if (meta.freeRoot === NO_PAGE) return free;
  for (const node of leavesBelow(file, meta, Number(meta.freeRoot))) {
    if (node.key.readBigUInt64LE(0) < txn) addList(listOf(file, meta, node), free);
  }
  return free;
}

/** LMDB takes its page size from the machine that created the file: 4 kB on most, 16 kB on Apple silicon, up to 64 kB. 4 kB if the file cannot be read. */
export function pageBytesOf(path: string): number {
  let file: number | undefined;
  try {
    file = openSync(path, "r");
    return readMeta(file)?.pageBytes ?? DEFAULT_PAGE_BYTES;
  } catch {
    return DEFAULT_PAGE_BYTES;
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

const DEFAULT_PAGE_BYTES = 4_096;

export interface FileUsage {
  readonly bytes: number;
  /** Free pages, plus the unused space in leaf pages. */
  readonly freeBytes: number;
  readonly rows: number;
}

/** The number of leaf pages to sample, which takes less than a millisecond. */
const SAMPLED_PAGES = 32;

/** Undefined for an unknown LMDB version. Call only while a snapshot of the last transaction is held. */
export function readUsage(path: string): FileUsage | undefined {
  const file = openSync(path, "r");
  try {
    const meta = readMeta(file);
    if (meta === undefined) return undefined;
    const { pageBytes, lastPage, usedPages, leafPages } = meta;
    const freePages = lastPage + 1 - usedPages + leafPages * emptyShareOf(file, meta);
    return { bytes: fstatSync(file).size, freeBytes: Math.floor(freePages * pageBytes), rows: Number(meta.mainEntries) };
  } finally {
    closeSync(file);
  }
}

/** Estimates the unused share of the leaf pages from an evenly spaced sample. */
function emptyShareOf(file: number, meta: Meta): number {
  if (meta.mainRoot === NO_PAGE) return 0;
  let empty = 0;
  for (let i = 0; i < SAMPLED_PAGES; i++) {
    let page = Number(meta.mainRoot);
    for (let place = (i + 0.5) / SAMPLED_PAGES; ;) {
      const bytes = readAt(file, page * meta.pageBytes, meta.pageBytes);
      if ((bytes.readUInt16LE(18) & BRANCH) === 0) {
        empty += (bytes.readUInt16LE(22) - bytes.readUInt16LE(20)) / (meta.pageBytes - HEADER_BYTES);
        break;
      }
      const children = bytes.readUInt16LE(20) / 2;
      const at = Math.floor(place * children);
      const childAt = HEADER_BYTES + bytes.readUInt16LE(HEADER_BYTES + 2 * at);
      page = bytes.readUInt32LE(childAt) + bytes.readUInt16LE(childAt + 4) * 2 ** 32;
      place = place * children - at;
    }
  }
  return empty / SAMPLED_PAGES;
}

function* leavesBelow(file: number, meta: Meta, page: number): Generator<PageNode> {
  const bytes = readAt(file, page * meta.pageBytes, meta.pageBytes);
  const kind = bytes.readUInt16LE(18) & (BRANCH | LEAF);
  for (const node of nodesOf(page, bytes, kind === BRANCH)) {
    if (kind === BRANCH) yield* leavesBelow(file, meta, node.child);
    else yield node;
  }
}

function listOf(file: number, { pageBytes }: Meta, { data, dataBytes, flags }: PageNode): Buffer {
  if (flags !== BIG) return data;
  return readAt(file, Number(data.readBigUInt64LE(0)) * pageBytes + HEADER_BYTES, dataBytes);
}

/** A count, then entries: a page number, 0 for an unused slot, or a negated run length followed by the run's first page. */
function addList(list: Buffer, free: Map<number, number>): void {
  const places = Number(list.readBigInt64LE(0));
  for (let i = 1; i <= places; i++) {
    const entry = Number(list.readBigInt64LE(8 * i));
    if (entry === 0) continue;
    if (entry > 0) free.set(entry, 1);
    else free.set(Number(list.readBigInt64LE(8 * ++i)), -entry);
  }
}

/** Joins adjacent runs, whichever transactions freed them. */
function joined(free: ReadonlyMap<number, number>): number[] {
  const runs: number[] = [];
  let end = -1;
  for (const [first, pages] of [...free].sort(([a], [b]) => a - b)) {
    if (first === end) runs[runs.length - 1]! += pages;
    else runs.push(pages);
    end = first + pages;
  }
  return runs;
}
