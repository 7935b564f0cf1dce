/** The writes that add a term to a key (lib/core/data/lives.ts). */
import { compareDots, includesDot, sameDot, type Dot } from "../data/dot.ts";
import { dotsOf, hasEnded, type Sibling, type Siblings } from "../data/entry.ts";
import type { EntryKey } from "../data/layout.ts";
import { groupsIn, isCounter, isTerm, isZero, mergingOf, statedMsOf, termFor, withoutTerms } from "../data/lives.ts";
import { plainNumberIn, zeroAfter } from "../policy/stored.ts";
import { hasDiskSpace } from "../rows/disk-space.ts";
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

/** A client's write. A concurrent increment may have copied a TTL that this write removes, so a number or a merged value gets a PERSIST. */
export function putValue(store: Store, key: EntryKey, write: LocalWrite, nowMs: number, before?: Siblings): Change {
  const change = store.put(key, write, nowMs, before);
  const isReplacedTtl = (old: Sibling): boolean =>
    (isTerm(old) ? statedMsOf(old) === 0 && !isZero(old) : old.expiresAtMs > nowMs) && includesDot(change.entry.gone, old.dot);
  if (write.expiresAtMs !== 0 || !change.before.some(isReplacedTtl) || store.history !== undefined) return change;
  const written = change.after.find(({ dot }) => sameDot(dot, change.dot))!;
  if (statedMsOf(written) !== 0 || (mergingOf(written) ?? plainNumberIn(written)) === undefined) return change;
  return { ...inOneChange(change, setDeadline(store, key, [written], 0, nowMs, change.after)), dot: change.dot, spared: change.spared };
}

/** A client's deletion. A concurrent increment repeats all of a counter's shares, so the deletion leaves a zero that cancels them. */
export function deleteValue(store: Store, key: EntryKey, observed: readonly Dot[] | undefined, nowMs: number): Change | undefined {
  const before = store.read(key);
  const zeros = before.filter(isZero);
  const isKept = (dot: Dot): boolean => includesDot(dotsOf(zeros), dot);
  const named =
    zeros.length === 0 ? observed : (observed ?? [...dotsOf(before), ...store.quarantine.lostDots(key)]).filter((dot) => !isKept(dot));
  const change = store.remove(key, named, nowMs, before);
  if (change === undefined || store.history !== undefined) return change;
  const deleted = before.filter((one) => isCounter(one) && !hasEnded(one, nowMs) && includesDot(change.entry.gone, one.dot));
  if (deleted.length === 0) return change;
  const { contentType, value } = zeroAfter([...deleted, ...zeros], store.stamps.latest);
  // A deletion must free space on a full disk.
  if (!hasDiskSpace(store.reader, value.length)) return change;
  const zero = { contentType, value, expiresAtMs: 0, observed: dotsOf(zeros), isStored: true };
  return { ...inOneChange(change, store.put(key, zero, nowMs, change.after)), dot: change.dot };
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
