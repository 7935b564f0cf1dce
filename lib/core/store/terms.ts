/** The writes that add a term to a key (lib/core/data/lives.ts). */
import { unwrap } from "../collections/entries.ts";
import { compareDots, includesDot, sameDot, type Dot } from "../data/dot.ts";
import { dotsOf, hasEnded, unended, type Sibling, type Siblings } from "../data/entry.ts";
import type { EntryKey } from "../data/layout.ts";
import { groupsIn, holdsShares, isTerm, isZero, mergingOf, statedMsOf, termFor, withoutTerms } from "../data/lives.ts";
import { heldDots } from "../data/token.ts";
import { addDecimals, decimalOf, isCountable, negative, textOfDecimal } from "../policy/decimal.ts";
import { plainNumberIn, zeroAfter } from "../policy/stored.ts";
import { hasDiskSpace } from "../rows/disk-space.ts";
import { canReadZeroOf } from "../wire/release-14.ts";
import type { Change, LocalWrite } from "./change.ts";
import type { Store } from "./store.ts";

/**
 * Gives these groups of siblings a new deadline, in place of their terms. That resolves no conflict, and does not change which value is
 * shown. `before`: all siblings of the key, if the caller has read them.
 */
export function setDeadline(store: Store, key: EntryKey, groups: Siblings, expiresAtMs: number, nowMs: number, before?: Siblings): Change {
  const { contentType, value } = termFor(withoutTerms(groups));
  const observed = dotsOf(groups.filter((one) => isTerm(one) && !isZero(one)));
  return store.put(key, { contentType, value, expiresAtMs, observed, isStored: true }, nowMs, before);
}

/** A client's write. `before`: all siblings of the key, if the caller has read them. */
export function putValue(store: Store, key: EntryKey, write: LocalWrite, nowMs: number, before?: Siblings): Change {
  const start = store.history === undefined ? startOf(write) : undefined;
  if (start === undefined) return putOne(store, key, write, nowMs, before);
  const created = putOne(store, key, { ...write, value: start }, nowMs, before);
  const increment = { contentType: "", value: start, expiresAtMs: 0, increment: write.added };
  return inOneChange(created, store.put(key, increment, nowMs, created.after));
}

/** The number before the increments that a transaction has folded into its write; undefined if there are none, or no counter can show it. */
function startOf(write: LocalWrite): Uint8Array | undefined {
  if (write.added === undefined || write.added === 0) return undefined;
  const [sum, added] = [plainNumberIn(write), decimalOf(String(write.added))];
  const start = sum && added && addDecimals(sum, negative(added));
  return start !== undefined && [start, sum!].every(isCountable) ? Buffer.from(textOfDecimal(start)) : undefined;
}

function putOne(store: Store, key: EntryKey, write: LocalWrite, nowMs: number, before: Siblings | undefined): Change {
  const change = store.put(key, write, nowMs, before);
  if (change.before.length === 0) return change;
  const written = change.after.find(({ dot }) => sameDot(dot, change.dot))!;
  const zeroed = holdsShares(written) ? change : leavingZero(store, change, nowMs);
  return endingSpared(store, persisting(store, zeroed, write, written, nowMs), written, nowMs);
}

/** A spared value must not appear when the new one has expired, so it gets the same deadline, in place of its own. */
function endingSpared(store: Store, change: Change, written: Sibling, nowMs: number): Change {
  const { spared = [] } = change;
  // A spared term may also cover the new value, so only the deadline that the write has stated counts.
  const statedMs = statedMsOf(written);
  if (spared.length === 0 || statedMs === 0) return change;
  const hidden = unended(change.after, nowMs).filter(({ dot }) => includesDot(heldDots(spared), dot));
  if (withoutTerms(hidden).every(({ expiresAtMs }) => expiresAtMs === statedMs)) return change;
  const term = setDeadline(store, change.key, hidden, statedMs, nowMs, change.after);
  return {
    ...followedBy(change, term),
    spared: [...spared.filter((dot) => !includesDot(term.entry.gone, dot)), term.dot].sort(compareDots),
  };
}

/** A concurrent increment may have copied a TTL that the write removes, so a number or a merged value gets a PERSIST. */
function persisting(store: Store, change: Change, write: LocalWrite, written: Sibling, nowMs: number): Change {
  const isReplacedTtl = (old: Sibling): boolean =>
    (isTerm(old) ? statedMsOf(old) === 0 : old.expiresAtMs > nowMs) && !isZero(old) && includesDot(change.entry.gone, old.dot);
  if (write.expiresAtMs !== 0 || !change.before.some(isReplacedTtl) || store.history !== undefined) return change;
  if (statedMsOf(written) !== 0 || (mergingOf(written) ?? plainNumberIn(written)) === undefined) return change;
  return followedBy(change, setDeadline(store, change.key, [written], 0, nowMs, change.after));
}

/** A client's deletion. It leaves the key's zeros in place. */
export function deleteValue(
  store: Store,
  key: EntryKey,
  observed: readonly Dot[] | undefined,
  nowMs: number,
  before = store.read(key),
): Change | undefined {
  const zeros = dotsOf(before.filter(isZero));
  const named =
    zeros.length === 0
      ? observed
      : (observed ?? [...dotsOf(before), ...store.quarantine.lostDots(key)]).filter((dot) => !includesDot(zeros, dot));
  const change = store.remove(key, named, nowMs, before);
  return change && leavingZero(store, change, nowMs);
}

/** A concurrent increment repeats all of a counter's shares, so a change that removes a counter leaves a zero that cancels them. */
function leavingZero(store: Store, change: Change, nowMs: number): Change {
  const { key, before, after, entry } = change;
  const removed = before.filter((one) => holdsShares(one) && !hasEnded(one, nowMs) && includesDot(entry.gone, one.dot));
  if (removed.length === 0 || store.history !== undefined || !canReadZeroOf(key, store.level)) return change;
  const zeros = after.filter(isZero);
  const { contentType, value } = zeroAfter([...removed.map(unwrap), ...zeros], store.stamps.latest);
  // A deletion must free space on a full disk.
  if (!hasDiskSpace(store.reader, value.length)) return change;
  return followedBy(change, store.put(key, { contentType, value, expiresAtMs: 0, observed: dotsOf(zeros), isStored: true }, nowMs, after));
}

/** A client's change, and a term that belongs to it. */
function followedBy(change: Change, term: Change): Change {
  return { ...inOneChange(change, term), dot: change.dot, spared: change.spared };
}

function inOneChange(first: Change, second: Change): Change {
  return { ...second, before: first.before, entry: { ...second.entry, gone: [...first.entry.gone, ...second.entry.gone] } };
}

/** A new write, and the terms of its group. An earlier term may be what keeps another value of the group, so beside one it is left out. */
export function withItsTerms(siblings: Siblings, { dot }: Pick<Sibling, "dot">): Siblings {
  const isIt = (sibling: Sibling): boolean => sameDot(sibling.dot, dot);
  const group = groupsIn(siblings).find((some) => some.some(isIt)) ?? [];
  const isAlone = withoutTerms(group).length === 1;
  const isItsTerm = (one: Sibling): boolean => isTerm(one) && (isAlone || sameDot(one.dot, { ...dot, counter: dot.counter + 1 }));
  return group.filter((sibling) => isIt(sibling) || isItsTerm(sibling)).toSorted((a, b) => compareDots(a.dot, b.dot));
}
