/**
 * A whole value (whole.ts) as the base of a collection, joined with the member entries that were written since.
 *
 * The value is never converted. That would give its members new dots, and so undo a concurrent deletion. An entry takes the place of the
 * base's member of that name, unless a node has written that member into the whole value later. A mark beside the entry tells which values
 * of the base its writer had seen: any other is a conflict, and survives a removal.
 */
import { formatDot } from "../data/dot.ts";
import { isExpired, type Sibling, type Siblings } from "../data/entry.ts";
import { compareStamps } from "../data/time.ts";
import type { CollectionType } from "../interface/collections.ts";
import { writerOf } from "../policy/policy.ts";
import { expiredDotsIn, partsShown } from "../policy/stored.ts";
import type { Steps } from "../steps.ts";
import { distinctValues, isRemovalMark, marks } from "./entries.ts";
import { NO_ENDS } from "./ids.ts";
import { memberOfJson } from "./member-json.ts";
import {
  ALL_BY_NAME,
  joinCandidates,
  mergeWalks,
  sourceOf,
  type Candidates,
  type Contest,
  type Held,
  type MemberSource,
  type Span,
} from "./source.ts";
import type { StoredMembers } from "./stored-members.ts";
import type { WholeType } from "./whole.ts";
import { BoundedMap } from "../bounded-map.ts";

/** Keeps the most recent results. */
class Recent<T> {
  readonly #values: BoundedMap<string, T>;

  constructor(max: number) {
    this.#values = new BoundedMap(max);
  }

  get(key: string, compute: () => T): T {
    const value = this.#values.get(key) ?? compute();
    this.#values.renew(key, value);
    return value;
  }
}

export interface Base extends MemberSource {
  /** The member's visible value, and then those that it hides. */
  valuesOf(id: string): Contest;
  contests(): Iterable<Contest>;
}

const bases = new Recent<Base>(16);
const counts = new Recent<number>(256);
const contestedIds = new Recent<readonly string[]>(256);

/** The members of a key's own values. */
export function baseOf(type: WholeType, own: Siblings, nowMs: number): Base {
  const live = own.filter((sibling) => !isExpired(sibling, nowMs));
  const version = [type, expiredDotsIn(live, nowMs).length, ...live.map(({ dot, digest }) => formatDot(dot) + digest)].join();
  return bases.get(version, () => {
    const members = partsShown(type === "hash" ? "fields" : "union", live, nowMs).map((parts, position) =>
      parts.map(({ name, value, dot, stamp, expiresAtMs = 0 }) => ({
        ...memberOfJson(type, name, value),
        expiresAtMs,
        origin: { dots: [dot], stamp, position },
        write: { dot, stamp, writer: writerOf(dot, live) },
      })),
    );
    const contests = new Map(members.filter((values) => values.length > 1).map((values) => [values[0]!.id, values]));
    const source = sourceOf(
      type,
      members.map((values) => values[0]!),
    );
    const valuesOf = (id: string): Contest => {
      const only = source.get(id);
      return contests.get(id) ?? (only === undefined ? [] : [only]);
    };
    return Object.assign(source, { valuesOf, contests: () => contests.values() });
  });
}

/** Counting a joined collection takes a pass over the smaller side. A writer knows the new count, and saves the next write that pass. */
export function rememberCount(tag: string, count: number): void {
  counts.get(tag, () => count);
}

export class JoinedSource implements MemberSource {
  readonly type: CollectionType;
  readonly ends = NO_ENDS;
  readonly #base: Base;
  readonly #stored: StoredMembers;
  readonly #tag: () => string;
  readonly #wasCreated: () => boolean;
  /** Counted once: a later count could include later writes, and would be cached under the old tag. */
  #count: number | undefined;

  /** `wasCreated`: whether a node has begun the collection without any base. */
  constructor(base: Base, stored: StoredMembers, tag: () => string, wasCreated: () => boolean) {
    this.#wasCreated = wasCreated;
    this.type = base.type;
    this.#base = base;
    this.#stored = stored;
    this.#tag = tag;
  }

  get count(): number {
    return (this.#count ??= counts.get(this.#tag(), () => {
      let count = this.#base.count + this.#stored.count;
      for (const [id, siblings] of this.#entriesOfSmallerSide()) {
        if (this.#base.get(id) === undefined) continue;
        // Of a member on both sides, one side's does not count.
        if (this.#leftOfBase(id, siblings) === undefined || this.#stored.memberOf(id, siblings) !== undefined) count--;
      }
      return count;
    }));
  }

  get(id: string): Held | undefined {
    const siblings = this.#stored.siblingsOf(id);
    return this.#leftOfBase(id, siblings) ?? this.#stored.memberOf(id, siblings);
  }

  *contests(): Iterable<Contest> {
    if (this.type !== "hash") return;
    const ofBase = contestedIds.get(this.#tag(), () => {
      const candidates = new Map(this.#entriesOfSmallerSide());
      for (const [shown] of this.#base.contests()) candidates.set(shown!.id, this.#stored.siblingsOf(shown!.id));
      return [...candidates].flatMap(([id, siblings]) => (this.#base.get(id) && this.#contestOf(id, siblings) ? id : [])).sort();
    });
    for (const id of ofBase) {
      const values = this.#contestOf(id, this.#stored.siblingsOf(id));
      // A hidden value may have expired since.
      if (values !== undefined) yield values;
    }
    for (const values of this.#stored.contests()) if (this.#base.get(values[0]!.id) === undefined) yield values;
  }

  /** Of a member of the base. Without a mark, only a writer that began the collection anew is known not to have seen the base. */
  #contestOf(id: string, siblings: Siblings): Contest | undefined {
    const found = siblings.filter(isRemovalMark);
    const overwriting = found.length > 0 || siblings.length === 0 || this.#wasCreated() ? found : siblings;
    const unseen = this.#base.valuesOf(id).filter((old) => !this.#isReplaced(old, overwriting));
    if (unseen.length + siblings.length - found.length < 2) return undefined;
    const added = this.#stored.valuesOf(id, siblings);
    const isBaseShown = this.#leftOfBase(id, siblings) !== undefined;
    const values = distinctValues(this.type, isBaseShown ? [...unseen, ...added] : [...added, ...unseen]);
    return values.length > 1 && (isBaseShown || added.length > 0) ? values : undefined;
  }

  walk(span: Span): Iterable<Held> {
    return mergeWalks(span, this.#walkBase(span), this.#walkAdded(span));
  }

  *candidates(): Steps<Candidates> {
    const get = (id: string) => this.get(id);
    const old = yield* this.#base.candidates();
    function* at(rank: number): Steps<Held | undefined> {
      const member = yield* old.at(rank);
      return member && get(member.id);
    }
    return joinCandidates(yield* this.#stored.candidates(), ({ id }) => this.#base.get(id) === undefined, { count: old.count, at });
  }

  *#walkBase(span: Span): Iterable<Held> {
    for (const { id } of this.#base.walk(span)) {
      const member = this.get(id);
      if (member !== undefined) yield member;
    }
  }

  *#walkAdded(span: Span): Iterable<Held> {
    for (const member of this.#stored.walk(span)) if (this.#base.get(member.id) === undefined) yield member;
  }

  *#entriesOfSmallerSide(): Iterable<readonly [string, Siblings]> {
    if (this.#stored.count < this.#base.count) yield* this.#stored.entries();
    else for (const { id } of this.#base.walk(ALL_BY_NAME)) yield [id, this.#stored.siblingsOf(id)];
  }

  #leftOfBase(id: string, siblings: Siblings): Held | undefined {
    return this.#base.valuesOf(id).find((old) => !this.#isReplaced(old, siblings));
  }

  #isReplaced(old: Held, siblings: Siblings): boolean {
    const replaces = (sibling: Sibling): boolean =>
      compareStamps(sibling.stamp, old.origin!.stamp) >= 0 && (!isRemovalMark(sibling) || marks(sibling, old));
    return this.#stored.unexpired(siblings).some(replaces);
  }
}
