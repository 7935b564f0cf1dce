/**
 * Reads the intact rows of a damaged data file. It does not use LMDB, which would be misled or crash, and it never writes.
 *
 * Free pages hold old rows with valid checksums, and those would bring deleted keys back. So a page counts only if it is not free, and if
 * the tree leads to it or the tree's page count shows that it was cut off.
 */
import { fstatSync } from "node:fs";
import type { Row } from "../../core/rows/walk.ts";
import { freeRuns } from "./free-pages.ts";
import { BIG, BRANCH, HEADER_BYTES, LEAF, NODE_BYTES, readAt, type Meta } from "./page-check.ts";
import { valueIn, VALUE_BYTES_MAX } from "./record.ts";

export class Salvage {
  readonly #file: number;
  readonly #meta: Meta;
  readonly #fileBytes: number;
  /** One byte per page; undefined if the free list is unreadable. */
  readonly #isFree: Uint8Array | undefined;

  constructor(file: number, meta: Meta) {
    this.#file = file;
    this.#meta = meta;
    this.#fileBytes = fstatSync(file).size;
    try {
      const isFree = new Uint8Array(Math.floor(this.#fileBytes / meta.pageBytes));
      for (const [first, pages] of freeRuns(file, meta, 2n ** 64n)) isFree.fill(1, first, first + pages);
      this.#isFree = isFree;
    } catch {
      this.#isFree = undefined;
    }
  }

  /** The rows as they are stored, one page at a time. */
  *pages(): Generator<Row[]> {
    const seen = new Set<number>();
    let leaves = 0;
    for (const pending = [Number(this.#meta.mainRoot)]; pending.length > 0;) {
      const page = pending.pop()!;
      const bytes = seen.has(page) ? undefined : this.#read(page);
      if (bytes === undefined) continue;
      seen.add(page);
      const isFree = this.#isFree?.[page] === 1;
      if ((bytes.readUInt16LE(18) & (BRANCH | LEAF)) === BRANCH) {
        if (!isFree) pending.push(...Array.from(offsetsIn(bytes), (at) => bytes.readUIntLE(at, 6)).reverse());
        continue;
      }
      const rows = this.#rowsIn(bytes);
      if (rows.length > 0) leaves++;
      if (!isFree) yield rows;
    }
    for (const page of this.#cutOff(seen, this.#meta.leafPages - leaves)) yield this.#rowsIn(this.#read(page)!);
  }

  /** The leaves below a damaged branch. If there are more than the tree lacks, the free list is wrong too, and none can be trusted. */
  #cutOff(seen: ReadonlySet<number>, missing: number): number[] {
    const pages: number[] = [];
    if (missing <= 0) return pages;
    for (let page = 0; page < (this.#isFree?.length ?? 0) && page <= this.#meta.lastPage; page++) {
      const bytes = seen.has(page) || this.#isFree![page] === 1 ? undefined : this.#read(page);
      if (bytes !== undefined && this.#rowsIn(bytes).length > 0) pages.push(page);
    }
    return pages.length <= missing ? pages : [];
  }

  /** Undefined if the page is missing, or holds another page. */
  #read(page: number): Buffer | undefined {
    const { pageBytes } = this.#meta;
    const bytes = page < 2 ? undefined : this.#bytesAt(page * pageBytes, pageBytes);
    return bytes?.readBigUInt64LE(0) === BigInt(page) ? bytes : undefined;
  }

  #rowsIn(bytes: Buffer): Row[] {
    const rows: Row[] = [];
    for (const at of offsetsIn(bytes)) {
      const length = bytes.readUInt32LE(at);
      const dataAt = at + NODE_BYTES + bytes.readUInt16LE(at + 6);
      const key = bytes.toString("latin1", at + NODE_BYTES, dataAt);
      const record =
        bytes.readUInt16LE(at + 4) & BIG ? this.#overflow(bytes.subarray(dataAt), length) : bytes.subarray(dataAt, dataAt + length);
      const value = key === "" || record === undefined ? undefined : valueIn(key, record);
      if (value !== undefined) rows.push({ key, value });
    }
    return rows;
  }

  #overflow(reference: Buffer, length: number): Buffer | undefined {
    if (reference.length < 8 || length > VALUE_BYTES_MAX) return undefined;
    const page = Number(reference.readBigUInt64LE(0));
    return this.#isFree?.[page] === 1 ? undefined : this.#bytesAt(page * this.#meta.pageBytes + HEADER_BYTES, length);
  }

  /** A sector that the disk cannot read counts as damaged. */
  #bytesAt(at: number, length: number): Buffer | undefined {
    try {
      return at + length <= this.#fileBytes ? readAt(this.#file, at, length) : undefined;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "EIO") return undefined;
      throw error;
    }
  }
}

/** The offsets of a page's records. Unlike `nodesOf`, it skips a wrong one. The unused space before `upper` holds old records. */
function* offsetsIn(bytes: Buffer): Generator<number> {
  const lower = bytes.readUInt16LE(20);
  const upper = bytes.readUInt16LE(22);
  for (let slot = 0; slot + 2 <= Math.min(lower, bytes.length - HEADER_BYTES); slot += 2) {
    const at = bytes.readUInt16LE(HEADER_BYTES + slot);
    if (at >= upper && HEADER_BYTES + at + NODE_BYTES <= bytes.length) yield HEADER_BYTES + at;
  }
}
