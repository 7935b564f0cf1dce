/**
 * Validates an entry from a peer before it is applied.
 *
 * - The content must match its hash.
 * - A dot identifies exactly one content. The peer must not send different content for a known dot, or a dot that this node never issued
 *   under its current incarnation.
 * - A value is removed only if the entry contains a new dot, which may have replaced or deleted it. A peer that lost data to a disk fault
 *   has no such dot. The push of an overtaken write (guards.ts) only needs to name the value.
 */
import { INCARNATIONS_MAX } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import { contentHash, type DigestKey } from "../data/digest.ts";
import { compareDots, includesDot, type Dot, type Incarnation } from "../data/dot.ts";
import { dotsOf, remove, type Siblings } from "../data/entry.ts";
import { ConcordError } from "../errors.ts";
import { PeerFault } from "../wire/fault.ts";
import type { EntryKey } from "../data/layout.ts";
import type { WireEntry } from "../wire/message.ts";
import type { RemovalGuard, RotationGuard } from "./guards.ts";

/** The part of the store that validation needs. */
export interface ClaimStore {
  readonly options: { readonly digestKey: DigestKey };
  readonly context: Context;
  /** This node's current incarnation. `counter` is the number of dots issued under it. */
  readonly incarnation: Incarnation | undefined;
  readonly counter: number;
  /** Number of stored values. */
  readonly count: number;
  readonly removals: RemovalGuard;
  readonly rotations: RotationGuard;
  /** Rotates the incarnation. Called when a peer shows dots that this node never issued. */
  rotateIncarnation(): void;
}

/**
 * Returns the key's siblings after the merge. Throws PeerFault, or `overloaded` if a limit would be exceeded.
 *
 * The result is `merged`, unless the entry removes values without containing a write that could have removed them. Then the key is left
 * unchanged, which is safe because a later repair determines what to remove. The exception is a key that this node requested explicitly
 * (`why` is "asked"): such removals are accepted within the limits of guards.ts.
 */
export function checkEntry(
  entry: WireEntry,
  before: Siblings,
  theirs: Siblings,
  merged: Siblings,
  store: ClaimStore,
  why: "told" | "asked",
): Siblings {
  checkIncarnations(entry, theirs, store.context);
  checkSameContents(before, theirs);
  if (store.incarnation !== undefined && hasUnissuedDot(entry, theirs, store.incarnation, store.counter)) {
    if (store.rotations.allows()) store.rotateIncarnation();
    throw new PeerFault("dot", "an entry contains a write that this node never made");
  }
  checkContent(store.options.digestKey, entry.key, before, merged);
  const unexplained = removedUnexplained(entry, before, theirs, merged, store);
  if (unexplained === 0 || (why === "asked" && store.removals.allowsWithoutProof(unexplained, store.count))) return merged;
  if (why === "asked") return before;
  store.removals.countKept(unexplained);
  return before;
}

/** Throws PeerFault if the content of a new sibling does not match its hash. */
function checkContent(digestKey: DigestKey, key: EntryKey, before: Siblings, merged: Siblings): void {
  for (const sibling of merged) {
    if (before.includes(sibling)) continue;
    if (contentHash(digestKey, key, sibling.contentType, sibling.value) !== sibling.digest) {
      throw new PeerFault("hash", "malformed bytes: an entry whose content does not match its hash");
    }
  }
}

/** Throws PeerFault if the entry has different content for a dot that is stored here. Both lists must be sorted. */
function checkSameContents(before: Siblings, theirs: Siblings): void {
  for (let i = 0, j = 0; i < before.length && j < theirs.length;) {
    const order = compareDots(before[i]!.dot, theirs[j]!.dot);
    if (order === 0 && before[i]!.digest !== theirs[j]!.digest) {
      throw new PeerFault("dot", "an entry has different content for a write that is already stored here");
    }
    if (order <= 0) i++;
    if (order >= 0) j++;
  }
}

/** Whether the entry contains a dot of this node's incarnation that it has not issued. */
function hasUnissuedDot(entry: WireEntry, theirs: Siblings, incarnation: Incarnation, issued: number): boolean {
  const isUnissued = (dot: Dot): boolean => dot.counter > issued && dot.incarnation === incarnation;
  return theirs.some((sibling) => isUnissued(sibling.dot)) || entry.gone.some(isUnissued);
}

/** Throws `overloaded` if the context would exceed its limit on incarnations. */
function checkIncarnations(entry: WireEntry, theirs: Siblings, context: Context): void {
  if (context.incarnationCount + theirs.length + entry.gone.length <= INCARNATIONS_MAX) return;
  const unknown = new Set<Incarnation>();
  for (const { incarnation } of [...dotsOf(theirs), ...entry.gone]) if (context.highest(incarnation) === 0) unknown.add(incarnation);
  if (unknown.size > 0 && context.incarnationCount + unknown.size > INCARNATIONS_MAX) {
    throw new ConcordError("overloaded", `over ${INCARNATIONS_MAX} writers have written here, which is the limit`);
  }
}

/** Number of values that the merge would remove although the entry contains no new dot that could have removed them. */
function removedUnexplained(
  entry: WireEntry,
  before: Siblings,
  theirs: Siblings,
  merged: Siblings,
  { context, removals }: ClaimStore,
): number {
  if (before.length === 0) return 0;
  const left = dotsOf(merged);
  const removed = before.reduce((count, { dot }) => (includesDot(left, dot) ? count : count + 1), 0);
  if (removed === 0) return 0;
  const isNew = (dot: Dot): boolean => !context.has(dot);
  if (theirs.some((sibling) => isNew(sibling.dot)) || entry.gone.some(isNew)) return 0;
  return removals.isOvertaken(entry.key) && remove(before, entry.gone).length < before.length ? 0 : removed;
}
