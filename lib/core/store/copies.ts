/**
 * Copies of a value under a new dot. A copy converts a JSON value into the base of a collection. Up to
 * 0.14.0 a copy could also change a TTL, and such copies may be stored for good.
 *
 * A copy must not bring back a value that was deleted or replaced meanwhile, so a node that has seen the original go deletes the copy.
 */
import { NAME_BYTES_MAX } from "../data/codec.ts";
import { nameFits } from "../data/causal-text.ts";
import type { Context } from "../data/context.ts";
import { includesDot, sameDot, type Dot } from "../data/dot.ts";
import { dotsOf, type Sibling, type Siblings } from "../data/entry.ts";
import { mergingOf } from "../data/lives.ts";
import type { WireEntry } from "../wire/message.ts";

/**
 * The new copies among `after` whose original is gone here. A merged value may have taken the original in, which is no replacement. Call
 * this before their dots are added to the context.
 */
export function outlivedCopies(before: Siblings, after: Siblings, context: Context): Dot[] {
  const copies = after.filter((one) => one.touched !== undefined && !context.has(one.dot) && context.has(originalOf(one)));
  if (copies.length === 0 || before.some((held) => mergingOf(held) !== undefined)) return [];
  return dotsOf(copies.filter((copy) => !before.some((held) => sameDot(originalOf(held), originalOf(copy)))));
}

function originalOf({ dot, touched }: Sibling): Dot {
  return touched?.original ?? dot;
}

/** Extends `observed` with all copies of the observed writes: a client that has seen one copy replaces them all. */
export function withCopies(siblings: Siblings, observed: readonly Dot[]): readonly Dot[] {
  if (siblings.every(({ touched }) => touched === undefined)) return observed;
  const writes = [...observed, ...siblings.filter(({ dot }) => includesDot(observed, dot)).map(originalOf)];
  const copies = siblings.filter((sibling) => !includesDot(observed, sibling.dot) && includesDot(writes, originalOf(sibling)));
  return copies.length === 0 ? observed : [...observed, ...dotsOf(copies)];
}

/** Groups the copies of each write. */
export function byOriginal(siblings: Siblings): readonly Siblings[] {
  const groups: Sibling[][] = [];
  for (const sibling of siblings) {
    const group = groups.find(([first]) => sameDot(originalOf(first!), originalOf(sibling)));
    if (group === undefined) groups.push([sibling]);
    else group.push(sibling);
  }
  return groups;
}

/** Turns a new value into the next copy of `copies`. If the node names are too long for the record, it stays an independent write. */
export function asCopy(written: Sibling, copies: Siblings): Sibling {
  const [first] = copies as readonly [Sibling, ...Sibling[]];
  const { writer, stamp, lives } = first;
  const original = originalOf(first);
  const touched = { original, by: written.writer, expiringSince: copies.length === 1 ? expirySetBy(first) : original };
  const copy = { ...written, writer, stamp, lives, touched };
  return nameFits(copy, NAME_BYTES_MAX) ? copy : written;
}

function expirySetBy({ dot, touched, expiresAtMs }: Sibling): Dot | undefined {
  return touched?.expiringSince ?? (expiresAtMs === 0 ? undefined : dot);
}

/** Adds the originals of copies to the entry's removed dots: a peer that holds a copy has seen its original. */
export function withOriginals(entry: WireEntry, theirs: Siblings): WireEntry {
  if (theirs.every(({ touched }) => touched === undefined)) return entry;
  const live = dotsOf(theirs);
  const gone = [...entry.gone];
  for (const dot of theirs.flatMap(replacedByCopy)) if (!includesDot(live, dot) && !includesDot(gone, dot)) gone.push(dot);
  return { ...entry, gone };
}

const NO_DOTS: readonly Dot[] = [];

/** The earlier writes that a copy names: its original, and the one that first gave it a TTL. */
export function replacedByCopy({ touched }: Sibling): readonly Dot[] {
  return touched === undefined ? NO_DOTS : [touched.original, touched.expiringSince ?? touched.original];
}
