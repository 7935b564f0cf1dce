/**
 * A context: the set of all writes that a node has ever seen, including those that were replaced or deleted. In the literature it is the
 * causal context of a CRDT, stored as a version vector with exceptions.
 *
 * The context replaces tombstones. A write that is in the context but no longer stored was replaced or deleted. A deleted key therefore
 * needs no record and no garbage collection.
 *
 * Each writer numbers its writes 1, 2, 3, … (dot.ts). The context keeps ranges of these counters per writer, usually a single one such as
 * 1–5000. A write that arrives out of order starts a second range. The gap is an exception, and the ranges merge when it is filled.
 * A context may have any number of gaps (chunks/counter-set.ts).
 *
 * Joining contexts is commutative, associative and idempotent (test/core/data/context.test.ts).
 */
import { rangesIn, unpack, type Chunk } from "./chunks/chunk.ts";
import { CounterSet } from "./chunks/counter-set.ts";
import { COUNTER_MAX, type Dot, type Incarnation } from "./dot.ts";
import type { Ranges } from "./ranges.ts";

/** Stands in for a writer of whom nothing was seen. It is never modified. */
const NONE = new CounterSet();

/** Comparing this many pieces takes about a millisecond. */
const PART_PIECES_MAX = 64;

export class Context {
  /** No set in here is empty. */
  readonly #writers = new Map<Incarnation, CounterSet>();
  #rangeCount = 0;
  #trackers: Set<Incarnation>[] | undefined;

  /** Builds a context from dots. For many dots, it is fastest if they are in order. */
  static of(dots: Iterable<Dot>): Context {
    const context = new Context();
    for (const dot of dots) context.add(dot);
    return context;
  }

  get incarnationCount(): number {
    return this.#writers.size;
  }

  get rangeCount(): number {
    return this.#rangeCount;
  }

  /** The number of gaps between ranges. */
  get exceptionCount(): number {
    return this.#rangeCount - this.#writers.size;
  }

  get isEmpty(): boolean {
    return this.#writers.size === 0;
  }

  incarnations(): IterableIterator<Incarnation> {
    return this.#writers.keys();
  }

  /** From now on, each writer that may have changed is added to this set. Its owner empties it. */
  trackChanges(): Set<Incarnation> {
    const changed = new Set<Incarnation>();
    (this.#trackers ??= []).push(changed);
    return changed;
  }

  /** The counters of one writer. Not to be modified, and valid until the next change. */
  chunksOf(incarnation: Incarnation): readonly Chunk[] {
    return this.#of(incarnation).chunks;
  }

  /** All ranges of one writer: from, to, from, to, … Where there may be millions, use `rangesWithin`. */
  rangesOf(incarnation: Incarnation): Ranges {
    return this.rangesWithin(incarnation, 1, COUNTER_MAX);
  }

  /** The first `rangesMax` ranges of one writer between two counters, which are inclusive. */
  rangesWithin(incarnation: Incarnation, from: number, to: number, rangesMax = Infinity): Ranges {
    return this.#of(incarnation).within(from, to, rangesMax);
  }

  has(dot: Dot): boolean {
    return this.hasCounter(dot.incarnation, dot.counter);
  }

  hasCounter(incarnation: Incarnation, counter: number): boolean {
    return this.#of(incarnation).has(counter);
  }

  /** The highest counter seen from a writer; 0 if there is none. */
  highest(incarnation: Incarnation): number {
    return this.#of(incarnation).highest;
  }

  /** The highest counter up to which all of a writer's dots were seen; 0 if its first one is missing. */
  contiguous(incarnation: Incarnation): number {
    const counters = this.#of(incarnation);
    if (counters.rangeCount === 1) return counters.has(1) ? counters.highest : 0;
    const [first, last = 0] = this.rangesWithin(incarnation, 1, COUNTER_MAX, 1);
    return first === 1 ? last : 0;
  }

  /** Adds a write. Returns false if it was there already. */
  add(dot: Dot): boolean {
    return this.addRange(dot.incarnation, dot.counter, dot.counter);
  }

  /** Adds the writes from..to. Returns false if all of them were there already. */
  addRange(incarnation: Incarnation, from: number, to: number): boolean {
    const counters = this.#toExtend(incarnation);
    const before = counters.rangeCount;
    const isNew = counters.add(from, to);
    this.#rangeCount += counters.rangeCount - before;
    return isNew;
  }

  /** Adds sorted ranges that begin after a gap behind the writer's others. They begin a new chunk. */
  adopt(incarnation: Incarnation, ranges: Ranges): void {
    if (ranges.length === 0) return;
    this.#toExtend(incarnation).appendApart(ranges);
    this.#rangeCount += ranges.length / 2;
  }

  /** Removes a write, so that a repair fetches it again. Returns false if it was absent. */
  remove(dot: Dot): boolean {
    if (!this.has(dot)) return false;
    this.subtract(Context.of([dot]));
    return true;
  }

  /** Removes all writes of the other context. */
  subtract(other: Context): void {
    for (const [incarnation, theirs] of other.#writers) this.#set(incarnation, this.#of(incarnation).minus(theirs));
  }

  /** Adds all writes of the other context. */
  join(other: Context): void {
    for (const [incarnation, theirs] of other.#writers) {
      const mine = this.#toExtend(incarnation);
      const before = mine.rangeCount;
      mine.join(theirs);
      this.#rangeCount += mine.rangeCount - before;
    }
  }

  clone(): Context {
    const copy = new Context();
    for (const [incarnation, counters] of this.#writers) copy.#writers.set(incarnation, counters.clone());
    copy.#rangeCount = this.#rangeCount;
    return copy;
  }

  /** A copy with the writes of these writers only. */
  only(incarnations: Iterable<Incarnation>): Context {
    const part = new Context();
    part.copyFrom(this, incarnations);
    return part;
  }

  /** Replaces the writes of these writers by those that the other context has. */
  copyFrom(other: Context, incarnations: Iterable<Incarnation>): void {
    for (const incarnation of incarnations) this.#set(incarnation, other.#of(incarnation).clone());
  }

  /** The writes that are in this context and not in the other. It may stop once the result has more than `exceptionsMax` gaps. */
  minus(other: Context, exceptionsMax = Infinity): Context {
    const rest = new Context();
    for (const [incarnation, mine] of this.#writers) {
      if (rest.exceptionCount > exceptionsMax) break;
      const theirs = other.#of(incarnation);
      if (mine.rangeCount > 1 || !theirs.covers(mine)) rest.#set(incarnation, mine.minus(theirs, exceptionsMax - rest.exceptionCount + 1));
    }
    return rest;
  }

  /**
   * Like `minus`, in parts of at most `rangesMax` ranges. Each takes a bounded time, so some may be empty. Neither context may change
   * meanwhile.
   */
  *partsOutside(other: Context, rangesMax: number): Generator<Context, void> {
    let part = new Context();
    let pieces = 0;
    for (const [incarnation, mine] of this.#writers) {
      for (const piece of mine.outside(other.#of(incarnation))) {
        for (let ranges = unpack(piece), at = 0; at < ranges.length;) {
          if (part.#rangeCount >= rangesMax) part = yield* renewed(part);
          const taken = ranges.slice(at, at + 2 * (rangesMax - part.#rangeCount));
          part.adopt(incarnation, taken);
          at += taken.length;
        }
        if (++pieces % PART_PIECES_MAX === 0) part = yield* renewed(part);
      }
    }
    if (!part.isEmpty) yield part;
  }

  covers(other: Context): boolean {
    for (const [incarnation, theirs] of other.#writers) if (!this.#of(incarnation).covers(theirs)) return false;
    return true;
  }

  overlaps(other: Context): boolean {
    for (const [incarnation, mine] of this.#writers) if (mine.overlaps(other.#of(incarnation))) return true;
    return false;
  }

  /** The number of writes in the context. */
  dotCount(): number {
    let dots = 0;
    for (const counters of this.#writers.values()) dots += counters.size;
    return dots;
  }

  equals(other: Context): boolean {
    return this.#rangeCount === other.#rangeCount && this.dotCount() === other.dotCount() && this.covers(other);
  }

  /**
   * A subset with at most `exceptionsMax` gaps, for messages that need not be complete. Reporting fewer writes is safe: the peer only sends
   * or keeps more than necessary. It is this context itself if that is small enough.
   */
  lowerBound(exceptionsMax: number): Context {
    if (this.exceptionCount <= exceptionsMax) return this;
    const bound = new Context();
    for (const [incarnation, mine] of this.#writers)
      bound.adopt(incarnation, mine.within(1, COUNTER_MAX, 1 + exceptionsMax - bound.exceptionCount));
    return bound;
  }

  /** A subset with at most `exceptionsMax` gaps: the last ranges of each writer. */
  lastRanges(exceptionsMax = 0): Context {
    const last = new Context();
    const each = 1 + Math.floor(exceptionsMax / this.#writers.size);
    for (const [incarnation, { chunks }] of this.#writers) last.adopt(incarnation, rangesIn(chunks.at(-1)!).slice(-2 * each));
    return last;
  }

  /** A superset without gaps: each writer's counters from 1 to the highest. */
  upperBound(): Context {
    const bound = new Context();
    for (const [incarnation, { highest }] of this.#writers) bound.addRange(incarnation, 1, highest);
    return bound;
  }

  *dots(): Generator<Dot, void> {
    for (const [incarnation, { chunks }] of this.#writers) {
      for (const chunk of chunks) {
        for (let ranges = unpack(chunk), i = 0; i < ranges.length; i += 2) {
          for (let counter = ranges[i]!; counter <= ranges[i + 1]!; counter++) yield { incarnation, counter };
        }
      }
    }
  }

  /** The first `dotsMax` writes, or all if there are fewer. */
  firstDots(dotsMax: number): Context {
    const first = new Context();
    let left = dotsMax;
    for (const dot of this.dots()) {
      if (left-- <= 0) break;
      first.add(dot);
    }
    return first;
  }

  #of(incarnation: Incarnation): CounterSet {
    return this.#writers.get(incarnation) ?? NONE;
  }

  /** The caller must add something to the set. */
  #toExtend(incarnation: Incarnation): CounterSet {
    this.#track(incarnation);
    let counters = this.#writers.get(incarnation);
    if (counters === undefined) this.#writers.set(incarnation, (counters = new CounterSet()));
    return counters;
  }

  #track(incarnation: Incarnation): void {
    if (this.#trackers !== undefined) for (const changed of this.#trackers) changed.add(incarnation);
  }

  #set(incarnation: Incarnation, counters: CounterSet): void {
    this.#track(incarnation);
    this.#rangeCount += counters.rangeCount - this.#of(incarnation).rangeCount;
    if (counters.rangeCount === 0) this.#writers.delete(incarnation);
    else this.#writers.set(incarnation, counters);
  }
}

/** Yields a finished part, and returns the next one. */
function* renewed(part: Context): Generator<Context, Context> {
  yield part;
  return new Context();
}
