/**
 * Two ways to read members without stalling the node: an atomic read in steps that a ReplyBudget bounds, or a walk of any length.
 */
import { ALL_BY_NAME, byTimeOfWriting, type Held, type MemberSource, type Span } from "../../../core/collections/source.ts";
import { CollectionView, sourceIn, takeInSteps } from "../../../core/collections/view.ts";
import { ConcordError } from "../../../core/errors.ts";
import type { Collection, CollectionMember, MemberRange } from "../../../core/interface/collections.ts";
import { REPLY_ITEMS_MAX, type ReplyBudget } from "../../../core/interface/reply-budget.ts";
import { atOnce, STEP, type Steps } from "../../../core/steps.ts";
import type { CommandContext } from "../command.ts";
import type { Reply } from "../reply.ts";
import { runAtomically } from "../transactions/atomic.ts";
import { createPacer, inTurns, takeTurns } from "../turns.ts";

/** Spends every member that it reads, also those that it only passes. */
export class BoundedCollection extends CollectionView {
  /** For `visit`. */
  readonly unbounded: Collection;
  readonly budget: ReplyBudget;

  constructor(collection: Collection, budget: ReplyBudget) {
    super(new BoundedSource(sourceIn(collection), budget));
    this.unbounded = collection;
    this.budget = budget;
  }

  /** Like `members()`, but refuses a collection with too many before it reads any. */
  all(): Iterable<CollectionMember> {
    this.budget.expect(this.count);
    return this.members();
  }

  override sliceInSteps(start: number, stop: number, reverse = false): Steps<CollectionMember[]> {
    const { offset, count } = ranksOf(this, start, stop);
    if (count > 0) this.budget.expect(Math.min(offset + count, this.count - offset));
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
    const members = [...this.walk(ALL_BY_NAME)];
    return this.#source.inWrittenOrder?.() ?? members.sort(byTimeOfWriting);
  }

  countIn(span: Span): number | undefined {
    return this.#source.countIn?.(span);
  }

  tally(name: string): number {
    return this.#source.tally!(name);
  }
}

/** Runs a read of these keys in turns with other clients, and yet atomically. If they change meanwhile, it runs again as a transaction. */
export function readInTurns(
  store: CommandContext,
  keys: readonly Buffer[],
  read: (store: CommandContext) => Steps<Reply>,
): Reply | Promise<Reply> {
  const steps = read(store);
  const first = steps.next();
  if (first.done === true) return first.value;
  if (store.drafts !== undefined) return inTurns(steps);
  // Comparing so many keys after each turn would cost more than the read.
  if (keys.length > STEP.items) return atOnce(steps);
  const tags = keys.map((key) => store.values.get(key)?.tag);
  const goOn = async (): Promise<Reply> => {
    for (;;) {
      const pause = takeTurns();
      if (pause !== undefined) {
        await pause;
        if (store.client.isGone()) throw new ConcordError("unavailable", "the client has closed its connection");
        if (keys.some((key, at) => store.values.get(key)?.tag !== tags[at])) break;
      }
      const step = steps.next();
      if (step.done === true) return step.value;
    }
    return runAtomically(store, async (draft) => inTurns(read(draft)), keys);
  };
  return goOn();
}

/** Refuses to read all members of collections that share a budget, before any is read. */
export function expectAll(collections: readonly BoundedCollection[]): void {
  collections[0]!.budget.expect(collections.reduce((sum, { count }) => sum + count, 0));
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

/**
 * Calls `onMember` until it returns false. A long walk pauses, and so is no snapshot: only a transaction notices a change in between.
 */
export async function visit(
  { members, offset, count }: Walk,
  onMember: (member: CollectionMember, index: number) => unknown,
): Promise<void> {
  if (count <= 0) return;
  const pace = createPacer();
  let index = 0;
  for (const member of members) {
    if (index >= offset && onMember(member, index) === false) return;
    if (++index >= offset + count) return;
    const pause = pace();
    if (pause !== undefined) await pause;
  }
}

/** Some members of a collection, which can be read in both ways. */
export interface Selection {
  read(collection: BoundedCollection): Steps<CollectionMember[]>;
  walk(collection: Collection): Walk;
}

export const ALL_MEMBERS: Selection = {
  read: (collection) => takeInSteps(collection.all()),
  walk: (collection) => ({ members: collection.members({ by: "name" }), offset: 0, count: Infinity }),
};

/** The indexes are those of `Collection.slice`. */
export function byRank(start: number, stop: number, reverse = false): Selection {
  return {
    read: (collection) => collection.sliceInSteps(start, stop, reverse),
    walk: (collection) => ({
      members: collection.members({ by: collection.type === "zset" ? "score" : "name", reverse }),
      ...ranksOf(collection, start, stop),
    }),
  };
}

export function byRange(range: MemberRange, offset: number, count: number): Selection {
  return {
    read(collection) {
      // Counting is much faster than reading.
      if (Math.min(offset + count, collection.count) > REPLY_ITEMS_MAX) collection.budget.expect(collection.countIn(range));
      return takeInSteps(collection.members(range), count, offset);
    },
    walk: (collection) => ({ members: collection.members(range), offset, count }),
  };
}

function ranksOf({ count }: Collection, start: number, stop: number): Omit<Walk, "members"> {
  const first = Math.max(0, start < 0 ? count + start : start);
  const last = Math.min(count - 1, stop < 0 ? count + stop : stop);
  return { offset: first, count: last - first + 1 };
}
