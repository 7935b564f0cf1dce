/**
 * Fills one page of an answer with entries.
 *
 * Large entries go last. On a slow line two hundred small keys would otherwise wait twenty seconds behind one megabyte. A large entry that
 * is left out counts as not sent, so the peer will ask for it again. Only when no small ones are left, the page is filled with large ones.
 */
import { Context } from "../../core/data/context.ts";
import { counterAtEnd, dotKey, type Dot, type Incarnation } from "../../core/data/dot.ts";
import { indexAt, keyOfRow, type EntryKey } from "../../core/data/layout.ts";
import type { WireEntry } from "../../core/wire/message.ts";
import type { StoragePage } from "../../core/ports.ts";
import type { RecentDeletion } from "../../core/store/recent.ts";
import type { Store } from "../../core/store/store.ts";

const PAGE_ROWS = 256;

/** The share of a page from which on an entry is large: 64 KB of the usual megabyte, which take a second at 400 kbit/s. */
const LARGE_SHARE = 1 / 16;

/** Reading so many bytes of a large entry, only to leave it, counts in a turn as a row does. */
const BYTES_PER_ROW = 2_048;

/** How many bytes of large entries may be read only to be left out. */
const LEFT_BYTES_MAX = 64 * 1024 * 1024;

/** How many large entries may be left out. Each makes a gap in what the asker has seen, and slows down all further questions. */
const LEFT_MAX = 256;

export interface PageLimits {
  readonly bytes: number;
  readonly work: number;
}

export class Page {
  readonly entries: WireEntry[] = [];
  readonly covered = new Context();
  readonly #store: Store;
  readonly #keys = new Map<EntryKey, number>();
  /** Large entries that are left out, and the writes because of which they would have been sent. */
  readonly #left = new Map<EntryKey, Dot[]>();
  readonly #large: LargeDots | undefined;
  readonly #largeBytes: number;
  readonly #step: PageLimits;
  #bytesLeft: number;
  #workLeft: number;
  #leftBytes = 0;
  /** Where the current step ends. */
  #stepBytesEnd = 0;
  #stepWorkEnd = 0;

  /** `large`: entries that are known to be large, and are left out. Undefined: entries of any size are taken. */
  constructor(store: Store, all: PageLimits, step: PageLimits, large: LargeDots | undefined) {
    this.#store = store;
    this.#step = step;
    this.#large = large;
    this.#largeBytes = LARGE_SHARE * all.bytes;
    this.#bytesLeft = all.bytes;
    this.#workLeft = all.work;
  }

  get isFull(): boolean {
    return this.#bytesLeft <= 0 || this.#workLeft <= 0 || this.#left.size >= LEFT_MAX || this.#leftBytes >= LEFT_BYTES_MAX;
  }

  /** The page is full, or the step is over. */
  get pauses(): boolean {
    return this.isFull || this.#bytesLeft <= this.#stepBytesEnd || this.#workLeft <= this.#stepWorkEnd;
  }

  /** Something had to be left out. */
  get leavesOut(): boolean {
    return this.#left.size > 0;
  }

  beginStep(workMax = this.#step.work): void {
    this.#stepBytesEnd = this.#bytesLeft - this.#step.bytes;
    this.#stepWorkEnd = this.#workLeft - workMax;
  }

  /** Goes through these writes as far as there is room. Returns the rest. */
  coverAll(incarnation: Incarnation, ranges: readonly number[]): readonly number[] {
    for (let i = 0; i < ranges.length; i += 2) {
      const to = ranges[i + 1]!;
      const next = this.#cover(incarnation, ranges[i]!, to);
      if (next <= to) return [next, to, ...ranges.slice(i + 2)];
    }
    return [];
  }

  /** The page is finished. What was left out does not count as sent. */
  end(): void {
    for (const dots of this.#left.values()) for (const dot of dots) this.covered.remove(dot);
  }

  /** Sends the entries of the writes from..to, and names recent deletions among them. Returns where to go on. */
  #cover(incarnation: Incarnation, from: number, to: number): number {
    let next = from;
    while (next <= to && !this.pauses) {
      const { rows, more } = this.#store.reader.range(indexAt(incarnation, next), indexAt(incarnation, to) + "\0", PAGE_ROWS);
      this.#workLeft--;
      const last = more ? counterAtEnd(rows[rows.length - 1]!.key) : to;
      const reached = this.#sendRows(incarnation, rows, this.#store.recentDeletions.within(incarnation, next, last), last);
      if (reached >= next) this.covered.addRange(incarnation, next, reached);
      next = reached + 1;
    }
    return next;
  }

  /** Goes through stored and deleted writes in one order, so that a full page ends at a certain write. Returns up to which all were dealt with. */
  #sendRows(incarnation: Incarnation, rows: StoragePage["rows"], deletions: readonly RecentDeletion[], last: number): number {
    let deleted = 0;
    for (const row of rows) {
      const counter = counterAtEnd(row.key);
      for (; deleted < deletions.length && deletions[deleted]!.dot.counter <= counter; deleted++) {
        const { dot, key } = deletions[deleted]!;
        if (this.pauses) return dot.counter - 1;
        // If the index has the write, it is not deleted.
        if (dot.counter < counter) this.#send(key, dot, true);
      }
      if (this.pauses) return counter - 1;
      this.#send(keyOfRow(row.value), { incarnation, counter }, false);
    }
    for (const { dot, key } of deletions.slice(deleted)) {
      if (this.pauses) return dot.counter - 1;
      this.#send(key, dot, true);
    }
    return last;
  }

  #send(key: EntryKey, dot: Dot, isGone: boolean): void {
    this.#workLeft--;
    const at = this.#keys.get(key);
    if (at !== undefined) {
      // In an earlier step it may still have been there.
      if (isGone) this.entries[at] = this.#store.wireEntry(key, [...this.entries[at]!.gone, dot]);
      return;
    }
    const left = this.#left.get(key);
    if (left !== undefined) return void left.push(dot);
    if (this.#large?.has(dot) === true) return void this.#left.set(key, [dot]);
    const entry = this.#store.wireEntry(key, isGone ? [dot] : []);
    if (this.#large !== undefined && entry.record.length > this.#largeBytes) return this.#leave(entry, dot, this.#large);
    this.#keys.set(key, this.entries.length);
    this.entries.push(entry);
    this.#bytesLeft -= key.length + entry.record.length + 16 * entry.gone.length;
  }

  #leave({ key, record }: WireEntry, dot: Dot, large: LargeDots): void {
    this.#left.set(key, [dot]);
    large.add(dot);
    this.#leftBytes += record.length;
    // This ends the step sooner, not the page.
    this.#stepWorkEnd += record.length / BYTES_PER_ROW;
  }
}

/** A megabyte or two. */
const DOTS_MAX = 16_384;

/**
 * Remembers which entries turned out to be large. Otherwise each page would have to read them again only to leave them out. Forgetting one
 * costs no more than that.
 */
export class LargeDots {
  #dots = new Set<string>();

  has({ incarnation, counter }: Dot): boolean {
    return this.#dots.size > 0 && this.#dots.has(dotKey(incarnation, counter));
  }

  add({ incarnation, counter }: Dot): void {
    if (this.#dots.size >= DOTS_MAX) this.#dots = new Set();
    this.#dots.add(dotKey(incarnation, counter));
  }
}
