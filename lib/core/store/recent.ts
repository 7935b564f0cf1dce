/**
 * Two lists of what was lately removed. Both are limited, lost at a restart, and only save time: what they do not know, a repair finds out
 * in a slower way.
 *
 * RecentDeletions: the last deleted keys. A peer that was away for a while is simply told their names.
 */
import { bytesOfChars, charsOfBytes } from "../data/bytes.ts";
import { firstHeadIn, valueAfter } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import { includesDot, type Dot, type Incarnation } from "../data/dot.ts";
import type { EntryKey } from "../data/layout.ts";
import { Ring } from "../data/ring.ts";
import type { Stamp } from "../data/time.ts";
import type { StoredValue } from "./plain-write.ts";

/** Some 2 MB of keys. */
export const RECENT_DELETIONS_MAX = 16_384;

/** If the memory of forgotten deletions has more gaps than this (a megabyte), everything so far counts as forgotten. */
const FORGOTTEN_EXCEPTIONS_MAX = 65_536;

export interface RecentDeletion {
  readonly dot: Dot;
  readonly key: EntryKey;
}

export class RecentDeletions {
  readonly #deletions: Ring<RecentDeletion>;
  readonly #seen: Context;
  #forgotten: Context;
  /** The same by writer, in the order of their numbers. Made when it is needed. */
  #ordered: Map<Incarnation, RecentDeletion[]> | undefined;

  /** `seen`: the context of the store. Nothing is known of the deletions in it so far. */
  constructor(max: number, seen: Context) {
    this.#deletions = new Ring(max);
    this.#seen = seen;
    this.#forgotten = seen.clone();
  }

  get size(): number {
    return this.#deletions.size;
  }

  /** Oldest first. */
  [Symbol.iterator](): Iterator<RecentDeletion> {
    return this.#deletions[Symbol.iterator]();
  }

  add(dot: Dot, key: EntryKey): void {
    const gone = this.#deletions.add({ dot, key });
    this.#ordered = undefined;
    if (gone === undefined) return;
    this.#forgotten.add(gone.dot);
    if (this.#forgotten.exceptionCount > FORGOTTEN_EXCEPTIONS_MAX) this.#forgotten = this.#seen.clone();
  }

  /** The deletions of one writer with the numbers from..to. */
  within(incarnation: Incarnation, from: number, to: number): readonly RecentDeletion[] {
    this.#ordered ??= inOrder(this.#deletions);
    const deletions = this.#ordered.get(incarnation) ?? NONE;
    if (deletions.length === 0) return NONE;
    return deletions.slice(firstFrom(deletions, from), firstFrom(deletions, to + 1));
  }

  /** These writes count as seen now. Which of them were deletions is not known here. */
  forget(dots: Context): void {
    this.#forgotten.join(dots);
  }

  /** Whether all deletions among these writes are in the list. */
  namesAll(dots: Context): boolean {
    return !dots.overlaps(this.#forgotten);
  }
}

const NONE: readonly RecentDeletion[] = [];

function inOrder(deletions: Iterable<RecentDeletion>): Map<Incarnation, RecentDeletion[]> {
  const ordered = new Map<Incarnation, RecentDeletion[]>();
  for (const deletion of deletions) {
    const list = ordered.get(deletion.dot.incarnation);
    if (list === undefined) ordered.set(deletion.dot.incarnation, [deletion]);
    else list.push(deletion);
  }
  for (const list of ordered.values()) list.sort((a, b) => a.dot.counter - b.dot.counter);
  return ordered;
}

/** The position of the first with this number or a higher one. */
function firstFrom(deletions: readonly RecentDeletion[], counter: number): number {
  let low = 0;
  let high = deletions.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (deletions[middle]!.dot.counter < counter) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Some 6 MB. If more is replaced while a peer is away, the peer has to repair itself first. */
export const RECENT_REMOVALS_MAX = 16_384;

/** Who had written what was removed, when, and what it was, for people who ask why. */
export interface Written {
  readonly writer: string;
  readonly stamp: Stamp;
  readonly contentType: string;
  /** Missing in the list for a value that is too large to be remembered. */
  readonly value?: Uint8Array | undefined;
}

/** A word or a number, as in a lesson or a flag. */
const REMEMBERED_BYTES_MAX = 64;

export interface Removal {
  readonly dot: Dot;
  readonly key: EntryKey;
  /** The writes that replaced or deleted it. */
  readonly by: readonly Dot[];
  readonly written: Written | undefined;
}

/**
 * The last writes that were replaced or deleted here, and by which write.
 *
 * A peer that has not heard of that yet still holds them. When this node compares itself with such a peer, it has to allow for them.
 * Otherwise two nodes could never be found equal while clients go on writing.
 */
export class RecentRemovals {
  readonly #max: number;
  #removals: Ring<Removal>;

  constructor(max: number) {
    this.#max = max;
    this.#removals = new Ring(max);
  }

  get size(): number {
    return this.#removals.size;
  }

  add(dot: Dot, key: EntryKey, by: readonly Dot[], written?: Written): void {
    this.#removals.add({ dot, key, by, written: written && rememberedOf(written) });
  }

  /** The same for a value that was not decoded. */
  addStored(old: StoredValue, key: EntryKey, by: Dot): void {
    this.#removals.add(new StoredRemoval(old, key, by));
  }

  /** The disk has lost these writes, so they must not be given as a reason any more. */
  forget(lost: readonly Dot[]): void {
    if (lost.length === 0) return;
    const removals = [...this.#removals];
    this.#removals = new Ring(this.#max);
    for (const { dot, key, by, written } of removals)
      this.#removals.add({ dot, key, written, by: by.filter((write) => !includesDot(lost, write)) });
  }

  /** What is remembered of one key, oldest first. It looks at all of them. */
  of(wanted: EntryKey): Removal[] {
    return [...this.#removals].filter(({ key }) => key === wanted);
  }

  /** All keys in the list. */
  keys(): Set<EntryKey> {
    const keys = new Set<EntryKey>();
    for (const { key } of this.#removals) keys.add(key);
    return keys;
  }

  /** Writes that a peer with this context still holds, because it has not heard of their removal. Without those of some keys. */
  unheardBy(theirs: Context, except: ReadonlySet<EntryKey>): Dot[] {
    const unheard: Dot[] = [];
    for (const { dot, key, by } of this.#removals) {
      if (theirs.has(dot) && !except.has(key) && by.some((write) => !theirs.has(write))) unheard.push(dot);
    }
    return unheard;
  }
}

/** A copy, or all that the value was stored with would stay in memory. */
function rememberedOf({ writer, stamp, contentType, value }: Written): Written {
  const isSmall = value !== undefined && value.length <= REMEMBERED_BYTES_MAX;
  return { writer, stamp, contentType, value: isSmall ? Buffer.from(value) : undefined };
}

/** Made with every write and hardly ever read: so it has few parts for the garbage collector to move, and is decoded when somebody asks. */
class StoredRemoval implements Removal {
  readonly key: EntryKey;
  readonly #incarnation: Incarnation;
  readonly #counter: number;
  readonly #byIncarnation: Incarnation;
  readonly #byCounter: number;
  /** As a byte string. It ends before its hash when the value is too large to be remembered. */
  readonly #record: string;
  readonly #valueAt: number;

  constructor({ dot, record, digestAt }: StoredValue, key: EntryKey, by: Dot) {
    this.key = key;
    this.#incarnation = dot.incarnation;
    this.#counter = dot.counter;
    this.#byIncarnation = by.incarnation;
    this.#byCounter = by.counter;
    this.#valueAt = valueAfter(record, digestAt);
    this.#record = charsOfBytes(record, 0, record.length - this.#valueAt <= REMEMBERED_BYTES_MAX ? record.length : digestAt);
  }

  get dot(): Dot {
    return { incarnation: this.#incarnation, counter: this.#counter };
  }

  get by(): readonly Dot[] {
    return [{ incarnation: this.#byIncarnation, counter: this.#byCounter }];
  }

  get written(): Written {
    const record = bytesOfChars(this.#record);
    const { writer, stamp, contentType } = firstHeadIn(record);
    return { writer, stamp, contentType, value: record.length < this.#valueAt ? undefined : record.subarray(this.#valueAt) };
  }
}
