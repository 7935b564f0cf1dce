/** Reads the index of live dots for many small ranges. One read serves all ranges nearby, because a seek costs as much as 50 rows. */
import { counterAtEnd, type Incarnation } from "../data/dot.ts";
import { indexAt } from "../data/layout.ts";
import { firstRangeEndingAtOrAfter } from "../data/ranges.ts";
import type { StoragePage, StorageReader } from "../ports.ts";

/** The rows of one read, and how many counters it looks ahead. */
const PAGE_ROWS = 256;

export interface IndexRows {
  readonly rows: StoragePage["rows"];
  /** The rows are complete up to this counter. */
  readonly last: number;
}

/** It keeps rows, so it must not be used after the store has changed. */
export class IndexReader {
  readonly #reader: StorageReader;
  readonly #incarnation: Incarnation;
  readonly #ranges: readonly number[];
  #page: IndexRows = { rows: [], last: 0 };
  /** The first row of the page that has not been passed. */
  #at = 0;

  constructor(reader: StorageReader, incarnation: Incarnation, ranges: readonly number[]) {
    this.#reader = reader;
    this.#incarnation = incarnation;
    this.#ranges = ranges;
  }

  /** The first rows of from..to, which is the end of one of the ranges. Each call must begin after the previous result. */
  read(from: number, to: number): IndexRows {
    if (from > this.#page.last) this.#fetch(from, to);
    const { rows, last } = this.#page;
    while (this.#at < rows.length && counterAtEnd(rows[this.#at]!.key) < from) this.#at++;
    const start = this.#at;
    while (this.#at < rows.length && counterAtEnd(rows[this.#at]!.key) <= to) this.#at++;
    return { rows: rows.slice(start, this.#at), last: Math.min(to, last) };
  }

  #fetch(from: number, to: number): void {
    const nearby = this.#ranges[firstRangeEndingAtOrAfter(this.#ranges, from + PAGE_ROWS) - 1] ?? to;
    const end = Math.max(to, nearby);
    const { rows, more } = this.#reader.range(indexAt(this.#incarnation, from), `${indexAt(this.#incarnation, end)}\0`, PAGE_ROWS);
    this.#page = { rows, last: more ? counterAtEnd(rows.at(-1)!.key) : end };
    this.#at = 0;
  }
}
