/**
 * Two ways to read members without stalling the node: a read in steps that a ReplyBudget bounds, or a walk of any length.
 */
import {
  ALL_BY_NAME,
  byTimeOfWriting,
  type Candidates,
  type Counted,
  type Held,
  type MemberSource,
  type Span,
} from "../../../core/collections/source.ts";
import { CollectionView, sourceIn, takeInSteps } from "../../../core/collections/view.ts";
import type { Collection, CollectionMember, MemberRange } from "../../../core/interface/collections.ts";
import { REPLY_ITEMS_MAX, type ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { Effort, type Steps } from "../../../core/steps.ts";
import { inTurns } from "../../../runtime/turns.ts";

/** Spends every member that it reads, also those that it only passes, but none that it skips by counting. */
export class BoundedCollection extends CollectionView {
  /** For `visit`. */
  readonly unbounded: CollectionView;
  readonly budget: ReplyBudget;

  constructor(collection: Collection, budget: ReplyBudget) {
    super(new BoundedSource(sourceIn(collection), budget));
    this.unbounded = new CollectionView(sourceIn(collection));
    this.budget = budget;
  }

  /** Like `members()`, but refuses a collection with too many before it reads any. */
  all(): Iterable<CollectionMember> {
    this.budget.expect(this.count);
    return this.members(undefined, this.count);
  }

  override sliceInSteps(start: number, stop: number, reverse = false): Steps<CollectionMember[]> {
    this.budget.expect(ranksOf(this, start, stop).count);
    return super.sliceInSteps(start, stop, reverse);
  }
}

class BoundedSource implements MemberSource {
  readonly type: MemberSource["type"];
  readonly ends: MemberSource["ends"];
  readonly #source: MemberSource;
  readonly #budget: ReplyBudget;

  constructor(source: MemberSource, budget: ReplyBudget) {
    this.type = source.type;
    this.ends = source.ends;
    this.#source = source;
    this.#budget = budget;
  }

  get count(): number {
    return this.#source.count;
  }

  get(id: string): Held | undefined {
    const member = this.#source.get(id);
    this.#budget.spend(1, member === undefined ? 0 : bytesOfMember(member));
    return member;
  }

  *walk(span: Span): Iterable<Held> {
    for (const member of this.#source.walk(span)) {
      this.#budget.spend(1, bytesOfMember(member));
      yield member;
    }
  }

  inWrittenOrder(): Held[] {
    // The first read refuses large members before all are in memory.
    const members = [...this.walk({ ...ALL_BY_NAME, wanted: this.count })];
    return this.#source.inWrittenOrder?.() ?? members.sort(byTimeOfWriting);
  }

  countUpTo(span: Span, max: number): Steps<Counted> | undefined {
    return this.#source.countUpTo?.(span, max);
  }

  /** The caller knows how many members it draws, so only their bytes are spent. */
  *candidates(): Steps<Candidates> {
    const budget = this.#budget;
    const all = yield* this.#source.candidates();
    function* at(rank: number): Steps<Held | undefined> {
      const member = yield* all.at(rank);
      if (member !== undefined) budget.spend(0, bytesOfMember(member));
      return member;
    }
    return { count: all.count, at };
  }

  tally(name: string): number {
    return this.#source.tally!(name);
  }
}

/** Refuses to read all members of collections that share a budget, before any is read. */
export function expectAll(collections: readonly BoundedCollection[]): void {
  collections[0]!.budget.expect(collections.reduce((sum, { count }) => sum + count, 0));
}

/** Like `every`, within a sequence of results. It adds an undefined for each lookup, so that lookups count towards a step. */
export function* holdsForAll<T>(items: readonly T[], lookUp: (item: T) => boolean): Generator<undefined, boolean> {
  for (const item of items) {
    yield;
    if (!lookUp(item)) return false;
  }
  return true;
}

export function bytesOfMember({ name, value }: CollectionMember): number {
  return name.length + value.length;
}

/** The `count` members that follow the first `offset`. */
export interface Walk {
  readonly members: Iterable<CollectionMember>;
  readonly offset: number;
  readonly count: number;
}

/** Calls `onMember` until it returns false. */
export function* visit({ members, offset, count }: Walk, onMember: (member: CollectionMember, index: number) => unknown): Steps<void> {
  if (count <= 0) return;
  const effort = new Effort();
  let index = 0;
  for (const member of members) {
    if (index >= offset && onMember(member, index) === false) return;
    if (++index >= offset + count) return;
    if (effort.spend(bytesOfMember(member))) yield;
  }
}

/** Some members of a collection, which can be read in both ways. */
export interface Selection {
  read(collection: BoundedCollection): Steps<CollectionMember[]>;
  walk(collection: CollectionView): Walk | Promise<Walk>;
}

export const ALL_MEMBERS: Selection = {
  read: (collection) => takeInSteps(collection.all()),
  walk: (collection) => ({ members: collection.members({ by: "name" }), offset: 0, count: Infinity }),
};

/** The indexes are those of `Collection.slice`. */
export function byRank(start: number, stop: number, reverse = false): Selection {
  return {
    read: (collection) => collection.sliceInSteps(start, stop, reverse),
    walk(collection) {
      const { offset, count } = ranksOf(collection, start, stop);
      return inTurns(walkOf(collection, collection.inOrder(reverse), offset, count));
    },
  };
}

export function byRange(range: MemberRange, offset: number, count: number): Selection {
  return {
    *read(collection) {
      // Counting is much faster than reading.
      if (Math.min(count, collection.count) > REPLY_ITEMS_MAX) collection.budget.expect((yield* collection.countInSteps(range)) - offset);
      const walk = yield* walkOf(collection, range, offset, count);
      return yield* takeInSteps(walk.members, count, walk.offset);
    },
    walk: (collection) => inTurns(walkOf(collection, range, offset, count)),
  };
}

function* walkOf(collection: CollectionView, range: MemberRange, offset: number, count: number): Steps<Walk> {
  return { ...(yield* collection.membersAfter(range, offset, Math.min(count, collection.count))), count };
}

/** The first `count` members from one end. */
export function walkFromEnd({ unbounded }: BoundedCollection, reverse: boolean, count: number, wanted = count): Walk {
  return { members: unbounded.members(unbounded.inOrder(reverse), wanted), offset: 0, count };
}

function ranksOf({ count }: Collection, start: number, stop: number): Omit<Walk, "members"> {
  const first = Math.max(0, start < 0 ? count + start : start);
  const last = Math.min(count - 1, stop < 0 ? count + stop : stop);
  return { offset: first, count: last - first + 1 };
}
