/**
 * The counters that a context has seen of one writer. They are usually one range, but a repair can leave a gap for each key.
 *
 * The ranges are kept in chunks (chunk.ts), in order and with a gap between any two. Only the chunk that was changed last is an array. So
 * a change costs one chunk, and a copy one pointer per chunk.
 */
import { CHUNK_RANGES_MAX, counterCountOf, firstOf, lastOf, pack, rangeCountOf, rangesIn, shareIn, unpack, type Chunk } from "./chunk.ts";
import { firstRangeEndingAtOrAfter, insert, without, type Ranges } from "../ranges.ts";

export class CounterSet {
  readonly #chunks: Chunk[];
  /** The index of the chunk that is an array; -1 if all are packed. */
  #open = -1;
  #rangeCount = 0;

  /** Only `clone` passes chunks. */
  constructor(chunks: Chunk[] = []) {
    this.#chunks = chunks;
  }

  get rangeCount(): number {
    return this.#rangeCount;
  }

  /** Not to be modified, and valid until the next change. */
  get chunks(): readonly Chunk[] {
    return this.#chunks;
  }

  /** 0 if the set is empty. */
  get highest(): number {
    return this.#chunks.length === 0 ? 0 : lastOf(this.#chunks[this.#chunks.length - 1]!);
  }

  get size(): number {
    let size = 0;
    for (const chunk of this.#chunks) size += counterCountOf(chunk);
    return size;
  }

  /** How many of the counters from..to are in the set. */
  share(from: number, to: number): "none" | "some" | "all" {
    const chunk = this.#chunks[this.#indexOf(from)];
    return chunk === undefined ? "none" : shareIn(chunk, from, to);
  }

  has(counter: number): boolean {
    const chunk = this.#chunks[this.#chunks.length === 1 ? 0 : this.#indexOf(counter)];
    return chunk !== undefined && shareIn(chunk, counter, counter) === "all";
  }

  covers(other: CounterSet): boolean {
    return other.#rangeCount === 1
      ? this.share(firstOf(other.#chunks[0]!), other.highest) === "all"
      : other.minus(this, 0).#rangeCount === 0;
  }

  /** The first `rangesMax` ranges between two counters, which are inclusive. */
  within(from: number, to: number, rangesMax = Infinity): Ranges {
    const cut: Ranges = [];
    for (let at = this.#indexOf(from); at < this.#chunks.length; at++) {
      const ranges = rangesIn(this.#chunks[at]!);
      for (let i = firstRangeEndingAtOrAfter(ranges, from); i < ranges.length; i += 2) {
        if (ranges[i]! > to || cut.length >= 2 * rangesMax) return cut;
        cut.push(Math.max(ranges[i]!, from), Math.min(ranges[i + 1]!, to));
      }
    }
    return cut;
  }

  /** Returns false if all counters from..to were there already. */
  add(from: number, to: number): boolean {
    const end = this.#chunks[this.#chunks.length - 1];
    if (Array.isArray(end) && end[end.length - 1] === from - 1) end[end.length - 1] = to;
    else if (from > this.highest + 1 || end === undefined) this.append([from, to]);
    else if (this.share(from, to) === "all") return false;
    else this.#insert(from, to);
    return true;
  }

  /** Adds ranges that begin after a gap behind all others. An array is copied. */
  append(chunk: Chunk): void {
    const end = this.#chunks[this.#chunks.length - 1];
    if (!Array.isArray(chunk) || !Array.isArray(end) || end.length + chunk.length > 2 * CHUNK_RANGES_MAX) return this.appendApart(chunk);
    for (const bound of chunk) end.push(bound);
    this.#rangeCount += chunk.length / 2;
  }

  /** Like `append`, but the ranges begin a new chunk. */
  appendApart(chunk: Chunk): void {
    this.#rangeCount += rangeCountOf(chunk);
    if (!Array.isArray(chunk)) {
      this.#chunks.push(chunk);
      return;
    }
    for (let at = 0; at < chunk.length; at += 2 * CHUNK_RANGES_MAX) {
      this.#close();
      this.#open = this.#chunks.push(chunk.slice(at, at + 2 * CHUNK_RANGES_MAX)) - 1;
    }
  }

  join(other: CounterSet): void {
    // Most of a large set is usually here already, and `minus` skips that in whole chunks.
    const news = other.#rangeCount > 1 ? other.minus(this) : other;
    for (const chunk of news.#chunks) {
      if (firstOf(chunk) > this.highest + 1) this.append(chunk);
      else for (let ranges = unpack(chunk), i = 0; i < ranges.length; i += 2) this.add(ranges[i]!, ranges[i + 1]!);
    }
  }

  clone(): CounterSet {
    const copy = new CounterSet(this.#chunks.slice());
    if (this.#open >= 0) copy.#chunks[this.#open] = unpack(this.#chunks[this.#open]!).slice();
    copy.#open = this.#open;
    copy.#rangeCount = this.#rangeCount;
    return copy;
  }

  /** The counters that are not in the other set. It may stop once it has more than `rangesMax` ranges. */
  minus(other: CounterSet, rangesMax = Infinity): CounterSet {
    const rest = new CounterSet();
    // A generator would take most of the time for the usual sets of one range.
    if (this.#chunks.length === 1 && other.#chunks.length <= 1) {
      rest.appendApart(without(unpack(this.#chunks[0]!), rangesIn(other.#chunks[0] ?? [])));
      return rest;
    }
    for (const piece of this.outside(other)) {
      rest.append(piece);
      if (rest.#rangeCount > rangesMax) break;
    }
    return rest;
  }

  /** Like `minus`, in pieces that each take microseconds and may be empty. Neither set may change meanwhile. */
  *outside(other: CounterSet): Generator<Chunk> {
    for (const chunk of this.#chunks) {
      const start = other.#indexOf(firstOf(chunk));
      const share = other.#chunks[start] === chunk ? "all" : other.share(firstOf(chunk), lastOf(chunk));
      if (share === "none") yield chunk;
      else if (share === "some") yield* other.#cutFrom(unpack(chunk), start);
    }
  }

  overlaps(other: CounterSet): boolean {
    return this.#chunks.some((chunk) => {
      const share = other.share(firstOf(chunk), lastOf(chunk));
      if (share !== "some") return share === "all";
      const ranges = unpack(chunk);
      return ranges.some((from, i) => i % 2 === 0 && other.share(from, ranges[i + 1]!) !== "none");
    });
  }

  /** The ranges without this set's counters. Those begin in the chunk at `start`. */
  *#cutFrom(ranges: Ranges, start: number): Generator<Ranges> {
    let rest = ranges;
    for (let at = start; at < this.#chunks.length && rest.length > 0 && firstOf(this.#chunks[at]!) <= lastOf(rest); at++) {
      const chunk = this.#chunks[at]!;
      rest = without(rest, rangesIn(chunk));
      yield rest.splice(0, firstRangeEndingAtOrAfter(rest, lastOf(chunk)));
    }
    yield rest;
  }

  #insert(from: number, to: number): void {
    const chunks = this.#chunks;
    const at = this.#indexOf(from - 1);
    const ranges = this.#edit(at);
    // The new range may reach into later chunks. It covers all of those but the last.
    let end = at + 1;
    while (end < chunks.length && firstOf(chunks[end]!) <= to + 1) end++;
    if (end > at + 1) {
      const reached = chunks.splice(at + 1, end - at - 1);
      ranges.push(...rangesIn(reached.pop()!));
      for (const covered of reached) this.#rangeCount -= rangeCountOf(covered);
    }
    this.#rangeCount += insert(ranges, from, to);
    if (ranges.length > 2 * CHUNK_RANGES_MAX) chunks.splice(at + 1, 0, pack(ranges.splice(2 * (ranges.length >> 2))));
  }

  #edit(at: number): Ranges {
    if (at !== this.#open) this.#close();
    this.#open = at;
    return (this.#chunks[at] = unpack(this.#chunks[at]!));
  }

  #close(): void {
    if (this.#open >= 0) this.#chunks[this.#open] = pack(this.#chunks[this.#open]!);
    this.#open = -1;
  }

  /** The first chunk that ends at or after the counter; the number of chunks if there is none. */
  #indexOf(counter: number): number {
    let low = 0;
    let high = this.#chunks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (lastOf(this.#chunks[middle]!) < counter) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
