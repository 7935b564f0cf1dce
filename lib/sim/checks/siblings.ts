/** What a client sees of a key's siblings. */
import type { Dot } from "../../core/data/dot.ts";
import type { Sibling } from "../../core/data/entry.ts";
import { withoutTerms } from "../../core/data/lives.ts";

/** The unexpired values with their terms, from which the ETag is computed. */
export function shownIn(siblings: readonly Sibling[], nowMs: number): Sibling[] {
  return siblings.filter(({ expiresAtMs, isOrphan }) => isOrphan !== true && (expiresAtMs === 0 || expiresAtMs > nowMs));
}

export function aliveIn(siblings: readonly Sibling[], nowMs: number): readonly Sibling[] {
  return withoutTerms(shownIn(siblings, nowMs));
}

/** The siblings' dots, plus the original dots of touched values. */
export function seenIn(siblings: readonly Sibling[]): Dot[] {
  return siblings.flatMap(({ dot, touched }) => (touched === undefined ? [dot] : [dot, touched.original]));
}
