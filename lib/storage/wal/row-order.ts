/**
 * Keeps the rows of a pack sorted by key, without creating strings.
 *
 * New rows are sorted a few thousand at a time and merged into the rest, so a range read never waits more than a few milliseconds.
 */
import type { StorageKey } from "../../core/ports.ts";
import type { RowPack } from "../../core/rows/row-pack.ts";

/** Merging this many rows takes about 2 ms. */
const ADDED_MAX = 4_096;

export class RowOrder {
  readonly #rows: RowPack;
  readonly #addedMax: number;
  /** Row offsets; the first `#length` are valid. */
  #sorted = new Int32Array(0);
  #length = 0;
  #added: number[] = [];

  constructor(rows: RowPack, addedMax = ADDED_MAX) {
    this.#rows = rows;
    this.#addedMax = addedMax;
  }

  /** The row's key must be new. */
  add(row: number): void {
    if (this.#added.push(row) === this.#addedMax) this.#merge();
  }

  clear(): void {
    this.#length = this.#added.length = 0;
  }

  /** The offsets of all rows in key order. Valid until the next `add`. */
  get places(): Int32Array {
    if (this.#added.length > 0) this.#merge();
    return this.#sorted.subarray(0, this.#length);
  }

  /** The position in `places` of the first row whose key is at least `key`. */
  firstFrom(key: StorageKey): number {
    const { places } = this;
    let low = 0;
    let high = places.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#rows.keyOf(places[middle]!) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Merges backwards, so that each old row moves once. */
  #merge(): void {
    const rows = this.#rows;
    const added = this.#added.sort((one, other) => rows.compare(one, other));
    let end = this.#length;
    this.#added = [];
    this.#length += added.length;
    if (this.#length > this.#sorted.length) {
      const larger = new Int32Array(2 * this.#length);
      larger.set(this.#sorted);
      this.#sorted = larger;
    }
    const sorted = this.#sorted;
    for (let left = added.length; left > 0; left--) {
      const at = this.#positionOf(added[left - 1]!, end, Math.ceil(end / left));
      for (let from = end - 1; from >= at; from--) sorted[from + left] = sorted[from]!;
      sorted[at + left - 1] = added[left - 1]!;
      end = at;
    }
  }

  /** Finds the row's position among the first `end` rows by a galloping search from `end`. `step` is the expected distance. */
  #positionOf(row: number, end: number, step: number): number {
    const rows = this.#rows;
    const sorted = this.#sorted;
    let low = end - step;
    let high = end;
    for (; low >= 0 && low < high && rows.compare(sorted[low]!, row) > 0; low -= step *= 2) high = low;
    low = Math.min(high, Math.max(0, low + 1));
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (rows.compare(sorted[middle]!, row) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
