/**
 * The pages of an lmdb file that the next transaction may write over: what was deleted leaves them behind, and the file never shrinks.
 *
 * lmdb does not tell where they lie, and a value of more than a page needs as many in a row. So its list of them is read here, from the file as the
 * last transaction left it. What that one freed itself is not to be had yet: readers may still look at it.
 */
import { closeSync, fstatSync, openSync } from "node:fs";
import { BIG, BRANCH, HEADER_BYTES, LEAF, NO_PAGE, nodesOf, readAt, readMeta, type Meta, type PageNode } from "./page-check.ts";

export interface FreePages {
  readonly pageBytes: number;
  /** How many follow one another, for each piece. */
  readonly runs: readonly number[];
  /** All pages of the file. */
  readonly pages: number;
}

/** Undefined when the file is not of the version that is known here. To be called while no transaction is under way, or from where one is begun. */
export function readFreePages(path: string): FreePages | undefined {
  const file = openSync(path, "r");
  try {
    const meta = readMeta(file);
    if (meta === undefined) return undefined;
    const free = new Map<number, number>();
    if (meta.freeRoot !== NO_PAGE) {
      for (const node of leavesBelow(file, meta, Number(meta.freeRoot))) {
        if (node.key.readBigUInt64LE(0) < meta.txn) addList(listOf(file, meta, node), free);
      }
    }
    return { pageBytes: meta.pageBytes, runs: joined(free), pages: meta.lastPage + 1 };
  } finally {
    closeSync(file);
  }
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
  /** What deletions have left in it: whole pages, and places on others. */
  readonly freeBytes: number;
}

/** So many pages with rows are looked at, in less than a millisecond. */
const LOOKED_AT = 32;

/** Undefined when the file is not of the version that is known here. To be called while the last transaction is held on to. */
export function readUsage(path: string): FileUsage | undefined {
  const file = openSync(path, "r");
  try {
    const meta = readMeta(file);
    if (meta === undefined) return undefined;
    const { pageBytes, lastPage, usedPages, leafPages } = meta;
    const freePages = lastPage + 1 - usedPages + leafPages * emptyShareOf(file, meta);
    return { bytes: fstatSync(file).size, freeBytes: Math.floor(freePages * pageBytes) };
  } finally {
    closeSync(file);
  }
}

/** How much of the pages with rows is empty, by a look at some that lie evenly between the first and the last. */
function emptyShareOf(file: number, meta: Meta): number {
  if (meta.mainRoot === NO_PAGE) return 0;
  let empty = 0;
  for (let i = 0; i < LOOKED_AT; i++) {
    let page = Number(meta.mainRoot);
    for (let place = (i + 0.5) / LOOKED_AT; ;) {
      const bytes = readAt(file, page * meta.pageBytes, meta.pageBytes);
      if ((bytes.readUInt16LE(18) & BRANCH) === 0) {
        empty += (bytes.readUInt16LE(22) - bytes.readUInt16LE(20)) / (meta.pageBytes - HEADER_BYTES);
        break;
      }
      const ways = bytes.readUInt16LE(20) / 2;
      const at = Math.floor(place * ways);
      const way = HEADER_BYTES + bytes.readUInt16LE(HEADER_BYTES + 2 * at);
      page = bytes.readUInt32LE(way) + bytes.readUInt16LE(way + 4) * 2 ** 32;
      place = place * ways - at;
    }
  }
  return empty / LOOKED_AT;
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

/** A count, then pages: a number, or less than 0 for how many follow from the number after it. 0 is an empty place. */
function addList(list: Buffer, free: Map<number, number>): void {
  const places = Number(list.readBigInt64LE(0));
  for (let i = 1; i <= places; i++) {
    const entry = Number(list.readBigInt64LE(8 * i));
    if (entry === 0) continue;
    if (entry > 0) free.set(entry, 1);
    else free.set(Number(list.readBigInt64LE(8 * ++i)), -entry);
  }
}

/** What lies side by side, in whichever transactions it was freed. */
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
