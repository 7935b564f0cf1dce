/**
 * The check at the end of a repair: does this node now hold everything that the peer held?
 *
 * A store's digest is the sum of the hashes of its live dots (lib/core/data/digest.ts), so this node can compute the digest that the peer
 * must have:
 *
 *     my digest − dots that only I hold + dots that only the peer holds = the peer's digest
 *
 * If the equation holds, nothing is missing. The dots that only this node holds are found by scanning its recent writes, in slices, while
 * clients keep writing. The dots that only the peer holds were replaced here by writes that the peer has not received yet.
 *
 * This node may have forgotten some of those replacements. The digests then differ although nothing is missing. `peerBehind` in the result
 * reports whether that is possible.
 */
import { Context } from "../../core/data/context.ts";
import { DotHasher, type Digest } from "../../core/data/digest.ts";
import { compareDots, dotOfKey, sameDot, type Dot } from "../../core/data/dot.ts";
import { dotAtEnd, type EntryKey } from "../../core/data/layout.ts";
import type { Summary, WireEntry } from "../../core/wire/message.ts";
import type { Store } from "../../core/store/store.ts";
import { Arrival } from "../../core/store/arrival.ts";
import type { MergeOutcome } from "../../core/store/change.ts";
import { checkDiskSpace } from "../../core/rows/disk-space.ts";
import type { Steps } from "../../core/steps.ts";
import type { Ranges } from "../../core/data/ranges.ts";
import { IndexReader } from "../../core/rows/index-reader.ts";
import type { Differences } from "./decoding.ts";
import { dotsOf } from "../../core/data/entry.ts";

/** Index rows of one slice: about two milliseconds. */
const SLICE_ROWS = 2048;

/** Each range counts as this many rows, because it may need a seek. */
const SEEK_ROWS = 8;

/** Ranges of the context that are compared at once. */
const PART_RANGES = 1_024;

export type CheckResult =
  | {
      readonly verified: true;
      readonly drops: Context;
      /** The number of dots that only one of the two nodes held. */
      readonly differences: number;
      /** How many of those are new to the peer. */
      readonly peerLacks: number;
    }
  | {
      readonly verified: false;
      /** This node has seen writes that the peer has not, so the difference may disappear once the peer repairs itself. */
      readonly peerBehind: boolean;
      /** An estimate of the number of differing dots, from the counts. */
      readonly differences: number;
    };

export class Verification {
  /** Dots that only the peer holds. */
  readonly onlyTheirs: Context;
  readonly #store: Store;
  readonly #theirs: Context;
  readonly #summary: Summary;
  /** This node's context at the start. */
  readonly #mine: Context;
  /** The dots that the peer is expected to hold if this node does. All others are scanned. */
  readonly #shared: Context;
  /** Those are scanned too. */
  readonly #candidates: Context;
  readonly #scanned = new Context();
  readonly #steps: Steps<void>;
  #rowsLeft = 0;
  readonly #expectedDigest: Digest;
  readonly #hasher: DotHasher;
  #expectedCount: number;
  readonly #drops = new Context();
  readonly #root: string;
  #onlyOurs = 0;
  readonly #stopListening: () => void;

  /** `full` is true if the peer has sent everything that it holds. `shown` takes precedence over what the received entries imply. */
  constructor(store: Store, theirs: Context, summary: Summary, received: ReceivedDots, full: boolean, shown?: Differences) {
    this.#store = store;
    this.#theirs = theirs;
    this.#summary = summary;
    this.#expectedDigest = store.dotRoot.clone();
    this.#hasher = new DotHasher(store.options.digestKey);
    this.#root = store.root.toHash();
    // In a full repair the peer has sent every key, so there are no unsent keys to account for.
    const superseded = (): Dot[] => [...received.superseded(), ...(full ? [] : received.supersededUnsent(theirs))];
    this.onlyTheirs = shown?.onlyTheirs ?? Context.of(superseded().sort(compareDots));
    this.#expectedCount = store.count + this.onlyTheirs.dotCount();
    this.#mine = store.context.clone();
    this.#shared = full ? received.dots : theirs;
    this.#candidates = shown?.drops.minus(shown.drops.minus(this.#shared)) ?? new Context();
    this.#steps = this.#check();
    this.#stopListening = store.listen((dot, live) => {
      if (!live && this.#isToScan(dot) && !this.#scanned.has(dot)) this.#count(dot, false);
    });
  }

  stop(): void {
    this.#stopListening();
  }

  /** Scans the next slice. Returns the result when the scan is complete. */
  step(): CheckResult | undefined {
    this.#rowsLeft = SLICE_ROWS;
    return this.#steps.next().done === true ? this.#conclude() : undefined;
  }

  #isToScan(dot: Dot): boolean {
    return this.#mine.has(dot) && (!this.#shared.has(dot) || this.#candidates.has(dot));
  }

  *#check(): Steps<void> {
    for (const { incarnation, counter } of this.onlyTheirs.dots()) {
      this.#hasher.hash(incarnation, counter);
      this.#expectedDigest.addDot(this.#hasher);
      if (--this.#rowsLeft <= 0) yield;
    }
    for (const part of this.#mine.partsOutside(this.#shared, PART_RANGES)) yield* this.#scanAll(part);
    for (const part of this.#candidates.partsOutside(new Context(), PART_RANGES)) yield* this.#scanAll(part);
  }

  *#scanAll(part: Context): Steps<void> {
    // Finding an empty part has taken a step's time.
    if (part.isEmpty) yield;
    for (const incarnation of part.incarnations()) {
      for (let ranges = part.rangesOf(incarnation); ranges.length > 0; ranges = this.#scan(incarnation, ranges))
        if (this.#rowsLeft <= 0) yield;
    }
  }

  /** Scans until the slice is used up. Returns the remaining ranges. */
  #scan(incarnation: string, ranges: Ranges): Ranges {
    const index = new IndexReader(this.#store.reader, incarnation, ranges);
    for (let i = 0; i < ranges.length; i += 2) {
      for (let from = ranges[i]!; from <= ranges[i + 1]!;) {
        if (this.#rowsLeft <= 0) return [from, ...ranges.slice(i + 1)];
        const { rows, last } = index.read(from, ranges[i + 1]!);
        for (const row of rows) this.#count(dotOfKey(dotAtEnd(row.key)), true);
        this.#scanned.addRange(incarnation, from, last);
        this.#rowsLeft -= SEEK_ROWS + rows.length;
        from = last + 1;
      }
    }
    return [];
  }

  #count(dot: Dot, live: boolean): void {
    this.#hasher.hash(dot.incarnation, dot.counter);
    this.#expectedDigest.subtractDot(this.#hasher);
    this.#expectedCount--;
    this.#onlyOurs++;
    if (live && this.#theirs.has(dot)) this.#drops.add(dot);
  }

  #conclude(): CheckResult {
    this.stop();
    const differences = this.onlyTheirs.dotCount() + this.#onlyOurs;
    const countDifference = Math.abs(this.#expectedCount - this.#summary.count);
    if (countDifference > 0 || this.#expectedDigest.toHash() !== this.#summary.dotRoot) {
      return { verified: false, peerBehind: !this.#theirs.covers(this.#mine), differences: differences + countDifference };
    }
    // The nodes hold the same dots with different contents. Nothing is missing, but one of the stores is corrupt.
    if (differences === 0 && this.#root !== this.#summary.root) return { verified: false, peerBehind: false, differences };
    return { verified: true, drops: this.#drops, differences, peerLacks: this.#onlyOurs - this.#drops.dotCount() };
  }
}

/**
 * Tracks the dots that the peer sent during one repair, and which of them this node has replaced or deleted. The peer still holds those, so
 * verification has to add them to the digest.
 */
export class ReceivedDots {
  /** The dots of all values that the peer has sent. */
  readonly dots = new Context();
  readonly #store: Store;
  /** Per key, the dots that the peer holds and this node does not. */
  readonly #superseded = new Map<EntryKey, Dot[]>();
  readonly #stopListening: () => void;
  /** Keys with a value that was recently replaced or deleted here, other than by the peer's entries: it holds none of those values. */
  readonly #removedFrom: Set<EntryKey>;
  /** The keys in `#removedFrom` that the peer has sent. */
  readonly #keys = new Set<EntryKey>();
  #merging = false;

  constructor(store: Store) {
    this.#store = store;
    this.#removedFrom = store.recentRemovals.keys();
    this.#stopListening = store.listen((dot, live, key) => {
      if (live || this.#merging) return;
      this.#removedFrom.add(key);
      if (this.dots.has(dot)) this.#supersede(key, dot);
    });
  }

  stop(): void {
    this.#stopListening();
  }

  /** This node has replaced or deleted a value that the peer had sent. */
  #supersede(key: EntryKey, dot: Dot): void {
    this.#superseded.set(key, [...(this.#superseded.get(key) ?? []), dot]);
    this.#keys.add(key);
  }

  /** Merges an entry from the peer. An entry has all values of its key, so it overrides what was recorded for that key earlier. */
  merge(entry: WireEntry, theirContext: Context, nowMs: number, deletions = NO_DELETIONS): MergeOutcome {
    checkDiskSpace(this.#store.reader, entry);
    this.#merging = true;
    try {
      const { counter } = this.#store;
      const outcome = this.#store.merge(entry, theirContext, nowMs, "told", deletions);
      // Resolving concurrent touches is a write of this node.
      if (this.#store.counter !== counter) this.#removedFrom.add(entry.key);
      if (this.#removedFrom.size > 0 && this.#removedFrom.has(entry.key)) this.#keys.add(entry.key);
      if (outcome instanceof Arrival) {
        this.dots.add(outcome.dot);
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

  /** The dots that the peer holds and this node does not, among the keys that the peer has sent. */
  superseded(): Dot[] {
    return [...this.#superseded.values()].flat();
  }

  /** Like `superseded`, for keys that the peer did not send: dots replaced here by writes that are not in `theirs`. */
  supersededUnsent(theirs: Context): Dot[] {
    return this.#store.recentRemovals.stillHeldBy(theirs, this.#keys);
  }
}

const NO_DELETIONS = new Context();
