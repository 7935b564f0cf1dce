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
import { dotOfKey, sameDot, type Dot } from "../../core/data/dot.ts";
import { dotAtEnd, indexAt, type EntryKey } from "../../core/data/layout.ts";
import type { Summary, WireEntry } from "../../core/wire/message.ts";
import type { Store } from "../../core/store/store.ts";
import { Arrival } from "../../core/store/arrival.ts";
import type { MergeOutcome } from "../../core/store/change.ts";
import { checkDiskSpace } from "../../core/rows/disk-space.ts";
import { dotsOf } from "../../core/data/entry.ts";

/** Index rows of one slice: about two milliseconds. */
const SLICE_ROWS = 2048;
const PAGE_ROWS = 512;

/** One seek in the storage costs as much as reading this many rows. */
const SEEK_ROWS = 8;

export type CheckResult =
  | {
      readonly verified: true;
      readonly drops: readonly Dot[];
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

/** The result of decoding a sketch. It takes precedence over what the received entries imply. */
export interface SketchResult {
  /** Only we hold these, and they have seen them. */
  readonly drops: Context;
  /** Only they hold these. Undefined if the peer sent their entries instead. */
  readonly onlyTheirs?: readonly Dot[] | undefined;
}

export class Verification {
  readonly #store: Store;
  readonly #theirs: Context;
  readonly #summary: Summary;
  /** This node's dots to scan, and the dots scanned so far. */
  readonly #toScan: Context;
  readonly #scanned = new Context();
  readonly #segments: { readonly incarnation: string; from: number; readonly to: number }[] = [];
  readonly #expectedDigest: Digest;
  readonly #hasher: DotHasher;
  /** Dots that only the peer holds, and how many of them have been added to the digest. */
  readonly #onlyTheirs: readonly Dot[];
  #added = 0;
  #expectedCount: number;
  readonly #drops: Dot[] = [];
  readonly #root: string;
  #onlyOurs = 0;
  readonly #stopListening: () => void;

  /** `full` is true if the peer has sent everything that it holds. */
  constructor(store: Store, theirs: Context, summary: Summary, received: ReceivedDots, full: boolean, shown?: SketchResult) {
    this.#store = store;
    this.#theirs = theirs;
    this.#summary = summary;
    this.#expectedDigest = store.dotRoot.clone();
    this.#hasher = new DotHasher(store.options.digestKey);
    this.#root = store.root.toHash();
    // In a full repair the peer has sent every key, so there are no unsent keys to account for.
    this.#onlyTheirs = shown?.onlyTheirs ?? [...received.superseded(), ...(full ? [] : received.supersededUnsent(theirs))];
    this.#expectedCount = store.count + this.#onlyTheirs.length;
    this.#toScan = store.context.minus(full ? received.dots : theirs);
    if (shown !== undefined) this.#toScan.join(shown.drops.minus(shown.drops.minus(theirs)));
    for (const incarnation of this.#toScan.incarnations()) {
      const ranges = this.#toScan.rangesOf(incarnation);
      for (let i = 0; i < ranges.length; i += 2) this.#segments.push({ incarnation, from: ranges[i]!, to: ranges[i + 1]! });
    }
    this.#segments.reverse();
    this.#stopListening = store.listen((dot, live) => {
      if (!live && this.#toScan.has(dot) && !this.#scanned.has(dot)) this.#count(dot, false);
    });
  }

  get onlyTheirs(): readonly Dot[] {
    return this.#onlyTheirs;
  }

  get dotsToScan(): number {
    return this.#segments.reduce((sum, { from, to }) => sum + to - from + 1, 0);
  }

  stop(): void {
    this.#stopListening();
  }

  /** Scans the next slice. Returns the result when the scan is complete. */
  step(): CheckResult | undefined {
    let rowsLeft = SLICE_ROWS;
    for (; rowsLeft > 0 && this.#added < this.#onlyTheirs.length; rowsLeft--) {
      const { incarnation, counter } = this.#onlyTheirs[this.#added++]!;
      this.#hasher.hash(incarnation, counter);
      this.#expectedDigest.addDot(this.#hasher);
    }
    while (rowsLeft > 0) {
      const segment = this.#segments[this.#segments.length - 1];
      if (segment === undefined) return this.#conclude();
      rowsLeft -= SEEK_ROWS + this.#scan(segment);
    }
    return undefined;
  }

  #scan(segment: { readonly incarnation: string; from: number; readonly to: number }): number {
    const { incarnation, from, to } = segment;
    const { rows, more } = this.#store.reader.range(indexAt(incarnation, from), indexAt(incarnation, to) + "\0", PAGE_ROWS);
    for (const row of rows) this.#count(dotOfKey(dotAtEnd(row.key)), true);
    const reached = more ? dotOfKey(dotAtEnd(rows[rows.length - 1]!.key)).counter : to;
    this.#scanned.addRange(incarnation, from, reached);
    segment.from = reached + 1;
    if (reached >= to) this.#segments.pop();
    return rows.length;
  }

  #count(dot: Dot, live: boolean): void {
    this.#hasher.hash(dot.incarnation, dot.counter);
    this.#expectedDigest.subtractDot(this.#hasher);
    this.#expectedCount--;
    this.#onlyOurs++;
    if (live && this.#theirs.has(dot)) this.#drops.push(dot);
  }

  #conclude(): CheckResult {
    this.stop();
    const differences = this.#onlyTheirs.length + this.#onlyOurs;
    const countDifference = Math.abs(this.#expectedCount - this.#summary.count);
    if (countDifference > 0 || this.#expectedDigest.toHash() !== this.#summary.dotRoot) {
      return { verified: false, peerBehind: !this.#theirs.covers(this.#toScan), differences: differences + countDifference };
    }
    // The nodes hold the same dots with different contents. Nothing is missing, but one of the stores is corrupt.
    if (differences === 0 && this.#root !== this.#summary.root) return { verified: false, peerBehind: false, differences };
    return { verified: true, drops: this.#drops, differences, peerLacks: this.#onlyOurs - this.#drops.length };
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
  merge(entry: WireEntry, theirContext: Context, nowMs: number): MergeOutcome {
    checkDiskSpace(this.#store.reader, entry);
    this.#merging = true;
    try {
      const { counter } = this.#store;
      const outcome = this.#store.merge(entry, theirContext, nowMs);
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
