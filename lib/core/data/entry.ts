/**
 * An entry is what one key holds: usually one value. It holds several (siblings) when they were written at different nodes that did not
 * know of each other. They stay until somebody who has seen them writes again. A deleted key has no entry at all.
 *
 * `merge` decides what is left when two nodes put together what they hold of a key. A value stays if both hold it. If only one node holds
 * it, the question is whether the other has ever seen it:
 *
 *   the other has never seen it    it is new there: it stays
 *   the other has seen it          it was replaced or deleted there: it goes
 *
 * The result is the same in any order and however often it is done (test/core/data/entry.test.ts). So messages may get lost, arrive twice,
 * or overtake each other. The rule is known as an optimised OR-set (Bieniusa and others, 2012).
 */
import type { Context } from "./context.ts";
import { compareDots, includesDot, type Dot } from "./dot.ts";
import { compareStamps, type Stamp } from "./time.ts";
import type { Touched } from "./touched.ts";

export interface Sibling {
  readonly dot: Dot;
  readonly stamp: Stamp;
  /** When the value expires, in milliseconds since 1970; 0 for never. */
  readonly expiresAtMs: number;
  /** The name of the node that took the write. It decides between two values of the same time. */
  readonly writer: string;
  /** "" for JSON text, else a media type. */
  readonly contentType: string;
  readonly value: Uint8Array;
  /** Sixteen bytes, one a character: the keyed hash of key, content type and canonical value. */
  readonly digest: string;
  /** Set if the value was touched. */
  readonly touched?: Touched | undefined;
  /** Set if the version of its TTL does not follow from the other fields (ttl-version.ts). */
  readonly ttlVersion?: number | undefined;
}

/** Sorted by dot, each dot once. */
export type Siblings = readonly Sibling[];

export const NO_SIBLINGS: Siblings = [];

/** What a key holds after two nodes have put together what they hold of it. */
export function merge(mine: Siblings, myContext: Context, theirs: Siblings, theirContext: Context): Siblings {
  const merged: Sibling[] = [];
  let i = 0;
  let j = 0;
  while (i < mine.length || j < theirs.length) {
    const order = i >= mine.length ? 1 : j >= theirs.length ? -1 : compareDots(mine[i]!.dot, theirs[j]!.dot);
    if (order === 0) merged.push(sameEverywhere(mine[i++]!, theirs[j++]!));
    else if (order < 0) keepUnlessSeen(mine[i++]!, theirContext, merged);
    else keepUnlessSeen(theirs[j++]!, myContext, merged);
  }
  return merged;
}

/** What a key holds after a write: `observed` are the writes that it replaces. */
export function write(siblings: Siblings, observed: readonly Dot[], sibling: Sibling): Siblings {
  return insert(remove(siblings, observed), sibling);
}

/** What a key holds after a deletion of these writes. */
export function remove(siblings: Siblings, observed: readonly Dot[]): Siblings {
  if (observed.length === 0 || siblings.length === 0) return siblings;
  if (siblings.length === 1) return includesDot(observed, siblings[0]!.dot) ? NO_SIBLINGS : siblings;
  return siblings.filter((sibling) => !includesDot(observed, sibling.dot));
}

/** Whether the same write is among them, with the same content. */
export function holds(siblings: Siblings, sibling: Sibling): boolean {
  for (const other of siblings) {
    if (other === sibling) return true;
    if (other.dot.counter === sibling.dot.counter && other.dot.incarnation === sibling.dot.incarnation)
      return other.digest === sibling.digest;
  }
  return false;
}

export function sameSiblings(a: Siblings, b: Siblings): boolean {
  return a.length === b.length && a.every((sibling) => holds(b, sibling));
}

export function dotsOf(siblings: Siblings): Dot[] {
  return siblings.map((sibling) => sibling.dot);
}

export function isExpired(sibling: Sibling, nowMs: number): boolean {
  return sibling.expiresAtMs !== 0 && sibling.expiresAtMs <= nowMs;
}

/**
 * The value that a key shows: the one with the latest time, and among equal ones that of the greater node name. All nodes that hold the same values
 * show the same one.
 */
export function latestOf(siblings: Siblings, nowMs: number): Sibling | undefined {
  let best: Sibling | undefined;
  for (const sibling of siblings) {
    if (!isExpired(sibling, nowMs) && (best === undefined || byTime(sibling, best) > 0)) best = sibling;
  }
  return best;
}

/** For sorting: the value that is shown comes last. */
export function byTime(a: Sibling, b: Sibling): number {
  const byStamp = compareStamps(a.stamp, b.stamp);
  if (byStamp !== 0) return byStamp;
  if (a.writer !== b.writer) return a.writer < b.writer ? -1 : 1;
  // Of two copies of one write the longer time counts.
  if (a.expiresAtMs !== b.expiresAtMs) return lifeOf(a) < lifeOf(b) ? -1 : 1;
  return compareDots(a.dot, b.dot);
}

function lifeOf({ expiresAtMs }: Sibling): number {
  return expiresAtMs === 0 ? Infinity : expiresAtMs;
}

function keepUnlessSeen(sibling: Sibling, otherContext: Context, into: Sibling[]): void {
  if (!otherContext.has(sibling.dot)) into.push(sibling);
}

/** Both are the same write, and so equal (claims.ts refuses anything else). This keeps the order certain in any case. */
function sameEverywhere(mine: Sibling, theirs: Sibling): Sibling {
  return theirs.digest > mine.digest ? theirs : mine;
}

function insert(siblings: Siblings, sibling: Sibling): Siblings {
  if (siblings.length === 0) return [sibling];
  const at = siblings.findIndex((other) => compareDots(other.dot, sibling.dot) > 0);
  if (at === -1) return [...siblings, sibling];
  return [...siblings.slice(0, at), sibling, ...siblings.slice(at)];
}
