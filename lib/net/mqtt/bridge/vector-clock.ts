/**
 * Vector clocks, by which the other stores at a broker tell what is newer: for each node how many of its writes a version has seen. Counters are whole
 * numbers of 64 bits, and some begin with a time in nanoseconds, which is more than a JavaScript number holds exactly.
 */
export type VectorClock = ReadonlyMap<string, bigint>;

/** `before`: the second has seen the first, and more. */
export type ClockOrder = "same" | "before" | "after" | "concurrent";

export function compareClocks(a: VectorClock, b: VectorClock): ClockOrder {
  const isBehind = hasLess(a, b);
  const isAhead = hasLess(b, a);
  if (isBehind && isAhead) return "concurrent";
  if (isBehind) return "before";
  return isAhead ? "after" : "same";
}

/** What has seen all that these have seen. */
export function joinClocks(clocks: Iterable<VectorClock>): Map<string, bigint> {
  const joined = new Map<string, bigint>();
  for (const clock of clocks) for (const [node, counter] of clock) if (counter > (joined.get(node) ?? 0n)) joined.set(node, counter);
  return joined;
}

function hasLess(a: VectorClock, b: VectorClock): boolean {
  for (const [node, counter] of b) if ((a.get(node) ?? 0n) < counter) return true;
  return false;
}
