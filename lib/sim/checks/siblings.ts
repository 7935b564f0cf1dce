/** What a client sees of a key's siblings. */
import { sameDot, type Dot } from "../../core/data/dot.ts";
import { byTime, type Sibling } from "../../core/data/entry.ts";
import { groupsIn, isTerm, withoutTerms } from "../../core/data/lives.ts";

/** The unexpired values with their terms, from which the ETag is computed. */
export function shownIn(siblings: readonly Sibling[], nowMs: number): Sibling[] {
  return siblings.filter(({ expiresAtMs, isOrphan }) => isOrphan !== true && (expiresAtMs === 0 || expiresAtMs > nowMs));
}

export function aliveIn(siblings: readonly Sibling[], nowMs: number): readonly Sibling[] {
  return withoutTerms(shownIn(siblings, nowMs));
}

/**
 * What a write that is based on a read must leave: the eight latest values that differ from the visible one, and their terms. Simulated
 * values are too small for the limit in bytes.
 */
export function hiddenIn(siblings: readonly Sibling[], nowMs: number): Sibling[] {
  const [visible, ...others] = aliveIn(siblings, nowMs).toSorted((a, b) => byTime(b, a));
  const values = others.filter(({ value }) => Buffer.compare(value, visible!.value) !== 0).slice(0, 8);
  const groups = values.length === 0 ? [] : groupsIn(siblings).filter((group) => values.some((value) => group.includes(value)));
  return [...values, ...groups.flatMap((group) => group.filter(isTerm))];
}

/** The terms of a value that shares them with no other value. A put with an older token can leave one that its client has not seen. */
export function termsOnlyOf(value: Dot, siblings: readonly Sibling[]): Dot[] {
  const group = groupsIn(siblings).find((some) => some.some(({ dot }) => sameDot(dot, value))) ?? [];
  return withoutTerms(group).length === 1 ? seenIn(group.filter(isTerm)) : [];
}

/** The siblings' dots, plus the original dots of touched values. */
export function seenIn(siblings: readonly Sibling[]): Dot[] {
  return siblings.flatMap(({ dot, touched }) => (touched === undefined ? [dot] : [dot, touched.original]));
}
