/**
 * Validates the B-tree structure of an LMDB file without using LMDB.
 *
 * Record checksums catch a flipped bit in a value, but not in the structure. A wrong record size makes LMDB write past the end of a page
 * when it deletes that record, and a wrong free list makes it overwrite live pages. A full read detects neither. This module checks that
 * each page has the right number, that records fill it without gaps or overlaps, that keys are sorted and within the parent's bounds, that
 * no page is reached twice, and that no live page is also free.
 *
 * It knows the format of lmdb-js 3 (data version 2), and skips other versions.
 */
import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { open } from "node:fs/promises";
import { nextRound } from "../next-round.ts";
import { MAP_BYTES } from "./probe-child.ts";

export const HEADER_BYTES = 24;
export const NODE_BYTES = 8;
/** An overflow reference: first page, transaction id, page count. */
const OVERFLOW_BYTES = 24;
const META_MAGIC = 0xbeefc0de;
const DATA_VERSION = 2;
export const BRANCH = 1;
export const LEAF = 2;
export const OVERFLOW = 4;
const KINDS = BRANCH | LEAF | OVERFLOW | 0x08 | 0x20 | 0x40;
export const BIG = 1;
export const NO_PAGE = 0xffff_ffff_ffff_ffffn;
/** Deeper than any tree of 2^48 pages. */
const DEPTH_MAX = 32;
/** The number of pages read between two checks of the deadline. */
const PAGES_PER_CHECK = 256;

/** Describes a structural problem. Undefined if there is none, or if time runs out. */
export async function checkPages(path: string, withinMs: number): Promise<string | undefined> {
  const file = await open(path, "r");
  try {
    const meta = readMeta(file.fd);
    if (meta === undefined) return undefined;
    return await new Check(file.fd, meta, performance.now() + withinMs).run();
  } catch (error) {
    if (error instanceof BrokenPage) return error.message;
    throw error;
  } finally {
    await file.close();
  }
}

/** Whether a meta page is unreadable, or claims far more pages than the file has. False for an unknown layout. */
export function hasDamagedMeta(path: string): boolean {
  const file = openSync(path, "r");
  try {
    if (readAt(file, 24, 4).readUInt32LE() !== META_MAGIC) return false;
    const meta = readMeta(file);
    // The last pages of an intact file may be free and never written.
    return meta === undefined || meta.lastPage * meta.pageBytes > fstatSync(file).size + MAP_BYTES;
  } catch (error) {
    if (error instanceof BrokenPage) return true;
    throw error;
  } finally {
    closeSync(file);
  }
}

export interface Meta {
  readonly txn: bigint;
  readonly pageBytes: number;
  readonly lastPage: number;
  readonly freeRoot: bigint;
  readonly mainRoot: bigint;
  readonly mainEntries: bigint;
  /** Pages in use, for rows and for the free list. */
  readonly usedPages: number;
  /** Leaf pages of the main tree. */
  readonly leafPages: number;
}

class BrokenPage extends Error {}

class DeadlineExceeded extends Error {}

/** The newer of the two meta pages, which is the one that LMDB uses. */
export function readMeta(file: number): Meta | undefined {
  const head = readAt(file, 0, 52);
  const pageBytes = head.readUInt32LE(48);
  if (pageBytes < 512 || pageBytes > 65_536) return undefined;
  let latest: Meta | undefined;
  for (const page of [0, 1]) {
    const bytes = readAt(file, page * pageBytes, 160);
    if (bytes.readUInt32LE(24) !== META_MAGIC || bytes.readUInt32LE(28) !== DATA_VERSION) return undefined;
    const txn = bytes.readBigUInt64LE(152);
    if (latest !== undefined && txn <= latest.txn) continue;
    const lastPage = Number(bytes.readBigUInt64LE(144));
    const freeRoot = bytes.readBigUInt64LE(88);
    const mainRoot = bytes.readBigUInt64LE(136);
    const mainEntries = bytes.readBigUInt64LE(128);
    latest = {
      txn,
      pageBytes,
      lastPage,
      freeRoot,
      mainRoot,
      mainEntries,
      usedPages: usedPagesIn(bytes),
      leafPages: Number(bytes.readBigUInt64LE(112)),
    };
  }
  return latest;
}

/** The branch, leaf and overflow pages of both trees, plus the two meta pages. */
function usedPagesIn(meta: Buffer): number {
  return [56, 64, 72, 104, 112, 120].reduce((sum, at) => sum + Number(meta.readBigUInt64LE(at)), 2);
}

/** Synchronous: pages are usually cached, and a promise per page would cost more than the read. */
export function readAt(file: number, at: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  if (readSync(file, bytes, 0, length, at) < length) throw new BrokenPage("the file ends within a page");
  return bytes;
}

/** A record in a leaf, or a child pointer in a branch. */
export interface PageNode {
  readonly key: Buffer;
  readonly data: Buffer;
  readonly flags: number;
  readonly child: number;
  readonly dataBytes: number;
}

interface Bounds {
  readonly from: Buffer | undefined;
  readonly to: Buffer | undefined;
}

class Check {
  readonly #file: number;
  readonly #meta: Meta;
  readonly #endMs: number;
  readonly #used = new Set<number>();
  #pages = 0;
  #entries = 0;

  constructor(file: number, meta: Meta, endMs: number) {
    this.#file = file;
    this.#meta = meta;
    this.#endMs = endMs;
  }

  async run(): Promise<string | undefined> {
    const { mainRoot, freeRoot, mainEntries } = this.#meta;
    try {
      if (mainRoot !== NO_PAGE)
        await this.#walk(this.#number(mainRoot), 1, { from: undefined, to: undefined }, compareBytes, () => this.#entries++);
      if (BigInt(this.#entries) !== mainEntries) throw new BrokenPage(`found ${this.#entries} records, expected ${mainEntries}`);
      const free: Buffer[] = [];
      if (freeRoot !== NO_PAGE) {
        await this.#walk(this.#number(freeRoot), 1, { from: undefined, to: undefined }, compareNumbers, ({ data }) => free.push(data));
      }
      for (const list of free) this.#checkFree(list);
    } catch (error) {
      if (error instanceof DeadlineExceeded) return undefined;
      throw error;
    }
    return undefined;
  }

  async #walk(
    page: number,
    depth: number,
    bounds: Bounds,
    compare: (a: Buffer, b: Buffer) => number,
    leaf: (node: PageNode) => void,
  ): Promise<void> {
    if (depth > DEPTH_MAX) throw new BrokenPage("the B-tree is too deep");
    const bytes = await this.#read(page);
    const kind = bytes.readUInt16LE(18) & KINDS;
    if (kind !== BRANCH && kind !== LEAF) throw new BrokenPage(`page ${page} has an unexpected type`);
    const nodes = nodesOf(page, bytes, kind === BRANCH);
    // The first key of a branch is unused and may hold anything.
    const keys = nodes.slice(kind === BRANCH ? 1 : 0).map(({ key }) => key);
    keys.forEach((key, i) => {
      const isInOrder = i === 0 ? bounds.from === undefined || compare(key, bounds.from) >= 0 : compare(keys[i - 1]!, key) < 0;
      if (!isInOrder || (bounds.to !== undefined && compare(key, bounds.to) >= 0))
        throw new BrokenPage(`page ${page} has keys out of order`);
    });
    for (const [i, node] of nodes.entries()) {
      if (kind === BRANCH) {
        const from = i === 0 ? bounds.from : node.key;
        await this.#walk(node.child, depth + 1, { from, to: nodes[i + 1]?.key ?? bounds.to }, compare, leaf);
      } else if (node.flags === BIG) {
        leaf({ ...node, data: await this.#overflow(node) });
      } else leaf(node);
    }
  }

  /** Reads a record from its overflow pages. The contents are not checked here, because the record's checksum covers them. */
  async #overflow({ data, dataBytes }: PageNode): Promise<Buffer> {
    const first = this.#number(data.readBigUInt64LE(0));
    const count = this.#number(data.readBigUInt64LE(16));
    const { pageBytes, lastPage } = this.#meta;
    const needed = Math.floor((HEADER_BYTES - 1 + dataBytes) / pageBytes) + 1;
    // `count` may exceed `needed`: a value that replaced a larger one keeps all pages of the old value.
    if (count < needed || first + count - 1 > lastPage) throw new BrokenPage(`a record on page ${first} has ${count} pages of ${needed}`);
    const head = await this.#read(first);
    if ((head.readUInt16LE(18) & KINDS) !== OVERFLOW || head.readUInt32LE(20) !== count) {
      throw new BrokenPage(`page ${first} does not begin a large record`);
    }
    for (let page = first + 1; page < first + count; page++) this.#use(page);
    return readAt(this.#file, first * pageBytes + HEADER_BYTES, dataBytes);
  }

  /**
   * Checks one record of the free list. It holds a count, then entries: a page number, 0 for an unused slot, or a negated run length
   * followed by the run's first page.
   */
  #checkFree(list: Buffer): void {
    const places = list.length >= 8 ? Number(list.readBigInt64LE(0)) : -1;
    if (places < 0 || 8 * (places + 1) > list.length) throw new BrokenPage("the list of free pages has a wrong length");
    for (let i = 1; i <= places; i++) {
      const entry = Number(list.readBigInt64LE(8 * i));
      if (entry === 0) continue;
      const first = entry < 0 ? Number(list.readBigInt64LE(8 * ++i)) : entry;
      const count = entry < 0 ? -entry : 1;
      if (i > places || first < 2 || count > this.#meta.lastPage || first + count - 1 > this.#meta.lastPage) {
        throw new BrokenPage("the list of free pages refers to pages that do not exist");
      }
      for (let page = first; page < first + count; page++) this.#use(page);
    }
  }

  async #read(page: number): Promise<Buffer> {
    if (++this.#pages % PAGES_PER_CHECK === 0) {
      if (performance.now() > this.#endMs) throw new DeadlineExceeded();
      await nextRound();
    }
    this.#use(page);
    const bytes = readAt(this.#file, page * this.#meta.pageBytes, this.#meta.pageBytes);
    if (bytes.readBigUInt64LE(0) !== BigInt(page)) throw new BrokenPage(`page ${page} has a wrong page number`);
    return bytes;
  }

  #use(page: number): void {
    if (page < 2 || page > this.#meta.lastPage) throw new BrokenPage(`there is no page ${page}`);
    if (this.#used.has(page)) throw new BrokenPage(`page ${page} is used twice`);
    this.#used.add(page);
  }

  #number(page: bigint): number {
    if (page > BigInt(this.#meta.lastPage)) throw new BrokenPage(`there is no page ${page}`);
    return Number(page);
  }
}

/** The records of a page, which fill it from `upper` to its end. */
export function nodesOf(page: number, bytes: Buffer, isBranch: boolean): PageNode[] {
  const lower = bytes.readUInt16LE(20);
  const upper = bytes.readUInt16LE(22);
  const capacity = bytes.length - HEADER_BYTES;
  if (lower % 2 !== 0 || lower > upper || upper > capacity) throw new BrokenPage(`page ${page} has invalid bounds`);
  const nodes: PageNode[] = [];
  const spans: [number, number][] = [];
  for (let i = 0; i < lower / 2; i++) {
    const at = bytes.readUInt16LE(HEADER_BYTES + 2 * i);
    if (at < upper || at + NODE_BYTES > capacity) throw new BrokenPage(`page ${page} has a record outside of its bounds`);
    const begin = HEADER_BYTES + at;
    const low = bytes.readUInt32LE(begin);
    const flags = bytes.readUInt16LE(begin + 4);
    const keyBytes = bytes.readUInt16LE(begin + 6);
    if (!isBranch && flags > BIG) throw new BrokenPage(`page ${page} has a record of an unknown kind`);
    const dataBytes = isBranch ? 0 : flags === BIG ? OVERFLOW_BYTES : low;
    const bytesUsed = NODE_BYTES + keyBytes + dataBytes;
    const paddedBytes = bytesUsed + (bytesUsed % 2);
    if (at + paddedBytes > capacity) throw new BrokenPage(`page ${page} has a record that is larger than the page`);
    spans.push([at, at + paddedBytes]);
    const key = bytes.subarray(begin + NODE_BYTES, begin + NODE_BYTES + keyBytes);
    const data = bytes.subarray(begin + NODE_BYTES + keyBytes, begin + bytesUsed);
    nodes.push({ key, data, flags: isBranch ? 0 : flags, child: isBranch ? low + flags * 2 ** 32 : 0, dataBytes: low });
  }
  let next = upper;
  for (const [from, to] of spans.sort(([a], [b]) => a - b)) {
    if (from !== next) throw new BrokenPage(`page ${page} has records that overlap, or a gap between them`);
    next = to;
  }
  if (next !== capacity) throw new BrokenPage(`page ${page} has a gap at its end`);
  return nodes;
}

function compareBytes(a: Buffer, b: Buffer): number {
  return Buffer.compare(a, b);
}

/** Keys of the free list are integers in native byte order. */
function compareNumbers(a: Buffer, b: Buffer): number {
  if (a.length !== 8 || b.length !== 8) throw new BrokenPage("the list of free pages has a key that is not a number");
  const one = a.readBigUInt64LE(0);
  const other = b.readBigUInt64LE(0);
  return one < other ? -1 : one > other ? 1 : 0;
}
