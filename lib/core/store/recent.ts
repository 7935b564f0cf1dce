/**
 * The last deleted keys. A peer that was away for a while is simply told their names.
 *
 * The list is limited and lost at a restart, and only saves time: what it does not know, a repair finds out in a slower way.
 */
import type { Context } from "../data/context.ts";
import type { Dot, Incarnation } from "../data/dot.ts";
import type { EntryKey } from "../data/layout.ts";
import { Ring } from "../data/ring-buffer.ts";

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
