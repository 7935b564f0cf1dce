/**
 * Vector clocks, which external stores use to order versions. Counters are 64-bit integers. Some stores start them at a time in
 * nanoseconds, which a JavaScript number cannot hold exactly.
 */
export type VectorClock = ReadonlyMap<string, bigint>;

/** `before`: the second clock dominates the first. */
export type ClockOrder = "same" | "before" | "after" | "concurrent";

export function compareClocks(a: VectorClock, b: VectorClock): ClockOrder {
  const isBehind = hasLess(a, b);
  const isAhead = hasLess(b, a);
  if (isBehind && isAhead) return "concurrent";
  if (isBehind) return "before";
  return isAhead ? "after" : "same";
}

/** The element-wise maximum. */
export function joinClocks(clocks: Iterable<VectorClock>): Map<string, bigint> {
  const joined = new Map<string, bigint>();
  for (const clock of clocks) for (const [node, counter] of clock) if (counter > (joined.get(node) ?? 0n)) joined.set(node, counter);
  return joined;
}

function hasLess(a: VectorClock, b: VectorClock): boolean {
  for (const [node, counter] of b) if ((a.get(node) ?? 0n) < counter) return true;
  return false;
}
