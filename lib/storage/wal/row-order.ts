/**
 * The rows of a pack in the order of their keys, without a string for any of them.
 *
 * New rows are sorted some thousands at a time, while they are still in the processor's cache, and merged into the others. So nobody who asks for a range
 * waits for more than a few milliseconds, however many rows there are.
 */
import type { StorageKey } from "../../core/ports.ts";
import type { RowPack } from "../../core/rows/row-pack.ts";

/** To put so many in their places takes two milliseconds. */
const ADDED_MAX = 4_096;

export class RowOrder {
  readonly #rows: RowPack;
  readonly #addedMax: number;
  /** Places of rows; the first `#length` count. */
  #sorted = new Int32Array(0);
  #length = 0;
  #added: number[] = [];

  constructor(rows: RowPack, addedMax = ADDED_MAX) {
    this.#rows = rows;
    this.#addedMax = addedMax;
  }

  /** No other row here has its key. */
  add(row: number): void {
    if (this.#added.push(row) === this.#addedMax) this.#merge();
  }

  clear(): void {
    this.#length = this.#added.length = 0;
  }

  /** The places of all rows, until the next is added. */
  get places(): Int32Array {
    if (this.#added.length > 0) this.#merge();
    return this.#sorted.subarray(0, this.#length);
  }

  /** The position in `places` of the first row whose key is not below this one. */
  firstFrom(key: StorageKey): number {
    const { places } = this;
    let [low, high] = [0, places.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#rows.keyOf(places[middle]!) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** From the last to the first, so that each old row is moved once. */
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

  /** Where the row belongs among the first `end` ones. It is looked for from there on, in steps that begin as long as it is expected to be away. */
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
