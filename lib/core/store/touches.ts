/**
 * Touches that met another change on their way. A touch makes a value live longer; it must not bring back what was deleted.
 *
 * A touched value is a copy of the original write (data/touched.ts). When it arrives here and the original is gone, somebody replaced or
 * deleted it without knowing of the touch. What happens then:
 *
 *   it was deleted     the copy is deleted too
 *   it was replaced    the new value stays, and gets the longer of the two times; the copy goes
 *   it has expired     the copy stays: it was touched in time, at another node
 *
 * Concurrent values that are shown merged, or whose writes left the TTL alone, must expire together. When a merge leaves them with
 * different deadlines, each is touched to the one that wins (data/ttl-version.ts).
 *
 * These changes are made as ordinary writes and deletions, so that all nodes end with the same, also those of the first release. If the
 * key holds something newer, only the node that made the newer write or the deletion does this; otherwise each node would make a copy of
 * its own.
 */
import type { Change, LocalWrite, MergeOutcome } from "./change.ts";
import type { Context } from "../data/context.ts";
import { includesDot, sameDot, type Dot, type Incarnation } from "../data/dot.ts";
import { isExpired, sameSiblings, dotsOf, type Sibling, type Siblings } from "../data/entry.ts";
import { prefixEnd, DELETED, deletedAt, type EntryKey } from "../data/layout.ts";
import type { Overlay } from "../rows/overlay.ts";
import { canMerge, show, takesUpAll } from "../policy/policy.ts";
import { mergesByParts, policyHeld, policyOf } from "../policy/stored.ts";
import { winningTtl } from "../data/ttl-version.ts";
import type { Policies } from "../policy/names.ts";
import type { RecentRemovals, Written } from "./removals.ts";
import { compareStamps, type Stamp } from "../data/time.ts";
import { ByteReader, ByteWriter, NAME_BYTES_MAX } from "../data/codec.ts";
import { Ring } from "../data/ring-buffer.ts";
import type { StorageKey } from "../ports.ts";
import { readPastDamage, valueAt } from "../rows/walk.ts";
import type { WireEntry } from "../wire/message.ts";
import { nameWithTouch, type Touched } from "../data/touched.ts";

/** What a store remembers of touches. */
export class TouchState {
  readonly earlyDeletions: EarlyDeletions;
  /** Changes that followed from touches, and are still to be sent to the peers. */
  readonly unsent: Change[] = [];

  constructor(overlay: Overlay) {
    this.earlyDeletions = new EarlyDeletions(overlay);
  }
}

/** The store, as far as it is needed here. */
export interface TouchedStore {
  readonly options: { readonly name: string };
  readonly policies: Policies;
  readonly context: Context;
  readonly incarnation: Incarnation | undefined;
  readonly touches: TouchState;
  readonly recentRemovals: RecentRemovals;
  put(key: EntryKey, input: LocalWrite, nowMs: number): Change;
  remove(key: EntryKey, observed: readonly Dot[], nowMs: number): Change | undefined;
}

/** Copies that are new here, and those among them whose original is gone. */
export interface ArrivedTouches {
  readonly copies: Siblings;
  readonly outlived: Siblings;
}

/** Looks for touched values that are new here. Undefined if there are none, as nearly always. To be called before the entry counts as seen. */
export function touchesIn(key: EntryKey, before: Siblings, after: Siblings, here: TouchedStore): ArrivedTouches | undefined {
  if (after.every(({ touched }) => touched === undefined)) return undefined;
  const copies = after.filter((sibling) => sibling.touched !== undefined && !here.context.has(sibling.dot));
  if (copies.length === 0) return undefined;
  const isOrphan = (copy: Sibling): boolean =>
    here.context.has(originalOf(copy)) && !before.some((sibling) => sameDot(originalOf(sibling), originalOf(copy)));
  const orphans = copies.filter(isOrphan);
  const expired = orphans.filter((copy) => mayHaveExpired(key, copy, here));
  return { copies, outlived: orphans.filter((copy) => !expired.includes(copy) || wasReplaced(key, copy, expired, before, here)) };
}

function mayHaveExpired(key: EntryKey, copy: Sibling, here: TouchedStore): boolean {
  const { expiringSince } = copy.touched!;
  return expiringSince !== undefined && here.context.has(expiringSince) && !here.touches.earlyDeletions.has(key, copy.stamp);
}

/** Whether another value took the place of the original. `together`: the values that were touched along with it, and so are concurrent. */
function wasReplaced(key: EntryKey, copy: Sibling, together: Siblings, before: Siblings, here: TouchedStore): boolean {
  // A value that merges with the copy, such as an increment, does not replace it.
  const isRival = (written: Written | undefined): boolean => {
    const policy = written && policyOf(written);
    return policy === undefined || !canMerge(policy, copy);
  };
  const removals = here.recentRemovals.of(key);
  const rivalsFrom = (at: number): { readonly dot: Dot; readonly written: Written | undefined }[] => [
    ...removals.slice(at).filter(({ written }) => isRival(written) && !together.some((one) => isSameWrite(written, one))),
    ...before.filter(isRival).map((written) => ({ dot: written.dot, written })),
  ];
  // Something newer has replaced the original, and may be gone as well.
  if (rivalsFrom(0).some(({ written }) => written !== undefined && compareStamps(written.stamp, copy.stamp) > 0)) return true;
  // If a clock was wrong, the newer value need not look newer. Then it is among the writes that removed the last copy of the original.
  const at = removals.findLastIndex(({ written }) => isSameWrite(written, copy));
  return at >= 0 && rivalsFrom(at).some(({ dot }) => includesDot(removals[at]!.by, dot));
}

/** A copy keeps the time and the writer of its write. */
function isSameWrite(written: Written | undefined, { writer, stamp }: Sibling): boolean {
  return written?.writer === writer && compareStamps(written.stamp, stamp) === 0;
}

/** After the merge: what follows from the touches, if there were any. */
export function resolveTouches(
  outcome: MergeOutcome,
  touches: ArrivedTouches | undefined,
  here: TouchedStore,
  nowMs: number,
): MergeOutcome {
  const { key, before, after } = outcome;
  if (after.length === 0) here.touches.earlyDeletions.onDeleted(key, before, nowMs);
  if (touches === undefined && after.every(({ expiresAtMs }) => expiresAtMs === after[0]!.expiresAtMs)) return outcome;
  return resolve(outcome, touches ?? { copies: [], outlived: [] }, here, nowMs);
}

function resolve(outcome: MergeOutcome, { copies, outlived }: ArrivedTouches, here: TouchedStore, nowMs: number): MergeOutcome {
  const { key, before, after } = outcome;
  const live = after.filter((sibling) => !isExpired(sibling, nowMs));
  const others = live.filter((sibling) => !outlived.includes(sibling));
  const keepsCopies = others.length > 0 && outlived.length > 0 && addsParts(key, others, outlived, here.policies);
  const resolvesCopies = copies.length > 0 && !keepsCopies && !isLeftToWriter(key, others, outlived, here);
  const touchedMs = copies.reduce((latest, copy) => laterExpiry(latest, copy.expiresAtMs), 1);
  const winner = winningTtl(live);
  // Only the nodes that wrote these values align their deadlines: every node that did so would add a copy of its own.
  const isParty = resolvesCopies || live.some(({ writer, touched }) => (touched?.by ?? writer) === here.options.name);
  const changes: Change[] = [];
  let left = resolvesCopies ? dotsOf(outlived) : [];
  for (const touches of byOriginal(keepsCopies ? live : others)) {
    const heldMs = touches.reduce((latest, copy) => laterExpiry(latest, copy.expiresAtMs), 1);
    const isShared = touches.some((sibling) => sharesTtl(sibling, live));
    const expiresAtMs = isShared ? winner.expiresAtMs : laterExpiry(heldMs, touchedMs);
    if (expiresAtMs === heldMs || !(isShared ? isParty : resolvesCopies)) continue;
    const [{ contentType, value }] = touches as readonly [Sibling];
    const observed = [...dotsOf(touches), ...left];
    const ttlVersion = isShared ? winner.version : undefined;
    changes.push(here.put(key, { contentType, value, expiresAtMs, ttlVersion, observed, isStored: true, touches }, nowMs));
    left = [];
  }
  const removed = left.length === 0 ? undefined : here.remove(key, left, nowMs);
  if (removed !== undefined) changes.push(removed);
  here.touches.unsent.push(...changes);
  const now = changes.at(-1)?.after ?? after;
  return { ...outcome, after: sameSiblings(before, now) ? before : now };
}

/** Whether the value follows the key's TTL instead of having one of its own. */
function sharesTtl(sibling: Sibling, live: Siblings): boolean {
  const policy = policyHeld(live);
  return sibling.ttlVersion !== undefined || policyOf(sibling) !== undefined || (policy !== undefined && canMerge(policy, sibling));
}

/** Whether another node is to do it: the one that wrote what the key holds besides. */
function isLeftToWriter(key: EntryKey, others: Siblings, outlived: Siblings, here: TouchedStore): boolean {
  if (others.length === 0 || others.some(({ writer }) => writer === here.options.name)) return false;
  // Older values have not replaced the original, so their writers may never learn that it is gone; and the copy would be shown.
  const isLatest = (copy: Sibling): boolean => others.every(({ stamp }) => compareStamps(stamp, copy.stamp) < 0);
  return !outlived.some(isLatest) && !wasEndedHere(key, outlived, here);
}

/** Whether this node has replaced or deleted one of the originals. */
function wasEndedHere(key: EntryKey, outlived: Siblings, { recentRemovals, incarnation }: TouchedStore): boolean {
  if (outlived.length === 0) return false;
  const own = recentRemovals.of(key).filter(({ by }) => by.some((dot) => dot.incarnation === incarnation));
  return outlived.some((copy) => own.some(({ written }) => isSameWrite(written, copy)));
}

/** With values that are merged part by part, the copy may hold parts that the others have not seen. Then it stays. */
function addsParts(key: EntryKey, others: Siblings, outlived: Siblings, policies: Policies): boolean {
  const configured = policies.of(key);
  // On a key without such a policy a write may have said that its value is merged part by part.
  const said = [...others, ...outlived].find(mergesByParts);
  const policy = takesUpAll(configured) || said === undefined ? configured : policyOf(said)!;
  if (!takesUpAll(policy)) return false;
  const [without, together] = [show(policy, others, 0), show(policy, [...others, ...outlived], 0)];
  return Buffer.compare(without!.value, together!.value) !== 0;
}

/** Some 2 MB of keys. */
export const EARLY_DELETIONS_MAX = 16_384;

interface Deletion {
  readonly key: EntryKey;
  /** The time of the latest deleted value. */
  readonly stamp: Stamp;
}

/**
 * Remembers keys of which a value was deleted before it expired.
 *
 * When a touched copy of such a value arrives later, it has to be known whether the original was deleted or has only expired: both look
 * the same, the value is gone. So deletions of values that were to expire are written down. For values that never expire this is not
 * needed.
 *
 * The list is limited and survives a restart. If a deletion is forgotten, a late touch brings the value back.
 */
export class EarlyDeletions {
  readonly #overlay: Overlay;
  readonly #max: number;
  /** The oldest first. Read from the storage when it is first needed. */
  #order: Ring<Deletion> | undefined;

  constructor(overlay: Overlay, max = EARLY_DELETIONS_MAX) {
    this.#overlay = overlay;
    this.#max = max;
  }

  /** These values of a key were deleted. */
  onDeleted(key: EntryKey, deleted: Siblings, nowMs: number): void {
    let latest: Stamp | undefined;
    for (const sibling of deleted) {
      if (sibling.expiresAtMs === 0 || isExpired(sibling, nowMs)) continue;
      if (latest === undefined || compareStamps(sibling.stamp, latest) > 0) latest = sibling.stamp;
    }
    // A late copy of an older value may go after a newer value was deleted, which stays written down.
    if (latest !== undefined && !this.has(key, latest)) this.#add({ key, stamp: latest });
  }

  /** Whether a value of this time, or a later one, was deleted. */
  has(key: EntryKey, stamp: Stamp): boolean {
    const deleted = this.#stampOf(key);
    return deleted !== undefined && compareStamps(stamp, deleted) <= 0;
  }

  #add(deletion: Deletion): void {
    this.#order ??= this.#read();
    const oldest = this.#order.add(deletion);
    if (oldest !== undefined && this.#isLast(oldest)) this.#overlay.set(deletedAt(oldest.key), undefined);
    this.#overlay.set(deletedAt(deletion.key), encode(deletion.stamp));
  }

  /** The key may have been written and deleted once more since. */
  #isLast({ key, stamp }: Deletion): boolean {
    const last = this.#stampOf(key);
    return last !== undefined && compareStamps(last, stamp) === 0;
  }

  #stampOf(key: EntryKey): Stamp | undefined {
    const value = valueAt(this.#overlay, deletedAt(key));
    return value === undefined || value === "damaged" ? undefined : decode(value);
  }

  #read(): Ring<Deletion> {
    const deletions: Deletion[] = [];
    for (let from: StorageKey | undefined = DELETED; from !== undefined;) {
      const { rows, next } = readPastDamage(this.#overlay, from, prefixEnd(DELETED), PAGE_ROWS);
      for (const { key, value } of rows) deletions.push({ key: key.slice(DELETED.length), stamp: decode(value) });
      from = next;
    }
    const order = new Ring<Deletion>(this.#max);
    for (const deletion of deletions.sort((a, b) => compareStamps(a.stamp, b.stamp))) order.add(deletion);
    return order;
  }
}

const PAGE_ROWS = 4_096;

function encode({ ms, tick }: Stamp): Uint8Array {
  const writer = new ByteWriter(9);
  writer.uint48(ms);
  writer.varint(tick);
  return writer.copy();
}

function decode(value: Uint8Array): Stamp {
  const reader = new ByteReader(value);
  return { ms: reader.uint48(), tick: reader.varint(0xffff) };
}

/**
 * Touches make copies of a write. Who has seen one of them has seen the write, and so all its copies. The dot of the write that this value
 * came by, whoever has touched it since.
 */
function originalOf({ dot, touched }: Sibling): Dot {
  return touched?.original ?? dot;
}

/** Adds copies of these writes: who has seen one of them replaces them all. */
export function withCopies(siblings: Siblings, observed: readonly Dot[]): readonly Dot[] {
  if (siblings.every(({ touched }) => touched === undefined)) return observed;
  const writes = [...observed, ...siblings.filter(({ dot }) => includesDot(observed, dot)).map(originalOf)];
  const copies = siblings.filter((sibling) => !includesDot(observed, sibling.dot) && includesDot(writes, originalOf(sibling)));
  return copies.length === 0 ? observed : [...observed, ...dotsOf(copies)];
}

/** Puts copies of the same write together. */
export function byOriginal(siblings: Siblings): readonly Siblings[] {
  const groups: Sibling[][] = [];
  for (const sibling of siblings) {
    const group = groups.find(([first]) => sameDot(originalOf(first!), originalOf(sibling)));
    if (group === undefined) groups.push([sibling]);
    else group.push(sibling);
  }
  return groups;
}

/** Makes a new value count as touched, because it lives longer than its writer has said. */
export function asTouched(written: Sibling): Sibling {
  const { dot, writer } = written;
  return withinName(written, written, { original: dot, by: writer, expiringSince: dot });
}

/** Makes a new value the next copy of these. */
export function asCopy(written: Sibling, copies: Siblings): Sibling {
  const by = written.writer;
  const [first] = copies as readonly [Sibling, ...Sibling[]];
  const original = originalOf(first);
  return withinName(written, first, { original, by, expiringSince: copies.length === 1 ? expirySetBy(first) : original });
}

/** If the names are too long for the record, the copy counts as a write of its own. */
function withinName(written: Sibling, { writer, stamp }: Sibling, touched: Touched): Sibling {
  return Buffer.byteLength(nameWithTouch(writer, touched)) > NAME_BYTES_MAX ? written : { ...written, writer, stamp, touched };
}

/** Adds the originals to the removed writes of an entry: who shows a copy has seen its original. */
export function withOriginals(entry: WireEntry, theirs: Siblings): WireEntry {
  if (theirs.every(({ touched }) => touched === undefined)) return entry;
  const live = dotsOf(theirs);
  const gone = [...entry.gone];
  for (const { touched } of theirs) {
    for (const dot of touched === undefined ? [] : [touched.original, touched.expiringSince ?? touched.original])
      if (!includesDot(live, dot) && !includesDot(gone, dot)) gone.push(dot);
  }
  return { ...entry, gone };
}

function expirySetBy({ dot, touched, expiresAtMs }: Sibling): Dot | undefined {
  return touched?.expiringSince ?? (expiresAtMs === 0 ? undefined : dot);
}

/** The later of two times; 0 means never. */
export function laterExpiry(aMs: number, bMs: number): number {
  return aMs === 0 || bMs === 0 ? 0 : Math.max(aMs, bMs);
}
