/**
 * Whom a node pings, and to whom it sends new writes.
 *
 * In a small cluster: everybody. In a large one that would be thousands of pings and connections, so each node has a few neighbours there. The
 * members stand in a ring, in the order of their ids, which were drawn by lot; a node pings those 1, 2, 4, 8 … places further on, or fewer that are
 * further apart. So from any node to any other it is a handful of steps, also when some of those in between are down. All nodes have the same list, so
 * all know who does what.
 */

/** Up to so many members each node pings every other one. */
export const PING_ALL_MAX = 16;

export interface Neighbours {
  /** Whom this node pings. */
  readonly pinged: ReadonlySet<string>;
  /** With those that ping it: who gets its writes from it. */
  readonly all: ReadonlySet<string>;
}

/** `ids`: of all members, in order, `own` among them. Undefined where everybody is a neighbour. */
export function neighboursOf(own: string, ids: readonly string[], count = Math.ceil(Math.log2(ids.length))): Neighbours | undefined {
  if (ids.length <= PING_ALL_MAX) return undefined;
  const at = ids.indexOf(own);
  const [pinged, all] = [new Set<string>(), new Set<string>()];
  for (let i = 0; i < count; i++) {
    const steps = Math.round(ids.length ** (i / count));
    pinged.add(ids[(at + steps) % ids.length]!);
    all.add(ids[(at + steps) % ids.length]!);
    all.add(ids[(at - steps + ids.length) % ids.length]!);
  }
  return { pinged, all };
}
