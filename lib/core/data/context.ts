/**
 * A context: the set of all writes that a node has ever seen, including those that were replaced or deleted. In the literature it is the
 * causal context of a CRDT, stored as a version vector with exceptions.
 *
 * The context replaces tombstones. A write that is in the context but no longer stored was replaced or deleted. A deleted key therefore
 * needs no record and no garbage collection.
 *
 * Each writer numbers its writes 1, 2, 3, … (dot.ts). The context keeps ranges of these counters per writer, usually a single one such as
 * 1–5000. A write that arrives out of order starts a second range. The gap is an exception, and the ranges merge when it is filled.
 *
 * Joining contexts is commutative, associative and idempotent (test/core/data/context.test.ts).
 */
import type { Dot, Incarnation } from "./dot.ts";
import { firstRangeEndingAtOrAfter, includes, joined, without, type Ranges } from "./ranges.ts";

export class Context {
  readonly #ranges = new Map<Incarnation, Ranges>();
  #rangeCount = 0;

  /** Builds a context from dots; for tests and small sets. */
  static of(dots: Iterable<Dot>): Context {
    const context = new Context();
    for (const dot of dots) context.add(dot);
    return context;
  }

  get incarnationCount(): number {
    return this.#ranges.size;
  }

  /** The number of gaps between ranges. Each costs memory. */
  get exceptionCount(): number {
    return this.#rangeCount - this.#ranges.size;
  }

  get isEmpty(): boolean {
    return this.#ranges.size === 0;
  }

  incarnations(): IterableIterator<Incarnation> {
    return this.#ranges.keys();
  }

  /** The ranges of one writer: from, to, from, to, … Not to be modified, and valid until the next change. */
  rangesOf(incarnation: Incarnation): readonly number[] {
    return this.#ranges.get(incarnation) ?? [];
  }

  has(dot: Dot): boolean {
    return this.hasCounter(dot.incarnation, dot.counter);
  }

  hasCounter(incarnation: Incarnation, counter: number): boolean {
    const ranges = this.#ranges.get(incarnation);
    if (ranges === undefined) return false;
    const at = firstRangeEndingAtOrAfter(ranges, counter);
    return at < ranges.length && ranges[at]! <= counter;
  }

  /** The highest counter seen from a writer; 0 if there is none. */
  highest(incarnation: Incarnation): number {
    const ranges = this.#ranges.get(incarnation);
    return ranges === undefined ? 0 : ranges[ranges.length - 1]!;
  }

  /** Adds a write. Returns false if it was there already. */
  add(dot: Dot): boolean {
    const ranges = this.#ranges.get(dot.incarnation);
    if (ranges !== undefined && ranges[ranges.length - 1] === dot.counter - 1) {
      ranges[ranges.length - 1] = dot.counter;
      return true;
    }
    return this.addRange(dot.incarnation, dot.counter, dot.counter);
  }

  /** Adds the writes from..to. Returns false if all of them were there already. */
  addRange(incarnation: Incarnation, from: number, to: number): boolean {
    let ranges = this.#ranges.get(incarnation);
    if (ranges === undefined) {
      ranges = [];
      this.#ranges.set(incarnation, ranges);
    }
    const first = firstRangeEndingAtOrAfter(ranges, from - 1);
    if (first < ranges.length && ranges[first]! <= from && ranges[first + 1]! >= to) return false;
    let last = first;
    let low = from;
    let high = to;
    while (last < ranges.length && ranges[last]! <= to + 1) {
      low = Math.min(low, ranges[last]!);
      high = Math.max(high, ranges[last + 1]!);
      last += 2;
    }
    this.#rangeCount += 1 - (last - first) / 2;
    if (first === ranges.length) ranges.push(low, high);
    else ranges.splice(first, last - first, low, high);
    return true;
  }

  /** Adds the ranges of a new writer: sorted, with gaps between them. */
  adopt(incarnation: Incarnation, ranges: Ranges): void {
    this.#replace(incarnation, ranges);
  }

  /** Removes a write, so that a repair fetches it again. Returns false if it was absent. */
  remove({ incarnation, counter }: Dot): boolean {
    const ranges = this.#ranges.get(incarnation);
    if (ranges === undefined || !this.hasCounter(incarnation, counter)) return false;
    const left = without(ranges, [counter, counter]);
    this.#replace(incarnation, left);
    if (left.length === 0) this.#ranges.delete(incarnation);
    return true;
  }

  /** Removes all writes of the other context. */
  subtract(other: Context): void {
    for (const [incarnation, theirs] of other.#ranges) {
      const rest = without(this.#ranges.get(incarnation) ?? [], theirs);
      this.#replace(incarnation, rest);
      if (rest.length === 0) this.#ranges.delete(incarnation);
    }
  }

  /** Adds all writes of the other context. */
  join(other: Context): void {
    for (const [incarnation, theirs] of other.#ranges) {
      const mine = this.#ranges.get(incarnation);
      if (mine === undefined) this.#replace(incarnation, theirs.slice());
      else if (theirs[0]! > mine[mine.length - 1]! + 1) this.#append(mine, theirs);
      else if (theirs.length <= 8) for (let i = 0; i < theirs.length; i += 2) this.addRange(incarnation, theirs[i]!, theirs[i + 1]!);
      else this.#replace(incarnation, joined(mine, theirs));
    }
  }

  /** Appends in place, because copying a large context for each piece would be slow. */
  #append(mine: Ranges, later: readonly number[]): void {
    for (const bound of later) mine.push(bound);
    this.#rangeCount += later.length / 2;
  }

  clone(): Context {
    const copy = new Context();
    for (const [incarnation, ranges] of this.#ranges) copy.#replace(incarnation, ranges.slice());
    return copy;
  }

  /** A copy with the writes of these writers only. */
  only(incarnations: Iterable<Incarnation>): Context {
    const part = new Context();
    for (const incarnation of incarnations) {
      const ranges = this.#ranges.get(incarnation);
      if (ranges !== undefined) part.#replace(incarnation, ranges.slice());
    }
    return part;
  }

  /** The writes that are in this context and not in the other. */
  minus(other: Context): Context {
    const rest = new Context();
    for (const [incarnation, mine] of this.#ranges) {
      const left = without(mine, other.#ranges.get(incarnation) ?? []);
      if (left.length > 0) rest.#replace(incarnation, left);
    }
    return rest;
  }

  /** The writes of one writer between two counters (inclusive), as ranges. */
  rangesWithin(incarnation: Incarnation, from: number, to: number): number[] {
    const ranges = this.#ranges.get(incarnation) ?? [];
    const cut: number[] = [];
    for (let i = firstRangeEndingAtOrAfter(ranges, from); i < ranges.length && ranges[i]! <= to; i += 2) {
      cut.push(Math.max(ranges[i]!, from), Math.min(ranges[i + 1]!, to));
    }
    return cut;
  }

  covers(other: Context): boolean {
    for (const [incarnation, theirs] of other.#ranges) {
      const mine = this.#ranges.get(incarnation);
      if (mine === undefined || !includes(mine, theirs)) return false;
    }
    return true;
  }

  overlaps(other: Context): boolean {
    for (const [incarnation, mine] of this.#ranges) {
      const theirs = other.#ranges.get(incarnation);
      if (theirs === undefined) continue;
      for (let i = 0; i < mine.length; i += 2) {
        const at = firstRangeEndingAtOrAfter(theirs, mine[i]!);
        if (at < theirs.length && theirs[at]! <= mine[i + 1]!) return true;
      }
    }
    return false;
  }

  /** The number of writes in the context. */
  dotCount(): number {
    let dots = 0;
    for (const ranges of this.#ranges.values()) for (let i = 0; i < ranges.length; i += 2) dots += 1 + ranges[i + 1]! - ranges[i]!;
    return dots;
  }

  equals(other: Context): boolean {
    if (this.#rangeCount !== other.#rangeCount || this.#ranges.size !== other.#ranges.size) return false;
    for (const [incarnation, mine] of this.#ranges) {
      const theirs = other.#ranges.get(incarnation);
      if (theirs?.length !== mine.length) return false;
      for (let i = 0; i < mine.length; i++) if (mine[i] !== theirs[i]) return false;
    }
    return true;
  }

  /**
   * A subset with at most `exceptionsMax` gaps, for messages that need not be complete. Reporting fewer writes is safe: the peer only sends
   * or keeps more than necessary.
   */
  lowerBound(exceptionsMax: number): Context {
    if (this.exceptionCount <= exceptionsMax) return this;
    const bound = new Context();
    let left = exceptionsMax;
    for (const [incarnation, ranges] of this.#ranges) {
      const kept = ranges.slice(0, 2 + 2 * Math.min(left, ranges.length / 2 - 1));
      left -= kept.length / 2 - 1;
      bound.#replace(incarnation, kept);
    }
    return bound;
  }

  *dots(): Generator<Dot> {
    for (const [incarnation, ranges] of this.#ranges) {
      for (let i = 0; i < ranges.length; i += 2) {
        for (let counter = ranges[i]!; counter <= ranges[i + 1]!; counter++) yield { incarnation, counter };
      }
    }
  }

  /** The first `dotsMax` writes, or all if there are fewer. */
  firstDots(dotsMax: number): Context {
    const first = new Context();
    let left = dotsMax;
    for (const [incarnation, ranges] of this.#ranges) {
      for (let i = 0; i < ranges.length && left > 0; i += 2) {
        const to = Math.min(ranges[i + 1]!, ranges[i]! + left - 1);
        first.addRange(incarnation, ranges[i]!, to);
        left -= to - ranges[i]! + 1;
      }
    }
    return first;
  }

  #replace(incarnation: Incarnation, ranges: Ranges): void {
    this.#rangeCount += (ranges.length - (this.#ranges.get(incarnation)?.length ?? 0)) / 2;
    this.#ranges.set(incarnation, ranges);
  }
}

/** Splits a context into parts of at most `rangesMax` ranges, so that a large one can be processed in slices. */
export function partsOf(context: Context, rangesMax: number): Context[] {
  const parts: Context[] = [];
  let rangesLeft = 0;
  for (const incarnation of context.incarnations()) {
    const ranges = context.rangesOf(incarnation);
    for (let from = 0; from < ranges.length;) {
      if (rangesLeft === 0) {
        parts.push(new Context());
        rangesLeft = rangesMax;
      }
      const taken = ranges.slice(from, from + 2 * rangesLeft);
      parts[parts.length - 1]!.adopt(incarnation, taken);
      from += taken.length;
      rangesLeft -= taken.length / 2;
    }
  }
  return parts;
}
