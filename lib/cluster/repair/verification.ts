/**
 * The check at the end of a repair: does this node now hold everything that the peer held?
 *
 * Each store has a hash that is the sum of the hashes of its writes (data/digest.ts). So it can be computed what the hash of the peer must
 * be:
 *
 *   hash of my writes − writes that only I hold + writes that only the peer holds = hash of the peer's writes
 *
 * If the two sides are equal, nothing is missing. Writes that only this node holds are found by going through its recent ones, in slices
 * while clients go on writing. Writes that only the peer holds are those that were replaced here and of which the peer has not heard yet.
 *
 * Some of these may have been replaced so long ago that nobody remembers. Then the sums differ although nothing is missing. The result
 * says whether that is possible (`peerBehind`).
 */
import { Context } from "../../core/data/context.ts";
import { DotHasher, type Digest } from "../../core/data/digest.ts";
import { dotOfKey, sameDot, type Dot } from "../../core/data/dot.ts";
import { dotAtEnd, indexAt, type EntryKey } from "../../core/data/layout.ts";
import type { Summary, WireEntry } from "../../core/wire/message.ts";
import type { Store } from "../../core/store/store.ts";
import type { MergeOutcome } from "../../core/store/change.ts";
import { checkDiskRoom } from "../../core/rows/disk-space.ts";
import { dotsOf } from "../../core/data/entry.ts";

/** Index rows of one slice: about two milliseconds. */
const SLICE_ROWS = 2048;
const PAGE_ROWS = 512;

/** Finding a range of writes in the storage takes as long as reading so many rows. */
const SEEK_ROWS = 8;

export type CheckResult =
  | {
      readonly verified: true;
      readonly drops: readonly Dot[];
      /** How many writes only one of the two held. */
      readonly differences: number;
      /** How many of them only this node holds, and the peer has not seen. */
      readonly peerLacks: number;
    }
  | {
      readonly verified: false;
      /** This node has seen writes that the peer has not. So the difference may be something that the peer has to repair. */
      readonly peerBehind: boolean;
      /** About how many writes differ, as far as the counts tell. */
      readonly differences: number;
    };

/** What a sketch has shown. It is used instead of the entries that the peer has sent. */
export interface SketchShows {
  /** Only we hold these, and they have seen them. */
  readonly drops: Context;
  /** Only they hold these; undefined when they named them. */
  readonly onlyTheirs?: readonly Dot[] | undefined;
}

export class Verification {
  readonly #store: Store;
  readonly #theirs: Context;
  readonly #summary: Summary;
  /** Writes of this node that are to be looked at, and those that were. */
  readonly #toWalk: Context;
  readonly #walked = new Context();
  readonly #segments: { readonly incarnation: string; from: number; readonly to: number }[] = [];
  readonly #rest: Digest;
  readonly #hasher: DotHasher;
  /** Writes that only the peer holds, and how many of them are in the sum so far. */
  readonly #onlyTheirs: readonly Dot[];
  #added = 0;
  #restCount: number;
  readonly #drops: Dot[] = [];
  readonly #root: string;
  #onlyOurs = 0;
  readonly #stopListening: () => void;

  /** `full`: the peer has sent everything that it holds. */
  constructor(store: Store, theirs: Context, summary: Summary, named: NamedByPeer, full: boolean, shown?: SketchShows) {
    this.#store = store;
    this.#theirs = theirs;
    this.#summary = summary;
    this.#rest = store.dotRoot.clone();
    this.#hasher = new DotHasher(store.options.digestKey);
    this.#root = store.root.toHash();
    // If the peer has sent everything, there is nothing that it did not mention.
    this.#onlyTheirs = shown?.onlyTheirs ?? [...named.superseded(), ...(full ? [] : named.unheard(theirs))];
    this.#restCount = store.count + this.#onlyTheirs.length;
    this.#toWalk = store.context.minus(full ? named.dots : theirs);
    if (shown !== undefined) this.#toWalk.join(shown.drops.minus(shown.drops.minus(theirs)));
    for (const incarnation of this.#toWalk.incarnations()) {
      const ranges = this.#toWalk.rangesOf(incarnation);
      for (let i = 0; i < ranges.length; i += 2) this.#segments.push({ incarnation, from: ranges[i]!, to: ranges[i + 1]! });
    }
    this.#segments.reverse();
    this.#stopListening = store.listen((dot, live) => {
      if (!live && this.#toWalk.has(dot) && !this.#walked.has(dot)) this.#count(dot, false);
    });
  }

  /** How many writes are to be looked at. */
  get dotsToWalk(): number {
    return this.#segments.reduce((sum, { from, to }) => sum + to - from + 1, 0);
  }

  stop(): void {
    this.#stopListening();
  }

  /** Looks at the next ones. Returns the result when all were looked at. */
  step(): CheckResult | undefined {
    let rowsLeft = SLICE_ROWS;
    for (; rowsLeft > 0 && this.#added < this.#onlyTheirs.length; rowsLeft--) {
      const { incarnation, counter } = this.#onlyTheirs[this.#added++]!;
      this.#hasher.hash(incarnation, counter);
      this.#rest.addDot(this.#hasher);
    }
    while (rowsLeft > 0) {
      const segment = this.#segments[this.#segments.length - 1];
      if (segment === undefined) return this.#conclude();
      rowsLeft -= SEEK_ROWS + this.#walk(segment);
    }
    return undefined;
  }

  #walk(segment: { readonly incarnation: string; from: number; readonly to: number }): number {
    const { incarnation, from, to } = segment;
    const { rows, more } = this.#store.reader.range(indexAt(incarnation, from), indexAt(incarnation, to) + "\0", PAGE_ROWS);
    for (const row of rows) this.#count(dotOfKey(dotAtEnd(row.key)), true);
    const reached = more ? dotOfKey(dotAtEnd(rows[rows.length - 1]!.key)).counter : to;
    this.#walked.addRange(incarnation, from, reached);
    segment.from = reached + 1;
    if (reached >= to) this.#segments.pop();
    return rows.length;
  }

  #count(dot: Dot, live: boolean): void {
    this.#hasher.hash(dot.incarnation, dot.counter);
    this.#rest.subtractDot(this.#hasher);
    this.#restCount--;
    this.#onlyOurs++;
    if (live && this.#theirs.has(dot)) this.#drops.push(dot);
  }

  #conclude(): CheckResult {
    this.stop();
    const differences = this.#onlyTheirs.length + this.#onlyOurs;
    const apart = Math.abs(this.#restCount - this.#summary.count);
    if (apart > 0 || this.#rest.toHash() !== this.#summary.dotRoot) {
      return { verified: false, peerBehind: !this.#theirs.covers(this.#toWalk), differences: differences + apart };
    }
    // The two hold the same writes with different contents. Nothing is missing, but one of the stores is broken.
    if (differences === 0 && this.#root !== this.#summary.root) return { verified: false, peerBehind: false, differences };
    return { verified: true, drops: this.#drops, differences, peerLacks: this.#onlyOurs - this.#drops.length };
  }
}

/**
 * What the peer has sent during one repair, and which of it this node has replaced or deleted since. The peer still holds those, so the
 * check above has to add them.
 */
export class NamedByPeer {
  /** All writes whose values the peer has sent. */
  readonly dots = new Context();
  readonly #store: Store;
  /** For each key the writes that the peer holds and this node does not. */
  readonly #superseded = new Map<EntryKey, Dot[]>();
  readonly #stopListening: () => void;
  /** Keys of which something was lately replaced or deleted here. */
  readonly #removedFrom: Set<EntryKey>;
  /** Those of them that the peer has sent. */
  readonly #keys = new Set<EntryKey>();
  #merging = false;

  constructor(store: Store) {
    this.#store = store;
    this.#removedFrom = store.recentRemovals.keys();
    this.#stopListening = store.listen((dot, live, key) => {
      if (!live) this.#removedFrom.add(key);
      if (!live && !this.#merging && this.dots.has(dot)) this.#supersede(key, dot);
    });
  }

  stop(): void {
    this.#stopListening();
  }

  /** This node has replaced or deleted something that the peer had sent. */
  #supersede(key: EntryKey, dot: Dot): void {
    this.#superseded.set(key, [...(this.#superseded.get(key) ?? []), dot]);
    this.#keys.add(key);
  }

  /** Merges an entry of the peer. It has all values of its key, so it replaces what the peer said of that key before. */
  merge(entry: WireEntry, theirContext: Context, nowMs: number): MergeOutcome {
    checkDiskRoom(this.#store.reader, entry);
    this.#merging = true;
    try {
      const outcome = this.#store.merge(entry, theirContext, nowMs);
      if (this.#removedFrom.size > 0 && this.#removedFrom.has(entry.key)) this.#keys.add(entry.key);
      if (outcome.arrived !== undefined) {
        this.dots.add(outcome.arrived);
        if (this.#superseded.size > 0) this.#superseded.delete(entry.key);
        return outcome;
      }
      for (const { dot } of outcome.theirs) this.dots.add(dot);
      const superseded = outcome.theirs.filter(({ dot }) => !outcome.after.some((ours) => sameDot(ours.dot, dot)));
      if (superseded.length > 0) this.#superseded.set(entry.key, dotsOf(superseded));
      else if (this.#superseded.size > 0) this.#superseded.delete(entry.key);
      return outcome;
    } finally {
      this.#merging = false;
    }
  }

  /** Writes that the peer holds and this node does not, of the keys that the peer has sent. */
  superseded(): Dot[] {
    return [...this.#superseded.values()].flat();
  }

  /** The same of keys that the peer did not send: what was replaced here by writes of which the peer, with this context, has not heard. */
  unheard(theirs: Context): Dot[] {
    return this.#store.recentRemovals.unheardBy(theirs, this.#keys);
  }
}
