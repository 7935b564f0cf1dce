/**
 * Chooses the peers that a node pings and pushes new writes to.
 *
 * In a small cluster these are all peers. In a large one that would need thousands of pings and connections, so each node has only a few
 * neighbours. The members form a ring, ordered by their random ids. A node pings the members 1, 2, 4, 8 … positions ahead, or fewer members
 * with larger gaps. Any node is then a few hops from any other, even if some are down. All nodes have the same member list, so they compute
 * the same topology.
 */

/** Up to this cluster size, every node pings every other node. */
export const PING_ALL_MAX = 16;

export interface Neighbours {
  /** The members that this node pings. */
  readonly pinged: ReadonlySet<string>;
  /** `pinged` plus the members that ping this node. Writes are pushed to all of them. */
  readonly all: ReadonlySet<string>;
}

/** `ids` is the sorted list of all members, including `own`. Returns undefined if all members are neighbours. */
export function neighboursOf(own: string, ids: readonly string[], count = Math.ceil(Math.log2(ids.length))): Neighbours | undefined {
  if (ids.length <= PING_ALL_MAX) return undefined;
  const at = ids.indexOf(own);
  const pinged = new Set<string>();
  const all = new Set<string>();
  for (let i = 0; i < count; i++) {
    const steps = Math.round(ids.length ** (i / count));
    pinged.add(ids[(at + steps) % ids.length]!);
    all.add(ids[(at + steps) % ids.length]!);
    all.add(ids[(at - steps + ids.length) % ids.length]!);
  }
  return { pinged, all };
}
