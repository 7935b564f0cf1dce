/**
 * What a client has seen of a collection, according to its token.
 *
 * The token is a version vector: the last dot of each writer. A second dot of the same writer gives the number of its values that the key
 * held, which tells removals after the read from earlier ones. That number is never above the first dot's counter, so the token is a valid
 * version vector as a whole.
 */
import type { Context } from "../data/context.ts";
import { TERM_TYPE } from "../data/digest.ts";
import { coverageBy, type Dot, type Incarnation } from "../data/dot.ts";
import { dotsOf } from "../data/entry.ts";
import { membersPrefix } from "../data/reserved-keys.ts";
import type { CollectionType } from "../interface/collections.ts";
import { writesMergedIn } from "../policy/stored.ts";
import type { Removal } from "../store/removals.ts";
import type { Store } from "../store/store.ts";
import { termsIn } from "./deadline.ts";
import { deadlineKey, memberIn, memberKey, placeOf, unlessCleared } from "./entries.ts";
import { unlessHidden } from "./renewals.ts";
import type { Held } from "./source.ts";
import type { KeyState } from "./state.ts";

/**
 * The dots for a token. The vector stops at a gap in the context, because a member in the gap has not been seen (version-token.ts goes
 * further). `written`: the client's own last write, which may have left no value.
 */
export function seenDots({ summary, own }: KeyState, context: Pick<Context, "contiguous">, written?: Dot): Dot[] {
  const ofOwn = new Map<Incarnation, number>();
  for (const { incarnation, counter } of [...dotsOf(own), ...writesMergedIn(own)])
    ofOwn.set(incarnation, Math.max(counter, ofOwn.get(incarnation) ?? 0));
  const vector = written === undefined ? [] : [written];
  const counts: Dot[] = [];
  /** Returns the counter up to which the vector covers the writer. */
  const add = (incarnation: Incarnation, last: number): number => {
    if (incarnation === written?.incarnation) return written.counter;
    const counter = Math.min(last, context.contiguous(incarnation));
    if (counter > 0) vector.push({ incarnation, counter });
    return counter;
  };
  for (const [incarnation, last] of ofOwn) if (summary?.writers.has(incarnation) !== true) add(incarnation, last);
  for (const [incarnation, { highest, live }] of summary?.writers ?? []) {
    const covered = add(incarnation, Math.max(highest, ofOwn.get(incarnation) ?? 0));
    if (covered >= highest) counts.push({ incarnation, counter: live });
  }
  return vector.concat(counts);
}

/** Like `seenDots` with the present context. Few clients read the token of a write, so that of many writers is left until one does. */
export function seenDotsLater(state: KeyState, store: Store, written: Dot | undefined): () => Dot[] {
  const writers = state.summary?.writers;
  if (writers?.olderRow === undefined) {
    const dots = seenDots(state, store.context, written);
    return () => dots;
  }
  const ofOwn = [...dotsOf(state.own), ...writesMergedIn(state.own)].map(({ incarnation }) => incarnation);
  const context = store.gaps.snapshot([...ofOwn, ...writers.latest.keys()]);
  return () => seenDots(state, context, written);
}

interface History {
  readonly all: readonly Removal[];
  /** The values that the client has read. */
  readonly ofRead: readonly Removal[];
  /** Values of writers for which the token has no number. They may have been removed before the read. */
  readonly undated: readonly Removal[];
  readonly isComplete: boolean;
}

/** What has become of a collection since a client's read, as far as this node's list of recent removals tells. */
export class SinceRead {
  readonly hasSeen: (dot: Dot) => boolean;
  readonly #store: Store;
  readonly #state: KeyState;
  readonly #seen: readonly Dot[];
  #history: History | undefined;

  constructor(store: Store, state: KeyState, seen: readonly Dot[]) {
    this.#store = store;
    this.#state = state;
    this.#seen = seen;
    this.hasSeen = coverageBy(seen);
  }

  /** The type that the client has read, if its members have been removed since. */
  get removedType(): CollectionType | undefined {
    const parts = this.#found.ofRead.map(({ key }) => placeOf(key).part);
    return parts.find((part) => part !== "deadline" && part !== "intent" && part !== "unknown");
  }

  /** Whether `removed` lists all members that the client has read and that are gone. */
  get isComplete(): boolean {
    return this.#found.isComplete;
  }

  /** The members that the client has read, and that were removed or replaced since, by id. Undefined for a value that was too large. */
  removed(type: CollectionType): Map<string, Held | undefined> {
    const members = new Map<string, Held | undefined>();
    const { ofRead, undated } = this.#found;
    // An element that was popped before the read must not be taken for an equal new one.
    for (const { key, dot, written } of type === "list" ? ofRead : [...undated, ...ofRead]) {
      const { part, id } = placeOf(key);
      const value = written?.value;
      if (part === type && written?.contentType !== TERM_TYPE)
        members.set(id, value && memberIn(type, id, [{ ...written, value, dot, expiresAtMs: 0, digest: "" }], 0));
    }
    return members;
  }

  /** The dots of the values that the client seems to have read, including those that are gone. */
  dotsRead(): Dot[] {
    return [...this.#coveredDots(), ...this.#found.ofRead.map(({ dot }) => dot)];
  }

  /** The base's member with this id, if an entry that the client has not seen hides it. */
  replacedInBase(type: CollectionType, id: string): Held | undefined {
    const member = this.#state.base?.get(id);
    const entry = member && this.#store.read(memberKey(this.#state.key, type, id));
    return entry?.some(({ dot }) => !this.hasSeen(dot)) === true ? member : undefined;
  }

  /** The ids of members that were both added and removed after the read. Only the writers that the token names give that order. */
  shortLived(): Set<string> {
    const isLater = (dot: Dot): boolean => !this.hasSeen(dot) && this.hasSeen({ ...dot, counter: 1 });
    return new Set(this.#found.all.filter(({ dot }) => isLater(dot)).map(({ key }) => placeOf(key).id));
  }

  /** Of each writer's values that the token covers, as many as are missing now were removed last. */
  get #found(): History {
    if (this.#history !== undefined) return this.#history;
    const all = this.#store.recentRemovals.under(membersPrefix(this.#state.key));
    const missing = this.#missingByWriter();
    const unnoticed = all.filter(({ dot, by }) => this.hasSeen(dot) && !by.every((write) => this.hasSeen(write)));
    const undated = unnoticed.filter(({ dot }) => !missing.has(dot.incarnation));
    const ofRead = unnoticed.toReversed().filter(({ dot }) => {
      const left = missing.get(dot.incarnation) ?? 0;
      if (left <= 0) return false;
      missing.set(dot.incarnation, left - 1);
      return true;
    });
    return (this.#history = { all, ofRead, undated, isComplete: [...missing.values()].every((left) => left <= 0) });
  }

  /** How many of the values that the client has read are gone. */
  #missingByWriter(): Map<Incarnation, number> {
    const missing = new Map<Incarnation, number>();
    const writers = new Set<Incarnation>();
    for (const { incarnation, counter } of this.#seen) {
      if (writers.has(incarnation)) missing.set(incarnation, counter);
      writers.add(incarnation);
    }
    for (const { incarnation } of this.#coveredDots())
      if (missing.has(incarnation)) missing.set(incarnation, missing.get(incarnation)! - 1);
    return missing;
  }

  *#coveredDots(): Iterable<Dot> {
    const { collections } = this.#store;
    const { key } = this.#state;
    const cleared = collections.clearingOf(key)?.seen;
    const hidden = this.#state.summary?.renewed && collections.hiddenOf(key);
    for (const [entry, siblings] of collections.entriesUnder(membersPrefix(key))) {
      const shown = entry === deadlineKey(key) ? termsIn(siblings) : unlessHidden(siblings, hidden);
      yield* dotsOf(unlessCleared(shown, cleared)).filter(this.hasSeen);
    }
  }
}
