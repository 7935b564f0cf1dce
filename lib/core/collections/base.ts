/**
 * A whole value (whole.ts) as the base of a collection, joined with the member entries that were written since.
 *
 * The value is never converted. That would give its members new dots, and so undo a concurrent deletion. An entry takes the place of the
 * base's member of that name, unless a node has written that member into the whole value later.
 */
import { formatDot } from "../data/dot.ts";
import { isExpired, type Siblings } from "../data/entry.ts";
import { compareStamps } from "../data/time.ts";
import type { CollectionType } from "../interface/collections.ts";
import { expiredDotsIn, partsShown } from "../policy/stored.ts";
import type { Steps } from "../steps.ts";
import { NO_ENDS } from "./ids.ts";
import { memberOfJson } from "./member-json.ts";
import { ALL_BY_NAME, joinCandidates, mergeWalks, sourceOf, type Candidates, type Held, type MemberSource, type Span } from "./source.ts";
import type { StoredMembers } from "./stored-members.ts";
import type { WholeType } from "./whole.ts";

/** Keeps the most recent results. */
class Recent<T> {
  readonly #values = new Map<string, T>();
  readonly #max: number;

  constructor(max: number) {
    this.#max = max;
  }

  get(key: string, compute: () => T): T {
    const value = this.#values.get(key) ?? compute();
    this.#values.delete(key);
    this.#values.set(key, value);
    if (this.#values.size > this.#max) this.#values.delete(this.#values.keys().next().value!);
    return value;
  }
}

const bases = new Recent<MemberSource>(16);
const counts = new Recent<number>(256);

/** The members of a key's own values. */
export function baseOf(type: WholeType, own: Siblings, nowMs: number): MemberSource {
  const live = own.filter((sibling) => !isExpired(sibling, nowMs));
  const version = [type, expiredDotsIn(live, nowMs).length, ...live.map(({ dot, digest }) => formatDot(dot) + digest)].join();
  return bases.get(version, () =>
    sourceOf(
      type,
      partsShown(type === "hash" ? "fields" : "union", live, nowMs).map(({ name, value, dot, stamp, expiresAtMs = 0 }, position) => ({
        ...memberOfJson(type, name, value),
        expiresAtMs,
        origin: { dots: [dot], stamp, position },
      })),
    ),
  );
}

/** Counting a joined collection takes a pass over the smaller side. A writer knows the new count, and saves the next write that pass. */
export function rememberCount(tag: string, count: number): void {
  counts.get(tag, () => count);
}

export class JoinedSource implements MemberSource {
  readonly type: CollectionType;
  readonly ends = NO_ENDS;
  readonly #base: MemberSource;
  readonly #stored: StoredMembers;
  readonly #tag: () => string;
  /** Counted once: a later count could include later writes, and would be cached under the old tag. */
  #count: number | undefined;

  constructor(base: MemberSource, stored: StoredMembers, tag: () => string) {
    this.type = base.type;
    this.#base = base;
    this.#stored = stored;
    this.#tag = tag;
  }

  get count(): number {
    return (this.#count ??= counts.get(this.#tag(), () => {
      let count = this.#base.count + this.#stored.count;
      const entries = this.#stored.count < this.#base.count ? this.#stored.entries() : this.#entriesOfBase();
      for (const [id, siblings] of entries) {
        const old = this.#base.get(id);
        // Of a member on both sides, one side's does not count.
        if (old !== undefined && (this.#isReplaced(old, siblings) || this.#stored.memberOf(id, siblings) !== undefined)) count--;
      }
      return count;
    }));
  }

  get(id: string): Held | undefined {
    const old = this.#base.get(id);
    const siblings = this.#stored.siblingsOf(id);
    return old === undefined || this.#isReplaced(old, siblings) ? this.#stored.memberOf(id, siblings) : old;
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

  *#entriesOfBase(): Iterable<readonly [string, Siblings]> {
    for (const { id } of this.#base.walk(ALL_BY_NAME)) yield [id, this.#stored.siblingsOf(id)];
  }

  #isReplaced(old: Held, siblings: Siblings): boolean {
    return this.#stored.unexpired(siblings).some(({ stamp }) => compareStamps(stamp, old.origin!.stamp) >= 0);
  }
}
