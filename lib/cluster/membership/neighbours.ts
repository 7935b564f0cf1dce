/**
 * Chooses the peers that a node pings and pushes new writes to.
 *
 * In a small cluster these are all peers. In a large one that would need thousands of pings and connections, so each node has only a few
 * neighbours. The members form a ring, ordered by their random ids. A node pings the members 1, 2, 4, 8 … positions ahead, or fewer members
 * with larger gaps. Any node is then a few hops from any other, even if some are down. All nodes have the same member list, so they compute
 * the same topology.
 */
import type { MemberList } from "./member-list.ts";
import type { Peer } from "./peer.ts";
import type { Membership } from "./membership.ts";
import type { Relays } from "./relays.ts";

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

/**
 * - `ordinary`: in a large cluster, the node pings its neighbours, and the peers that depend on it.
 * - `dependent`: it is a spoke, or has lost most of its neighbours. It pings all its peers, and tells them that it depends on them.
 * - `hub`: most of its live peers depend on it, so it pings them all too.
 */
type Role = "ordinary" | "dependent" | "hub";

/** This node's neighbours, as far as the network allows. */
export class Neighbourhood {
  readonly #membership: Membership;
  readonly #list: MemberList;
  readonly #relays: Relays;
  readonly #compute: (ids: readonly string[]) => Neighbours | undefined;
  /** Cached for the member list with this hash. */
  #ring: { readonly hash: string; readonly are: Neighbours | undefined } | undefined;
  /** As of the last tick, like `#dependents`. */
  #role: Role = "ordinary";
  #dependents: ReadonlySet<string> = new Set();

  constructor(membership: Membership, list: MemberList, relays: Relays, compute: (ids: readonly string[]) => Neighbours | undefined) {
    this.#membership = membership;
    this.#list = list;
    this.#relays = relays;
    this.#compute = compute;
  }

  /** The cluster is too large for a full mesh. */
  get isLarge(): boolean {
    return this.#neighbours !== undefined;
  }

  /** Some peers get this node's writes only from others. */
  get isSparse(): boolean {
    return this.isLarge && this.#role === "ordinary";
  }

  get isDependent(): boolean {
    return this.#role === "dependent";
  }

  /** A peer that is not on the member list yet is always pinged, to identify it. */
  isPinged(id: string): boolean {
    return !this.isSparse || this.#neighbours!.pinged.has(id) || this.#dependents.has(id) || this.#list.find(id)?.belongs !== "here";
  }

  /** The peers that receive pushes from this node. */
  peers(): readonly Peer[] {
    const all = this.#membership.peers();
    return this.isSparse ? all.filter(({ id }) => this.#neighbours!.all.has(id) || this.isPinged(id)) : all;
  }

  update(): void {
    const neighbours = this.#neighbours;
    const peers = neighbours === undefined ? [] : this.#membership.peers();
    const dependents = peers.filter((peer) => this.#relays.reportOf(peer)?.isDependent === true);
    this.#dependents = new Set(dependents.map(({ id }) => id));
    this.#role = neighbours === undefined ? "ordinary" : this.#roleAmong(neighbours, peers);
  }

  #roleAmong({ pinged }: Neighbours, peers: readonly Peer[]): Role {
    if (this.#relays.isSpoke || holdsForMost([...pinged], (id) => this.#isLost(id))) return "dependent";
    const live = peers.filter(({ isUp }) => isUp);
    return holdsForMost(live, (peer) => this.#relays.reportOf(peer)?.isDependent === true) ? "hub" : "ordinary";
  }

  /** A member without a peer entry is lost too: it has been silent for long, or another has its address. */
  #isLost(id: string): boolean {
    if (this.#relays.isRemote(id)) return true;
    const peer = this.#membership.findNode({ id, instance: "" });
    return peer === undefined || peer.status === "dead";
  }

  get #neighbours(): Neighbours | undefined {
    const { hash, ids } = this.#list;
    if (this.#ring?.hash !== hash) this.#ring = { hash, are: this.#compute(ids) };
    return this.#ring.are;
  }
}

function holdsForMost<T>(items: readonly T[], test: (item: T) => boolean): boolean {
  return 2 * items.filter(test).length > items.length;
}
