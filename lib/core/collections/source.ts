/**
 * Where a collection's members come from. Entries in the storage (stored-members.ts), a whole value (whole.ts) and uncommitted changes
 * on top of either all have this shape, so commands read them through one view (view.ts).
 */
import { firstAtOrAfter } from "../data/bytes.ts";
import type { Dot } from "../data/dot.ts";
import type { Sibling } from "../data/entry.ts";
import { GROUP_MARK } from "../data/reserved-keys.ts";
import { compareStamps, type Stamp } from "../data/time.ts";
import type { CollectionType, CollectionMember } from "../interface/collections.ts";
import { finished, type Steps } from "../steps.ts";
import { isGroupMember, talliesOf } from "./groups/group-members.ts";
import { END, endsWith, NO_ENDS, SCORE_BYTES, scoreChars, type Ends } from "./ids.ts";

export interface Held extends CollectionMember {
  readonly id: string;
  /** The writes that added the member, the time of the latest, and its place in a whole value. Unknown for members that are not stored here. */
  readonly origin?: { readonly dots: readonly Dot[]; readonly stamp: Stamp; readonly position?: number } | undefined;
  /** Only in a `Contest` and a base: the write that has set this value. */
  readonly write?: Written;
  /** One of a field's concurrent values has a TTL, so the field may change without a write. */
  readonly mayChange?: boolean;
}

export type Written = Pick<Sibling, "dot" | "stamp" | "writer">;

/** The different concurrent values of one member, the visible one first. */
export type Contest = readonly Held[];

export type Order = "name" | "score";

/** The members whose sort key is at least `from` and less than `to`. */
export interface Span {
  readonly by: Order;
  readonly from: string;
  readonly to: string;
  readonly reverse: boolean;
  /** How many members the reader expects to take. It only saves reads. */
  readonly wanted?: number | undefined;
}

/** A span has `count` members before the sort key `next`. */
export interface Counted {
  readonly count: number;
  readonly next: string;
}

/** Each member at exactly one rank. Other ranks give undefined. */
export interface Candidates {
  readonly count: number;
  at(rank: number): Steps<Held | undefined>;
}

/** The candidates of two sources. `isShown` hides some of the first. */
export function joinCandidates(first: Candidates, isShown: (member: Held) => boolean, second: Candidates): Candidates {
  return {
    count: first.count + second.count,
    *at(rank) {
      if (rank >= first.count) return yield* second.at(rank - first.count);
      const member = yield* first.at(rank);
      return member !== undefined && isShown(member) ? member : undefined;
    },
  };
}

const NO_CANDIDATES: Candidates = { count: 0, at: () => finished(undefined) };

/** The part of a span that a walk reaches after this member. */
export function spanAfter(span: Span, member: Held): Span {
  const key = sortKey(span.by, member);
  return span.reverse ? { ...span, to: key } : { ...span, from: `${key}\0` };
}

export interface MemberSource {
  readonly type: CollectionType;
  readonly count: number;
  readonly ends: Ends;
  get(id: string): Held | undefined;
  walk(span: Span): Iterable<Held>;
  /** Counts upwards from `from`. It may stop short of a finite `max`, and never exceeds it. Undefined if only a walk can count. */
  countUpTo?(span: Span, max: number): Steps<Counted> | undefined;
  /** For random draws (random.ts). */
  candidates(): Steps<Candidates>;
  /** Only for a stream: a count of members of its consumer groups (groups/group-members.ts), without a walk. */
  tally?(name: string): number;
  /** The members that have several values. */
  contests?(): Iterable<Contest>;
  /** For a source whose members do not all have an `origin`. */
  inWrittenOrder?(): Held[];
}

/** Reads all members at once. */
export function inWrittenOrder(source: MemberSource): Held[] {
  return source.inWrittenOrder?.() ?? [...source.walk({ ...ALL_BY_NAME, wanted: source.count })].sort(byTimeOfWriting);
}

export function byTimeOfWriting({ origin: a }: Held, { origin: b }: Held): number {
  return compareStamps(a!.stamp, b!.stamp) || (a!.position ?? 0) - (b!.position ?? 0);
}

export const ALL_BY_NAME: Span = { by: "name", from: "", to: END, reverse: false };

export const NO_BYTES = Buffer.alloc(0);

export function sortKey(by: Order, { id, score }: Held): string {
  return by === "name" ? id : scoreChars(score) + id;
}

export function emptySource(type: CollectionType): MemberSource {
  return { type, count: 0, ends: NO_ENDS, get: () => undefined, walk: () => [], candidates: () => finished(NO_CANDIDATES), tally: () => 0 };
}

/** Merges two walks of one span that have no member in common. */
export function* mergeWalks({ by, reverse }: Span, first: Iterable<Held>, second: Iterable<Held>): Iterable<Held> {
  const others = second[Symbol.iterator]();
  let other = others.next();
  for (const member of first) {
    for (; other.done !== true && sortKey(by, other.value) < sortKey(by, member) !== reverse; other = others.next()) yield other.value;
    yield member;
  }
  for (; other.done !== true; other = others.next()) yield other.value;
}

/** The sort keys of a changing group of members. They are sorted when an order is first needed. */
class SortKeys {
  readonly #members: () => Iterable<Held | undefined>;
  readonly #sorted = new Map<Order, string[]>();

  constructor(members: () => Iterable<Held | undefined>) {
    this.#members = members;
  }

  onChange(removed: Held | undefined, added: Held | undefined): void {
    for (const [by, keys] of this.#sorted) {
      if (removed !== undefined) keys.splice(firstAtOrAfter(keys, sortKey(by, removed)), 1);
      if (added !== undefined) keys.splice(firstAtOrAfter(keys, sortKey(by, added)), 0, sortKey(by, added));
    }
  }

  in(by: Order): readonly string[] {
    if (!this.#sorted.has(by))
      this.#sorted.set(by, [...this.#members()].flatMap((member) => (member === undefined ? [] : [sortKey(by, member)])).sort());
    return this.#sorted.get(by)!;
  }

  countIn({ by, from, to }: Span): number {
    return firstAtOrAfter(this.in(by), to) - firstAtOrAfter(this.in(by), from);
  }
}

/** Changes in memory, on top of another source. */
export class ChangedSource implements MemberSource {
  readonly type: CollectionType;
  ends: Ends;
  readonly #below: MemberSource;
  /** Undefined for a removed member. */
  readonly #changed = new Map<string, Held | undefined>();
  #added = 0;
  #addedToTallies: Map<string, number> | undefined;
  readonly #ownKeys = new SortKeys(() => this.#changed.values());
  /** The members of the source below that have been changed. */
  readonly #hidden: Held[] = [];
  readonly #hiddenKeys = new SortKeys(() => this.#hidden);
  /** The last walk in each direction began with changed members, up to `rest`. Without it, each of many pops would pass all earlier ones. */
  readonly #passed: ({ readonly span: Span; rest: Span } | undefined)[] = [];

  constructor(below: MemberSource) {
    this.type = below.type;
    this.ends = below.ends;
    this.#below = below;
  }

  get count(): number {
    return this.#below.count + this.#added;
  }

  get(id: string): Held | undefined {
    return this.#changed.has(id) ? this.#changed.get(id) : this.#below.get(id);
  }

  /** `before` is what `get` returns now. */
  set(id: string, before: Held | undefined, after: Held | undefined): void {
    this.#ownKeys.onChange(this.#changed.get(id), after);
    if (before !== undefined && !this.#changed.has(id)) {
      this.#hidden.push(before);
      this.#hiddenKeys.onChange(undefined, before);
    }
    this.#changed.set(id, after);
    this.#added += Number(after !== undefined) - Number(before !== undefined);
    if (after !== undefined && this.type === "list") this.ends = endsWith(this.ends, id);
    if (this.type !== "stream" || !isGroupMember(id)) return;
    if (before !== undefined) this.#addToTallies(before, -1);
    if (after !== undefined) this.#addToTallies(after, 1);
  }

  tally(name: string): number {
    return this.#below.tally!(name) + (this.#addedToTallies?.get(name) ?? 0);
  }

  #addToTallies(member: Held, sign: 1 | -1): void {
    const added = (this.#addedToTallies ??= new Map<string, number>());
    for (const name of [GROUP_MARK, ...talliesOf(member)]) added.set(name, (added.get(name) ?? 0) + sign);
  }

  walk(span: Span): Iterable<Held> {
    return this.#changed.size === 0 ? this.#below.walk(span) : mergeWalks(span, this.#unchanged(span), this.#own(span));
  }

  /** Leaves room for all added members, because it is not known yet which of them the count will pass. */
  countUpTo(span: Span, max: number): Steps<Counted> | undefined {
    const room = max - this.#ownKeys.countIn(span);
    const counting = room < 0 ? undefined : this.#below.countUpTo?.(span, room);
    return counting && this.#corrected(span, counting);
  }

  *#corrected(span: Span, counting: Steps<Counted>): Steps<Counted> {
    const { count, next } = yield* counting;
    const passed = { ...span, to: next };
    return { count: count + this.#ownKeys.countIn(passed) - this.#hiddenKeys.countIn(passed), next };
  }

  *candidates(): Steps<Candidates> {
    const ids = this.#ownKeys.in("name");
    const own: Candidates = { count: ids.length, at: (rank) => finished(this.#changed.get(ids[rank]!)) };
    return joinCandidates(yield* this.#below.candidates(), ({ id }) => !this.#changed.has(id), own);
  }

  inWrittenOrder(): Held[] {
    const members = new Map<string, Held | undefined>(inWrittenOrder(this.#below).map((member) => [member.id, member]));
    for (const [id, member] of this.#changed) members.set(id, member);
    return [...members.values()].filter((member) => member !== undefined);
  }

  *#unchanged(span: Span): Iterable<Held> {
    const last = this.#passed[Number(span.reverse)];
    const isSame = last?.span.by === span.by && last.span.from === span.from && last.span.to === span.to;
    const passed = (this.#passed[Number(span.reverse)] = isSame ? last : { span, rest: span });
    let isAtStart = true;
    for (const member of this.#below.walk({ ...passed.rest, wanted: span.wanted })) {
      if (!this.#changed.has(member.id)) {
        isAtStart = false;
        yield member;
      } else if (isAtStart) passed.rest = spanAfter(span, member);
    }
  }

  *#own({ by, from, to, reverse }: Span): Iterable<Held> {
    const keys = this.#ownKeys.in(by);
    const start = firstAtOrAfter(keys, from);
    const end = firstAtOrAfter(keys, to);
    for (let i = 0; i < end - start; i++) {
      const key = keys[reverse ? end - 1 - i : start + i]!;
      yield this.#changed.get(by === "name" ? key : key.slice(SCORE_BYTES))!;
    }
  }
}

/** Of several members with one id, the last stays. */
export function sourceOf(type: CollectionType, members: Iterable<Held>): MemberSource {
  const source = new ChangedSource(emptySource(type));
  for (const member of members) source.set(member.id, source.get(member.id), member);
  return source;
}
