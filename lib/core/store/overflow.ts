/**
 * Concurrent values that do not fit into one entry. Nodes cannot prevent them: each has accepted its write without knowing the others. A
 * row and a message hold only whole entries, so a merge moves each such value to an overflow key of its own, in the same batch.
 */
import { escapeBytes } from "../data/binary-keys.ts";
import { SIBLINGS_MAX } from "../data/codec.ts";
import { byTime, isExpired, NO_SIBLINGS, type Sibling, type Siblings } from "../data/entry.ts";
import { keyToBytes, type EntryKey } from "../data/layout.ts";
import { isCounter, isTerm, withDeadlines } from "../data/lives.ts";
import { inDatabase, nameOfEntry, OVERFLOW_KEYS, ownerOf, partAt, splitDatabase, userKeyOf } from "../data/reserved-keys.ts";
import { slotOf } from "../partitions/hash-slot.ts";
import { joinedCounters } from "../policy/stored.ts";
import { bytesIn, fitsEntry, MERGED_BYTES_MAX } from "./capacity.ts";
import type { LocalWrite } from "./change.ts";

/** Leaves room for the rest of an overflow key. */
const ORIGIN_CHARS_MAX = 900;

/** Each concurrent increment repeats all shares, and a move would take its own out of the total. So counters are joined long before. */
export function areCrowdingCounters(merged: Siblings, nowMs: number): boolean {
  if (merged.length < 2 || (bytesIn(merged) < MERGED_BYTES_MAX / 3 && merged.length < SIBLINGS_MAX / 3)) return false;
  const shown = withDeadlines(merged).filter((one) => !isExpired(one, nowMs));
  return shown.every(isCounter) && shown.some(({ digest }) => digest !== shown[0]!.digest);
}

/** The write that replaces concurrent counters by their join. It adds no share, so nodes that do it at once write equal values. */
export function joinOf(siblings: Siblings, nowMs: number): LocalWrite {
  const shown = siblings.filter((one) => !isExpired(one, nowMs));
  // With a later timestamp, it could count as a write after the deadline.
  const writtenMs = shown.reduce((ms, { stamp }) => Math.max(ms, stamp.ms), 0);
  const expiresAtMs = shown.reduce((ms, one) => Math.max(ms, one.expiresAtMs), 0);
  return { ...joinedCounters(shown), expiresAtMs, keptExpiryMs: expiresAtMs, isStored: true, writtenMs };
}

/** The siblings that must leave the entry. The latest stay, in the same order on every node, so no node moves the value that is shown. */
export function excessOf(merged: Siblings): Siblings {
  if (fitsEntry(merged)) return NO_SIBLINGS;
  const excess: Sibling[] = [];
  const room = { siblings: SIBLINGS_MAX, bytes: MERGED_BYTES_MAX };
  for (const sibling of merged.toSorted(byTime).reverse()) {
    if (room.siblings === 0 || sibling.value.length > room.bytes) excess.push(sibling);
    else Object.assign(room, { siblings: room.siblings - 1, bytes: room.bytes - sibling.value.length });
  }
  return excess;
}

/**
 * The writes that save the excess, by overflow key. Nodes that move the same value choose the same key, which may overflow in turn. Its
 * values are all equal, and a value that equals a kept one needs no move, so that goes no further.
 */
export function overflowOf(key: EntryKey, excess: Siblings, kept: Siblings): Map<EntryKey, LocalWrite> {
  const digests = new Set(kept.map(({ digest }) => digest));
  const prefix = keyToBytes(inDatabase(splitDatabase(nameOfEntry(key)).database, `${OVERFLOW_KEYS}{${tagOf(key)}}${originOf(key)}:`));
  const writes = new Map<EntryKey, LocalWrite>();
  for (const sibling of excess) {
    if (isTerm(sibling) || digests.has(sibling.digest)) continue;
    const { dot, contentType, value, expiresAtMs, stamp } = sibling;
    const name = `${prefix}${Buffer.from(dot.incarnation, "latin1").toString("hex")}-${dot.counter}`;
    writes.set(name, { contentType, value, expiresAtMs, writtenMs: stamp.ms, isStored: true });
  }
  return writes;
}

/** A hash tag with the key's slot, because a store on a ring holds only one partition. Every slot has one below 110,000. */
function tagOf(key: EntryKey): number {
  const slot = slotOf(userKeyOf(key));
  let tag = 0;
  while (slotOf(String(tag)) !== slot) tag++;
  return tag;
}

/** The key, and the member's id after its part letter. */
export function originOf(key: EntryKey): string {
  const member = ownerOf(key) === key ? "" : `:${key.slice(partAt(key) + 1)}`;
  return escapeBytes(userKeyOf(key) + member).slice(0, ORIGIN_CHARS_MAX);
}
