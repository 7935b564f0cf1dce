/**
 * Resolves conflicts between a touch and a concurrent change. A touch extends a value's TTL; it must not resurrect a deleted value.
 *
 * A touched value is a copy of the original write (lib/core/data/touched.ts). If the copy arrives and the original is gone, the outcome
 * depends on what happened to the original:
 *
 *   deleted     the copy is deleted too
 *   replaced    the new value stays and gets the later of the two expiries; the copy is removed
 *   expired     the copy stays, because another node touched it in time
 *   damaged     the copy stays, because what replaced the original may have been this very copy, which a disk has lost
 *
 * Concurrent values that are shown merged, or whose writes left the TTL alone, must expire together. When a merge leaves them with
 * different deadlines, each is touched to the one that wins (lib/core/data/ttl-version.ts).
 *
 * These changes are ordinary writes and deletes, so all nodes converge. If the key holds a newer value,
 * only the node that made the newer write or the delete resolves the conflict; otherwise every node would add its own copy.
 */
import { shareOf, type StoreBudget } from "./budget.ts";
import type { Change, LocalWrite, MergeOutcome } from "./change.ts";
import type { Context } from "../data/context.ts";
import { includesDot, sameDot, type Dot, type Incarnation } from "../data/dot.ts";
import { isExpired, sameSiblings, dotsOf, type Sibling, type Siblings } from "../data/entry.ts";
import { prefixEnd, DELETED, OVERWRITTEN, type EntryKey } from "../data/layout.ts";
import { isMemberKey } from "../data/reserved-keys.ts";
import type { Overlay } from "../rows/overlay.ts";
import { concurrentHyperLogLogs } from "../policy/hyperloglog.ts";
import { asMergeable, canMerge, show, mergesValues } from "../policy/policy.ts";
import { mergesByParts, policyHeld, policyOf } from "../policy/stored.ts";
import { ttlOf, winningTtl } from "../data/ttl-version.ts";
import type { Policies } from "../policy/names.ts";
import type { RecentRemovals, Written } from "./removals.ts";
import { compareStamps, type Stamp } from "../data/time.ts";
import { ByteReader, ByteWriter, NAME_BYTES_MAX } from "../data/codec.ts";
import type { StorageKey } from "../ports.ts";
import { readPastDamage } from "../rows/walk.ts";
import { keyOfDot, type Quarantine } from "./quarantine.ts";
import type { WireEntry } from "../wire/message.ts";
import { nameWithTouch, type Touched } from "../data/touched.ts";

/**
 * The store's state for resolving touches.
 *
 * When a touched copy arrives late, the store must know whether a client has ended the original or it merely expired. In both cases the
 * value is gone, and so may be the value that replaced it. So the store records the values with a TTL that clients have ended.
 */
export class TouchState {
  /** Changes that resolved touches and have not been pushed to peers yet. */
  readonly unsent: Change[] = [];
  /** Two lists, because overwrites are frequent and would evict the deletions. */
  readonly #deleted: EndedValues;
  readonly #overwritten: EndedValues;
  readonly #quarantine: Quarantine;

  constructor(overlay: Overlay, quarantine: Quarantine, budget?: StoreBudget) {
    this.#quarantine = quarantine;
    // Four times its share, because keys are spread unevenly and an evicted one is forgotten.
    const max = Math.min(ENDED_KEYS_MAX, shareOf(budget, 4 * ENDED_KEYS_MAX));
    this.#deleted = new EndedValues(overlay, DELETED, max);
    this.#overwritten = new EndedValues(overlay, OVERWRITTEN, max);
  }

  /**
   * `isCertain` is false if a peer has removed the values, and does not show why. Say that this node has a counter without a TTL, and
   * is away while it gets one and expires. A third node may have extended it in time, so the removal must not count as a deletion.
   */
  onDeleted(key: EntryKey, deleted: Siblings, nowMs: number, isCertain = true): void {
    for (const value of deleted) {
      if (isExpired(value, nowMs)) continue;
      if (this.#quarantine.mayHaveLost(key)) this.onEndedDots([originalOf(value)], "deleted", nowMs);
      else if (hasHadTtl(value)) this.#deleted.add(key, value.stamp);
      // Without a record, a copy of a counter or a whole hash would merge with the key's next value. It must not evict a logout.
      else if (isCertain && policyOf(value) !== undefined) this.#overwritten.add(key, value.stamp);
    }
  }

  /** A client has deleted values that the disk had lost. All that is known of them is that they came before the deletion. */
  onLostDeleted(key: EntryKey, nowMs: number): void {
    this.#deleted.add(key, { ms: Math.max(0, nowMs - 1), tick: 0 });
  }

  /**
   * Records ended values by the dots of their originals, where a timestamp is unknown or would also end a value that stays. For example,
   * a version token may name writes that have not arrived, and spare a newer one. After damage only such exact records count.
   */
  onEndedDots(dots: readonly Dot[], how: "deleted" | "overwritten", nowMs: number): void {
    for (const dot of dots) (how === "deleted" ? this.#deleted : this.#overwritten).add(keyOfDot(dot), { ms: nowMs, tick: 0 });
  }

  /** `observed`: which of the values the write has removed. */
  onOverwritten(key: EntryKey, before: Siblings, observed: readonly Dot[], written: Sibling): void {
    const isInDoubt = this.#quarantine.mayHaveLost(key);
    for (const value of before) {
      if (!(isInDoubt || hasHadTtl(value)) || !includesDot(observed, value.dot) || !replaces(written, value)) continue;
      // A timestamp from a clock that is ahead would count against the new value too.
      if (!isInDoubt && compareStamps(value.stamp, written.stamp) < 0) this.#overwritten.add(key, value.stamp);
      else this.onEndedDots([originalOf(value)], "overwritten", written.stamp.ms);
    }
  }

  /** Whether a client has ended this value, or a later one of its key. */
  hasEnded(key: EntryKey, value: Sibling): boolean {
    return this.#deleted.has(key, value.stamp) || this.#overwritten.has(key, value.stamp) || this.hasNamed(key, value);
  }

  /** Whether a client has ended this very value. Of each key's ended values that were here, only the latest is known. */
  hasNamed(key: EntryKey, value: Sibling): boolean {
    const original = keyOfDot(originalOf(value));
    const isValue = (ended: Stamp | undefined): boolean => ended !== undefined && compareStamps(ended, value.stamp) === 0;
    return [this.#deleted, this.#overwritten].some((list) => isValue(list.latestOf(key)) || list.latestOf(original) !== undefined);
  }
}

/** The TTL may have been removed here, and extended elsewhere. */
function hasHadTtl(value: Sibling): boolean {
  return ttlOf(value).version > 0;
}

/** A value that merges with the old one, such as an increment, does not replace it. */
function replaces(written: Written | undefined, old: Sibling): boolean {
  const policy = written && policyOf(written);
  return policy === undefined || !canMerge(policy, old);
}

/** The part of the store that this file needs. */
export interface TouchedStore {
  readonly options: { readonly name: string };
  readonly policies: Policies;
  readonly context: Context;
  readonly incarnation: Incarnation | undefined;
  readonly touches: TouchState;
  readonly quarantine: Quarantine;
  readonly recentRemovals: RecentRemovals;
  put(key: EntryKey, input: LocalWrite, nowMs: number): Change;
  remove(key: EntryKey, observed: readonly Dot[], nowMs: number, isReplaced: boolean): Change | undefined;
}

/** The copies that a merge must resolve. `outlived` are those whose original was deleted or replaced. */
export interface ArrivedTouches {
  readonly copies: Siblings;
  readonly outlived: Siblings;
}

/** Finds newly received copies; usually there are none. Call this before the entry's dots are added to the context. */
export function touchesIn(key: EntryKey, before: Siblings, after: Siblings, here: TouchedStore): ArrivedTouches | undefined {
  if (after.every(({ touched }) => touched === undefined)) return undefined;
  const copies = after.filter((sibling) => sibling.touched !== undefined && !here.context.has(sibling.dot));
  if (copies.length === 0) return undefined;
  const isOrphan = (copy: Sibling): boolean =>
    here.context.has(originalOf(copy)) && !before.some((sibling) => sameDot(originalOf(sibling), originalOf(copy)));
  const orphans = copies.filter(isOrphan);
  // After `SET k v` and `EXPIRE k 60`, a disk may lose the copy. The store then looks exactly as after `SET k v` and `DEL k`.
  const isLost = (copy: Sibling): boolean => [copy.dot, ...replacedByCopy(copy)].some((dot) => here.quarantine.mayHaveLost(keyOfDot(dot)));
  if (here.quarantine.mayHaveLost(key) || orphans.some(isLost))
    return { copies, outlived: orphans.filter((copy) => here.touches.hasNamed(key, copy)) };
  const expired = orphans.filter((copy) => mayHaveExpired(key, copy, here));
  return { copies, outlived: orphans.filter((copy) => !expired.includes(copy) || wasReplaced(key, copy, expired, before, here)) };
}

/** The cluster time agrees to about a second, so a value may have expired at a peer shortly before it does here. */
export const SKEW_MS = 2_000;

/**
 * Finds the local copies of values that a peer has deleted. The peer removes them too when they arrive, but it may leave or die first.
 * Call this before the entry's dots are added to the context.
 */
export function touchesDeletedBy(
  { key, gone }: WireEntry,
  before: Siblings,
  after: Siblings,
  here: TouchedStore,
  nowMs: number,
): ArrivedTouches | undefined {
  if (after.every(({ touched }) => touched === undefined)) return undefined;
  // One dot is the deletion's own. An expiry looks the same, so all others must be values that are known to have had time left.
  const named = gone.filter((dot) => here.context.has(dot));
  if (named.length === 0 || named.length !== gone.length - 1) return undefined;
  const known = [
    ...before,
    ...here.recentRemovals.of(key).flatMap(({ dot, written }) => (written === undefined ? [] : { ...written, dot })),
  ];
  const deleted = known.filter((value) => includesDot(named, value.dot) && !isExpired(value, nowMs + SKEW_MS));
  if (!named.every((dot) => deleted.some((value) => sameDot(value.dot, dot)))) return undefined;
  const originals = deleted.map(originalOf);
  const outlived = after.filter((copy) => includesDot(originals, originalOf(copy)));
  return outlived.length === 0 ? undefined : { copies: outlived, outlived };
}

function mayHaveExpired(key: EntryKey, copy: Sibling, { context, touches }: TouchedStore): boolean {
  const { expiringSince } = copy.touched!;
  return expiringSince !== undefined && context.has(expiringSince) && !touches.hasEnded(key, copy);
}

/** Whether another value replaced the original. `together`: the values touched along with it, which are therefore concurrent. */
function wasReplaced(key: EntryKey, copy: Sibling, together: Siblings, before: Siblings, here: TouchedStore): boolean {
  const isRival = (written: Written | undefined): boolean => replaces(written, copy);
  const removals = here.recentRemovals.of(key);
  const rivalsFrom = (at: number): { readonly dot: Dot; readonly written: Written | undefined }[] => [
    ...removals.slice(at).filter(({ written }) => isRival(written) && !together.some((one) => isSameWrite(written, one))),
    ...before.filter(isRival).map((written) => ({ dot: written.dot, written })),
  ];
  // A newer value has replaced the original, and may itself be gone.
  if (rivalsFrom(0).some(({ written }) => written !== undefined && compareStamps(written.stamp, copy.stamp) > 0)) return true;
  // With clock skew, the replacement may have an older timestamp. It is then among the writes that removed the original's last copy.
  const at = removals.findLastIndex(({ written }) => isSameWrite(written, copy));
  return at >= 0 && rivalsFrom(at).some(({ dot }) => includesDot(removals[at]!.by, dot));
}

/** A copy keeps the timestamp and the writer of its original. */
function isSameWrite(written: Written | undefined, { writer, stamp }: Sibling): boolean {
  return written?.writer === writer && compareStamps(written.stamp, stamp) === 0;
}

/** Resolves any conflicts with touches after a merge. */
export function resolveTouches(
  outcome: MergeOutcome,
  touches: ArrivedTouches | undefined,
  here: TouchedStore,
  nowMs: number,
): MergeOutcome {
  const { after } = outcome;
  if (touches === undefined && after.every(({ expiresAtMs }) => expiresAtMs === after[0]!.expiresAtMs)) return outcome;
  return resolve(outcome, touches ?? { copies: [], outlived: [] }, here, nowMs);
}

function resolve(outcome: MergeOutcome, { copies, outlived }: ArrivedTouches, here: TouchedStore, nowMs: number): MergeOutcome {
  const { key, before, after } = outcome;
  const live = after.filter((sibling) => !isExpired(sibling, nowMs));
  const others = live.filter((sibling) => !outlived.includes(sibling));
  const showsCopies = others.length > 0 && outlived.length > 0 && addsParts(key, others, outlived, here.policies);
  // After `DEL h` and `HSET h x 1`, a copy of the old hash would bring its fields back. It stays only if they may just have expired here.
  const isEnded = (copy: Sibling): boolean => here.touches.hasEnded(key, copy);
  const keepsCopies = showsCopies && !outlived.every(isEnded);
  const resolvesCopies = copies.length > 0 && !keepsCopies && (showsCopies || !isLeftToWriter(key, others, outlived, here));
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
    // The copies that are removed may be the only values with the winning version, and a later merge still needs it.
    const losesVersion = isShared && left.length > 0 && winningTtl(others).version < winner.version;
    if ((expiresAtMs === heldMs && !losesVersion) || !(isShared ? isParty : resolvesCopies)) continue;
    const [{ contentType, value }] = touches as readonly [Sibling];
    const observed = [...dotsOf(touches), ...left];
    const ttlVersion = isShared ? winner.version : undefined;
    changes.push(here.put(key, { contentType, value, expiresAtMs, ttlVersion, observed, isStored: true, touches }, nowMs));
    left = [];
  }
  // Recorded as a deletion, this would later also count against an extension of an older value that stays.
  if (resolvesCopies && others.length > 0) here.touches.onEndedDots(outlived.map(originalOf), "overwritten", nowMs);
  const removed = left.length === 0 ? undefined : here.remove(key, left, nowMs, others.length > 0);
  if (removed !== undefined) changes.push(removed);
  here.touches.unsent.push(...changes);
  const now = changes.at(-1)?.after ?? after;
  return { ...outcome, after: sameSiblings(before, now) ? before : now };
}

/** Whether the value follows the key's TTL instead of having one of its own. */
function sharesTtl(sibling: Sibling, live: Siblings): boolean {
  if (concurrentHyperLogLogs(live).includes(sibling)) return true;
  const policy = policyHeld(live);
  return sibling.isTtlKept === true || policyOf(sibling) !== undefined || (policy !== undefined && canMerge(policy, sibling));
}

/** Whether the conflict is left to another node: the one that wrote the key's other values. */
function isLeftToWriter(key: EntryKey, others: Siblings, outlived: Siblings, here: TouchedStore): boolean {
  if (others.length === 0 || others.some(({ writer }) => writer === here.options.name)) return false;
  // Older values did not replace the original, so their writers may never learn that it is gone, and readers would see the copy.
  const isLatest = (copy: Sibling): boolean => others.every(({ stamp }) => compareStamps(stamp, copy.stamp) < 0);
  return !outlived.some(isLatest) && !wasEndedHere(key, outlived, here);
}

/** Whether this node has replaced or deleted one of the originals. */
function wasEndedHere(key: EntryKey, outlived: Siblings, { recentRemovals, incarnation }: TouchedStore): boolean {
  if (outlived.length === 0) return false;
  const own = recentRemovals.of(key).filter(({ by }) => by.some((dot) => dot.incarnation === incarnation));
  return outlived.some((copy) => own.some(({ written }) => isSameWrite(written, copy)));
}

/** Whether the copies contain parts that the other values lack. */
function addsParts(key: EntryKey, others: Siblings, outlived: Siblings, policies: Policies): boolean {
  const configured = policies.of(key);
  // A write can request merging by parts on a key that has no such policy.
  const withParts = [...others, ...outlived].find(mergesByParts);
  const policy = mergesValues(configured) || withParts === undefined ? configured : policyOf(withParts)!;
  if (!mergesValues(policy)) return false;
  const without = show(policy, others, 0);
  const together = show(policy, [...others, ...outlived], 0);
  return Buffer.compare(without!.value, together!.value) !== 0;
}

/** About 2 MB of keys. */
export const ENDED_KEYS_MAX = 16_384;

/** The timestamp of each key's latest ended value. The list survives a restart. Once a key is evicted, a late touch resurrects its value. */
export class EndedValues {
  readonly #overlay: Overlay;
  /** The kind of its rows. */
  readonly #prefix: string;
  readonly #max: number;
  /** Oldest first. Loaded from the storage on first use. */
  #stamps: Map<EntryKey, Stamp> | undefined;
  /** Stays at the oldest key. A new iterator would first pass the slots of all evicted ones. */
  #oldest: Iterator<EntryKey, undefined> | undefined;

  constructor(overlay: Overlay, prefix: string, max: number) {
    this.#overlay = overlay;
    this.#prefix = prefix;
    this.#max = max;
  }

  add(key: EntryKey, stamp: Stamp): void {
    // A late copy of an older value may end after a newer value. Keep the newer timestamp.
    if (this.has(key, stamp)) return;
    const stamps = this.#stamps!;
    stamps.delete(key);
    stamps.set(key, stamp);
    this.#overlay.set(this.#prefix + key, encode(stamp));
    while (stamps.size > this.#max) {
      const oldest = (this.#oldest ??= stamps.keys()).next().value!;
      stamps.delete(oldest);
      this.#overlay.set(this.#prefix + oldest, undefined);
    }
  }

  /** Whether a value with this timestamp or a later one has ended. */
  has(key: EntryKey, stamp: Stamp): boolean {
    const ended = this.latestOf(key);
    return ended !== undefined && compareStamps(stamp, ended) <= 0;
  }

  latestOf(key: EntryKey): Stamp | undefined {
    return (this.#stamps ??= this.#read()).get(key);
  }

  #read(): Map<EntryKey, Stamp> {
    const ended: [EntryKey, Stamp][] = [];
    for (let from: StorageKey | undefined = this.#prefix; from !== undefined;) {
      const { rows, next } = readPastDamage(this.#overlay, from, prefixEnd(this.#prefix), PAGE_ROWS);
      for (const { key, value } of rows) ended.push([key.slice(this.#prefix.length), decode(value)]);
      from = next;
    }
    return new Map(ended.sort(([, a], [, b]) => compareStamps(a, b)));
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

/** The dot of the write that created this value, before any touches. */
function originalOf({ dot, touched }: Pick<Sibling, "dot"> & Pick<Written, "touched">): Dot {
  return touched?.original ?? dot;
}

/** Extends `observed` with all copies of the observed writes: a client that has seen one copy replaces them all. */
export function withCopies(siblings: Siblings, observed: readonly Dot[]): readonly Dot[] {
  if (siblings.every(({ touched }) => touched === undefined)) return observed;
  const writes = [...observed, ...siblings.filter(({ dot }) => includesDot(observed, dot)).map(originalOf)];
  const copies = siblings.filter((sibling) => !includesDot(observed, sibling.dot) && includesDot(writes, originalOf(sibling)));
  return copies.length === 0 ? observed : [...observed, ...dotsOf(copies)];
}

/**
 * Replaces each value with a copy that has the new expiry time and supersedes only that value. A touch therefore resolves no conflict.
 *
 * An unwrapped value whose new dot would make it count twice (such as a number that two nodes touch) is converted to the format of the key's
 * merge policy.
 */
export function touchValues(here: TouchedStore, key: EntryKey, values: Siblings, expiresAtMs: number, nowMs: number): Change[] {
  return byOriginal(values).map((touches) => {
    const { contentType, value } = isMemberKey(key) ? touches[0]! : asMergeable(here.policies.of(key), touches[0]!);
    return here.put(key, { contentType, value, expiresAtMs, observed: dotsOf(touches), isStored: true, touches }, nowMs);
  });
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

/** Marks a new value as touched, because its expiry is later than its writer requested. */
export function asTouched(written: Sibling): Sibling {
  const { dot, writer } = written;
  return withinName(written, written, { original: dot, by: writer, expiringSince: dot });
}

/** Turns a new value into the next copy of `copies`. */
export function asCopy(written: Sibling, copies: Siblings): Sibling {
  const by = written.writer;
  const [first] = copies as readonly [Sibling, ...Sibling[]];
  const original = originalOf(first);
  return withinName(written, first, { original, by, expiringSince: copies.length === 1 ? expirySetBy(first) : original });
}

/** If the node names are too long for the record, the copy is stored as an independent write. */
function withinName(written: Sibling, { writer, stamp }: Sibling, touched: Touched): Sibling {
  return Buffer.byteLength(nameWithTouch(writer, touched)) > NAME_BYTES_MAX ? written : { ...written, writer, stamp, touched };
}

/** Adds the originals of touched values to the entry's removed dots: a peer that holds a copy has seen its original. */
export function withOriginals(entry: WireEntry, theirs: Siblings): WireEntry {
  if (theirs.every(({ touched }) => touched === undefined)) return entry;
  const live = dotsOf(theirs);
  const gone = [...entry.gone];
  for (const dot of theirs.flatMap(replacedByCopy)) if (!includesDot(live, dot) && !includesDot(gone, dot)) gone.push(dot);
  return { ...entry, gone };
}

const NO_DOTS: readonly Dot[] = [];

/** The earlier writes that a touched copy names: its original, and the one that first gave it a TTL. */
export function replacedByCopy({ touched }: Sibling): readonly Dot[] {
  return touched === undefined ? NO_DOTS : [touched.original, touched.expiringSince ?? touched.original];
}

function expirySetBy({ dot, touched, expiresAtMs }: Sibling): Dot | undefined {
  return touched?.expiringSince ?? (expiresAtMs === 0 ? undefined : dot);
}

/** The later of two times; 0 means never. */
export function laterExpiry(aMs: number, bMs: number): number {
  return aMs === 0 || bMs === 0 ? 0 : Math.max(aMs, bMs);
}
