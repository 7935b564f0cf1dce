/**
 * Reads the rows of several partitions as one sorted range. It is meant for kinds of rows whose keys occur in only one partition.
 *
 * Each partition is read in small pages, and the unused rest of a page is kept for the next range that continues behind it. A listing that
 * takes many small steps therefore does not query every partition in each step. For the same reason, a reader is only valid until the next
 * await.
 */
import { assert } from "../errors.ts";
import type { Storage, StorageCount, StorageKey, StoragePage } from "../ports.ts";

/** The reading half of a storage. */
export type RangeReader = Pick<Storage, "get" | "range" | "rangeBack" | "count">;

type Row = StoragePage["rows"][number];

/** The fewest keys to count in one partition, so that keys which share a partition are not counted in tiny steps. */
const COUNT_STEP_MIN = 512;

export class MergedReader implements RangeReader {
  readonly count?: (from: StorageKey, to: StorageKey, limit: number) => StorageCount;
  readonly readers: readonly RangeReader[];
  #merge: Merge | undefined;

  constructor(readers: readonly RangeReader[]) {
    this.readers = readers;
    if (readers.every((reader) => reader.count !== undefined)) this.count = (from, to, limit) => countAll(readers, from, to, limit);
  }

  /** Asks every partition, so prefer the reader of the key's own partition. */
  get(key: StorageKey): Uint8Array | undefined {
    for (const reader of this.readers) {
      const value = reader.get(key);
      if (value !== undefined) return value;
    }
    return undefined;
  }

  range(from: StorageKey, to: StorageKey, limit: number): StoragePage {
    return this.#page({ from, to, isBack: false }, limit);
  }

  rangeBack(from: StorageKey, to: StorageKey, limit: number): StoragePage {
    return this.#page({ from, to, isBack: true }, limit);
  }

  #page(range: Range, limit: number): StoragePage {
    const kept = this.#merge;
    // A damaged row leaves the merge in an unknown state.
    this.#merge = undefined;
    const merge = kept?.narrowTo(range) === true ? kept : new Merge(this.readers, range, limit);
    const page = merge.take(limit);
    this.#merge = merge;
    return page;
  }
}

interface Range {
  from: StorageKey;
  to: StorageKey;
  readonly isBack: boolean;
}

/** The unread rows of one partition, starting at `rows[at]`. */
interface Cursor extends StoragePage {
  readonly reader: RangeReader;
  at: number;
}

class Merge {
  /** The part of the range that has not been returned yet. */
  readonly #range: Range;
  /** The cursors that have rows. The one with the next row comes last. */
  readonly #cursors: Cursor[] = [];
  readonly #partitions: number;

  constructor(readers: readonly RangeReader[], range: Range, limit: number) {
    this.#range = range;
    this.#partitions = readers.length;
    for (const reader of readers) this.#read(reader, this.#shareOf(limit));
  }

  /** Skips ahead to this range. Returns false if it is not the rest, or the end of the rest, of the current one. */
  narrowTo({ from, to, isBack }: Range): boolean {
    const range = this.#range;
    if (isBack !== range.isBack || !(isBack ? from === range.from && to <= range.to : to === range.to && from >= range.from)) return false;
    range.from = from;
    range.to = to;
    const isSkipped = ({ key }: Row): boolean => key < from || key >= to;
    for (let cursor = this.#cursors.at(-1); cursor !== undefined && isSkipped(cursor.rows[cursor.at]!); cursor = this.#cursors.at(-1)) {
      this.#cursors.pop();
      while (cursor.at < cursor.rows.length && isSkipped(cursor.rows[cursor.at]!)) cursor.at++;
      if (cursor.at < cursor.rows.length) this.#insert(cursor);
      else if (cursor.more) this.#read(cursor.reader, 1);
    }
    return true;
  }

  take(limit: number): StoragePage {
    const range = this.#range;
    const rows: Row[] = [];
    while (rows.length < limit && this.#cursors.length > 0) {
      const cursor = this.#cursors.pop()!;
      const row = cursor.rows[cursor.at++]!;
      rows.push(row);
      if (cursor.at < cursor.rows.length) this.#insert(cursor);
      else if (cursor.more) {
        moveBehind(range, row.key);
        // Pages double while one partition supplies most rows.
        this.#read(cursor.reader, Math.max(this.#shareOf(limit - rows.length), Math.min(2 * cursor.rows.length, limit - rows.length)));
      }
    }
    if (rows.length > 0) moveBehind(range, rows.at(-1)!.key);
    return { rows, more: this.#cursors.length > 0 };
  }

  /** A little more than one partition's expected share of the rows. */
  #shareOf(rows: number): number {
    return 1 + Math.floor((1.25 * rows) / this.#partitions);
  }

  #read(reader: RangeReader, limit: number): void {
    const { from, to, isBack } = this.#range;
    if (from >= to) return;
    assert(!isBack || reader.rangeBack !== undefined, "a storage that is listed in reverse supports rangeBack");
    const { rows, more } = isBack ? reader.rangeBack!(from, to, limit) : reader.range(from, to, limit);
    if (rows.length > 0) this.#insert({ reader, rows, more, at: 0 });
  }

  #insert(cursor: Cursor): void {
    const cursors = this.#cursors;
    const { key } = cursor.rows[cursor.at]!;
    let low = 0;
    let high = cursors.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const other = cursors[middle]!;
      if (other.rows[other.at]!.key < key === this.#range.isBack) low = middle + 1;
      else high = middle;
    }
    cursors.splice(low, 0, cursor);
  }
}

function moveBehind(range: Range, key: StorageKey): void {
  if (range.isBack) range.to = key;
  else range.from = `${key}\0`;
}

/** The first partition with enough keys decides where the count ends. If a later one ends it earlier, the others are counted again. */
function countAll(readers: readonly RangeReader[], from: StorageKey, to: StorageKey, limit: number): StorageCount {
  const step = Math.min(limit, Math.max(COUNT_STEP_MIN, Math.ceil(limit / readers.length)));
  let end = to;
  const counts = readers.map((reader) => {
    const { count, next } = reader.count!(from, end, end === to ? step : limit);
    end = next ?? end;
    return { reader, count, end };
  });
  let count = 0;
  for (const counted of counts) count += counted.end === end ? counted.count : countExactly(counted.reader, from, end, limit);
  return { count, next: end === to ? undefined : end };
}

function countExactly(reader: RangeReader, from: StorageKey, to: StorageKey, limit: number): number {
  let sum = 0;
  for (let start: StorageKey | undefined = from; start !== undefined && start < to;) {
    const { count, next }: StorageCount = reader.count!(start, to, limit);
    sum += count;
    start = next;
  }
  return sum;
}
