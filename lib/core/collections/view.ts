/** The reads of a collection (lib/core/interface/collections.ts), over any source of members. */
import type { Collection, CollectionType, CollectionMember, MemberRange } from "../interface/collections.ts";
import { atOnce, collect, isNewStep, type Steps } from "../steps.ts";
import { afterScore, END, idOf, scoreChars } from "./ids.ts";
import { DRAW_ITEMS, drawAmong, drawByRank } from "./random.ts";
import { ALL_BY_NAME, inWrittenOrder, sortKey, type Held, type MemberSource, type Span } from "./source.ts";

/** Up to this size, a hash or a set keeps the order in which its members were written. */
const WRITTEN_ORDER_MAX = 128;

/** A collection up to this size is read whole for a random member. */
const READ_WHOLE_MIN = 32;

/** A larger collection is read whole only to draw at least half of it. */
const READ_WHOLE_MAX = 65_536;

/** From these offsets on, members are counted instead of passed. Only tests change them. */
export const SEEK = {
  members: 16,
  /** Counts go upwards, so this seek needs a count of all members. The first pages of a leaderboard must not depend on that. */
  fromFarEnd: 300,
};

/** A walk, of which the first `offset` members are still to be skipped. */
export interface Remainder {
  readonly members: Iterable<Held>;
  readonly offset: number;
}

export class CollectionView implements Collection {
  readonly type: CollectionType;
  readonly source: MemberSource;

  constructor(source: MemberSource) {
    this.type = source.type;
    this.source = source;
  }

  get count(): number {
    return this.source.count;
  }

  get(name: Uint8Array): Held | undefined {
    return this.source.get(idOf(this.type, name));
  }

  members(range?: MemberRange, wanted?: number): Iterable<Held> {
    const isUnsorted = range === undefined && (this.type === "hash" || this.type === "set");
    return isUnsorted && this.count <= WRITTEN_ORDER_MAX ? inWrittenOrder(this.source) : this.source.walk(this.#spanOf(range, wanted));
  }

  /** The members that follow the first `offset` of the range. They are skipped by counting, where the source can. */
  *membersAfter(range: MemberRange, offset: number, wanted: number): Steps<Remainder> {
    const span = this.#spanOf(range, wanted);
    const isNear = offset < (span.reverse ? SEEK.fromFarEnd : SEEK.members);
    const rest = isNear || span.from >= span.to ? undefined : yield* this.#seek(span, offset);
    if (rest !== undefined) return { members: this.source.walk(rest), offset: 0 };
    return { members: this.source.walk({ ...span, wanted: offset + wanted }), offset };
  }

  countIn(range: MemberRange): number {
    return atOnce(this.countInSteps(range));
  }

  countInSteps(range: MemberRange): Steps<number> {
    return this.#count(this.#spanOf(range));
  }

  slice(start: number, stop: number, reverse = false): CollectionMember[] {
    return atOnce(this.sliceInSteps(start, stop, reverse));
  }

  *sliceInSteps(start: number, stop: number, reverse = false): Steps<CollectionMember[]> {
    const { count } = this;
    const first = Math.max(0, start < 0 ? count + start : start);
    const last = Math.min(count - 1, stop < 0 ? count + stop : stop);
    if (first > last) return [];
    const found = first === last ? yield* this.#elementAt(reverse ? count - 1 - first : first) : undefined;
    if (found !== undefined) return [found];
    const isFromFarEnd = count - 1 - last < first;
    const wanted = last - first + 1;
    const rest = yield* this.membersAfter(this.inOrder(reverse !== isFromFarEnd), isFromFarEnd ? count - 1 - last : first, wanted);
    const members = yield* takeInSteps(rest.members, wanted, rest.offset);
    return isFromFarEnd ? members.reverse() : members;
  }

  /** All members, in the order of their indexes. */
  inOrder(reverse = false): MemberRange {
    return { by: this.type === "zset" ? "score" : "name", reverse };
  }

  rank(name: Uint8Array): number | undefined {
    const member = this.get(name);
    return member && atOnce(this.rankInSteps(member));
  }

  rankInSteps(member: Held, reverse = false): Steps<number> {
    const all = this.#spanOf(undefined);
    const key = sortKey(all.by, member);
    return this.#count(reverse ? { ...all, from: `${key}\0` } : { ...all, to: key });
  }

  random(count: number, mayRepeat: boolean, random: () => number): CollectionMember[] {
    return atOnce(this.randomInSteps(count, mayRepeat, random));
  }

  *randomInSteps(count: number, mayRepeat: boolean, random: () => number): Steps<CollectionMember[]> {
    const wholeMax = Math.max(READ_WHOLE_MIN, 2 * count, Math.min(DRAW_ITEMS * count, READ_WHOLE_MAX));
    const drawn = this.count > wholeMax ? yield* drawByRank(this.source, count, mayRepeat, random) : undefined;
    return drawn ?? drawAmong(yield* takeInSteps(this.source.walk({ ...ALL_BY_NAME, wanted: this.count })), count, mayRepeat, random);
  }

  *#count(span: Span): Steps<number> {
    if (span.from >= span.to) return 0;
    const counting = this.source.countUpTo?.(span, Infinity);
    if (counting !== undefined) return (yield* counting).count;
    let count = 0;
    for (const walk = this.source.walk(span)[Symbol.iterator](); walk.next().done !== true;) if (isNewStep(++count)) yield;
    return count;
  }

  /** In the middle of a list, a count ends at the element's id, which saves a cursor. Undefined if only a walk can find it. */
  *#elementAt(index: number): Steps<Held | undefined> {
    if (this.type !== "list" || index < SEEK.members || this.count - 1 - index < SEEK.fromFarEnd) return undefined;
    const counting = this.source.countUpTo?.(ALL_BY_NAME, index);
    const counted = counting && (yield* counting);
    return counted?.count === index ? this.source.get(counted.next) : undefined;
  }

  /** The span without its first `offset` members. Undefined if only a walk can find it. */
  *#seek(span: Span, offset: number): Steps<Span | undefined> {
    let index = offset;
    if (span.reverse) {
      const isWhole = span.from === "" && span.to === END;
      const counting = isWhole ? undefined : this.source.countUpTo?.(span, Infinity);
      if (!isWhole && counting === undefined) return undefined;
      index = Math.max(0, (counting === undefined ? this.count : (yield* counting).count) - offset);
    }
    const counting = this.source.countUpTo?.(span, index);
    if (counting === undefined) return undefined;
    const { count, next } = yield* counting;
    let key = next;
    if (count < index) {
      const [member] = yield* takeInSteps(this.source.walk({ by: span.by, from: next, to: span.to, reverse: false }), 1, index - count);
      key = member === undefined ? span.to : sortKey(span.by, member);
    }
    return span.reverse ? { ...span, to: key } : { ...span, from: key };
  }

  #spanOf(range = this.inOrder(), wanted?: number): Span {
    const { by, reverse = false } = range;
    if (range.by === "name") {
      const { min, max } = range;
      const from = min === undefined ? "" : idOf(this.type, min.at) + (min.isExclusive === true ? "\0" : "");
      return { by, from, to: max === undefined ? END : idOf(this.type, max.at) + (max.isExclusive === true ? "" : "\0"), reverse, wanted };
    }
    const { min, max } = range;
    const from = min === undefined ? "" : (min.isExclusive === true ? afterScore : scoreChars)(min.at);
    return { by, from, to: max === undefined ? END : (max.isExclusive === true ? scoreChars : afterScore)(max.at), reverse, wanted };
  }
}

/** Every collection is a view. */
export function sourceIn(collection: Collection): MemberSource {
  return (collection as CollectionView).source;
}

/** Skips `skip` items and takes up to `count`, without reading any further. */
export function takeInSteps<T>(items: Iterable<T | undefined>, count = Infinity, skip = 0): Steps<T[]> {
  return collect(items, (item, index) => (index < skip ? undefined : item), count);
}

export function take<T>(items: Iterable<T>, count: number): T[] {
  return atOnce(takeInSteps(items, count));
}
