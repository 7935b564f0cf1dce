/**
 * A store's running totals: its digests, its numbers of values and keys, and the number of seen writes that were removed.
 *
 * The last number supports an invariant (removal accounting): every write that a store has seen is either stored or counted as removed. A
 * store that violates it has lost data, and must not propagate the loss as deletions.
 */
import type { Context } from "./context.ts";
import { Digest, DotHasher, TERM_HASH, type DigestKey, type Duplicates, type Hash128 } from "./digest.ts";
import type { Dot } from "./dot.ts";

/** The numbers that the status shows. */
export interface Totals {
  readonly root: Digest;
  /** All values, including the members of collections. */
  readonly count: number;
  readonly keyCount: number;
  /** The values in excess of one per key. Those of members do not count, because they merge without a conflict. */
  readonly siblingCount: number;
  readonly duplicates: Duplicates;
}

interface Recorded {
  readonly root: Hash128;
  readonly dotRoot: Hash128;
  readonly count: number;
  readonly keyCount: number;
  readonly gone: number;
  readonly terms: number;
}

export class Tally {
  /** The sum of the hashes of all contents. */
  readonly root: Digest;
  /** The sum of the hashes of all dots. */
  readonly dotRoot: Digest;
  /** The number of values. */
  count: number;
  /** The number of keys with a value. */
  keyCount: number;
  /** The number of seen writes that are replaced or deleted. */
  gone: number;
  /** How many of the values are terms (lives.ts). */
  terms: number;
  readonly #hasher: DotHasher;

  constructor(digestKey: DigestKey, recorded?: Recorded) {
    this.#hasher = new DotHasher(digestKey);
    this.root = recorded === undefined ? new Digest() : Digest.fromHash(recorded.root);
    this.dotRoot = recorded === undefined ? new Digest() : Digest.fromHash(recorded.dotRoot);
    this.count = recorded?.count ?? 0;
    this.keyCount = recorded?.keyCount ?? 0;
    this.gone = recorded?.gone ?? 0;
    this.terms = recorded?.terms ?? 0;
  }

  /** The number of seen writes that are neither stored nor counted as removed. If it is not 0, the store has lost data. */
  unaccounted(context: Context): number {
    return context.dotCount() - this.count - this.gone;
  }

  /** Adds a value. */
  add(dot: Dot, digest: Hash128): void {
    this.root.add(digest);
    this.#hasher.hash(dot.incarnation, dot.counter);
    this.dotRoot.addDot(this.#hasher);
    this.count++;
    if (digest === TERM_HASH) this.terms++;
  }

  subtract(dot: Dot, digest: Hash128): void {
    this.root.subtract(digest);
    this.#hasher.hash(dot.incarnation, dot.counter);
    this.dotRoot.subtractDot(this.#hasher);
    this.count--;
    if (digest === TERM_HASH) this.terms--;
  }

  /** Subtracts a value whose hash is at `digestAt` in its record. */
  subtractStored(dot: Dot, record: Uint8Array, digestAt: number): void {
    this.root.addAt(record, digestAt, -1);
    this.#hasher.hash(dot.incarnation, dot.counter);
    this.dotRoot.subtractDot(this.#hasher);
    this.count--;
  }

  /** Takes over the totals that a scrub has computed. */
  adopt(other: Tally): void {
    for (const [mine, theirs] of [
      [this.root, other.root],
      [this.dotRoot, other.dotRoot],
    ] as const) {
      mine.subtract(mine.toHash());
      mine.add(theirs.toHash());
    }
    this.count = other.count;
    this.keyCount = other.keyCount;
    this.terms = other.terms;
  }

  /** Describes the first mismatch; undefined if there is none. */
  difference(recorded: Tally): string | undefined {
    if (this.count !== recorded.count) return `found ${this.count} values, expected ${recorded.count}`;
    if (!this.dotRoot.equals(recorded.dotRoot)) return "the dots do not sum up to the recorded digest";
    if (!this.root.equals(recorded.root)) return "the values do not sum up to the recorded digest";
    return undefined;
  }
}
