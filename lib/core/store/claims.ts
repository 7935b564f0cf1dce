/**
 * Checks an entry that a peer sends, before anything of it is believed.
 *
 * - The content must match its hash.
 * - A write has one content. The peer may not show another one for a write that is known here, nor a write of this node that it never
 * made.
 * - A value is removed only if the entry shows a write that is new here, and so may have replaced or deleted it. A peer that has lost data
 * to a broken disk has no such write to show.
 */
import { INCARNATIONS_MAX } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import { contentHash, type DigestKey } from "../data/digest.ts";
import { compareDots, includesDot, type Dot, type Incarnation } from "../data/dot.ts";
import { dotsOf, type Siblings } from "../data/entry.ts";
import { ConcordError } from "../errors.ts";
import { PeerFault } from "../wire/fault.ts";
import type { EntryKey } from "../data/layout.ts";
import type { WireEntry } from "../wire/message.ts";
import type { RemovalGuard, RenounceGuard } from "./guards.ts";
import { checkMergeRoom } from "./capacity.ts";

/** The store, as far as it is needed to check an entry. */
export interface ClaimStore {
  readonly options: { readonly digestKey: DigestKey };
  readonly context: Context;
  /** The identity under which this node makes its writes, and how many it has made. */
  readonly incarnation: Incarnation | undefined;
  readonly counter: number;
  /** How many values it holds. */
  readonly count: number;
  readonly removals: RemovalGuard;
  readonly renouncing: RenounceGuard;
  /** Takes a new identity, because somebody knows more writes of this node than it has made. */
  renounceIncarnation(): void;
}

/**
 * Returns what the key holds after the merge. That is `merged`, unless values would go although the entry shows no write that removed them. Then
 * nothing changes: keeping too much does no harm, since a later repair finds out what may go. Only if this node has asked for this one key it is
 * believed, within limits (guards.ts). Throws PeerFault, and `overloaded` if there is no room.
 */
export function checkEntry(
  entry: WireEntry,
  before: Siblings,
  theirs: Siblings,
  merged: Siblings,
  known: ClaimStore,
  why: "told" | "asked",
): Siblings {
  checkMergeRoom(merged, entry.gone.length, known.context);
  checkIncarnations(entry, theirs, known.context);
  checkSameContents(before, theirs);
  if (known.incarnation !== undefined && claimsMore(entry, theirs, known.incarnation, known.counter)) {
    if (known.renouncing.allows()) known.renounceIncarnation();
    throw new PeerFault("dot", "an entry shows a write of this node that it never made");
  }
  checkContent(known.options.digestKey, entry.key, before, merged);
  const unexplained = removedUnexplained(entry, before, theirs, merged, known.context);
  if (unexplained === 0 || (why === "asked" && known.removals.allowsWithoutProof(unexplained, known.count))) return merged;
  if (why === "asked") return before;
  known.removals.countKept(unexplained);
  return before;
}

/** Throws PeerFault if a new content does not match its hash. */
function checkContent(digestKey: DigestKey, key: EntryKey, before: Siblings, merged: Siblings): void {
  for (const sibling of merged) {
    if (before.includes(sibling)) continue;
    if (contentHash(digestKey, key, sibling.contentType, sibling.value) !== sibling.digest) {
      throw new PeerFault("hash", "malformed bytes: an entry whose content does not match its hash");
    }
  }
}

/** Throws PeerFault if the entry shows another content for a write that is stored here. Both lists are sorted. */
function checkSameContents(before: Siblings, theirs: Siblings): void {
  for (let i = 0, j = 0; i < before.length && j < theirs.length;) {
    const order = compareDots(before[i]!.dot, theirs[j]!.dot);
    if (order === 0 && before[i]!.digest !== theirs[j]!.digest) {
      throw new PeerFault("dot", "an entry shows another content for a write that is known here");
    }
    if (order <= 0) i++;
    if (order >= 0) j++;
  }
}

/** Whether the entry shows a write of this node that it has not made. */
function claimsMore(entry: WireEntry, theirs: Siblings, incarnation: Incarnation, issued: number): boolean {
  const isMore = (dot: Dot): boolean => dot.counter > issued && dot.incarnation === incarnation;
  return theirs.some((sibling) => isMore(sibling.dot)) || entry.gone.some(isMore);
}

/** Throws `overloaded` if there would be more writers than can be remembered. */
function checkIncarnations(entry: WireEntry, theirs: Siblings, context: Context): void {
  if (context.incarnationCount + theirs.length + entry.gone.length <= INCARNATIONS_MAX) return;
  const unknown = new Set<Incarnation>();
  for (const { incarnation } of [...dotsOf(theirs), ...entry.gone]) if (context.highest(incarnation) === 0) unknown.add(incarnation);
  if (unknown.size > 0 && context.incarnationCount + unknown.size > INCARNATIONS_MAX) {
    throw new ConcordError("overloaded", `over ${INCARNATIONS_MAX} identities have written here; no more can be remembered`);
  }
}

/** How many values would go although the entry shows no new write that could have removed them. */
function removedUnexplained(entry: WireEntry, before: Siblings, theirs: Siblings, merged: Siblings, context: Context): number {
  if (before.length === 0) return 0;
  const left = dotsOf(merged);
  const removed = before.reduce((count, { dot }) => (includesDot(left, dot) ? count : count + 1), 0);
  if (removed === 0) return 0;
  const isNews = (dot: Dot): boolean => !context.has(dot);
  return theirs.some((sibling) => isNews(sibling.dot)) || entry.gone.some(isNews) ? 0 : removed;
}
