/**
 * The list of peers, with exactly one entry per node.
 *
 * A node may be reachable at several addresses: localhost, 127.0.0.1, a host name, a path behind a proxy. If it were listed twice, it would
 * count as two copies of a write. Initially each configured address is treated as a separate node. The replies to pings then identify the
 * nodes:
 *
 *   two addresses of one node             are merged into one member
 *   an address of this node itself        is set aside, unless the node has --join and is still alone
 *   an address that a new node has taken  becomes a separate member
 *
 * A reply from the wrong node (wrong-addresses.ts) identifies nothing.
 *
 * A node identifies itself with a random number generated at each start (its instance) and a persistent id from its data folder. The id
 * identifies it after a restart or a move. Nodes running version 0.1.0 send no persistent id.
 *
 * A node that pings this one without being listed is added too, so that two nodes with different lists still repair each other.
 */
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import { MEMBERS_MAX } from "../../core/wire/member-gossip.ts";
import type { Ping } from "../../core/wire/message.ts";
import { isBorrowed } from "../../core/peer-routes.ts";
import { ClusterMember } from "./member.ts";

/** How a node identifies itself in its pings. */
export interface NodeIds {
  /** The persistent id. Empty for a node running version 0.1.0. */
  readonly id: string;
  readonly instance: string;
}

export function idsOf({ instance, extras }: Pick<Ping, "instance" | "extras">): NodeIds {
  return { instance, id: extras?.id ?? "" };
}

export interface Membership {
  /** All peers, in the order in which they became known. */
  members(): readonly ClusterMember[];
  /** The peer at this address. */
  find(address: string): ClusterMember | undefined;
  /** The peer with these ids, at any address. */
  findNode(ids: NodeIds): ClusterMember | undefined;
  /** Adds a discovered node. Returns undefined if it is already known or the list is full. */
  learn(address: string, wallMs: number): ClusterMember | undefined;
  /** Adds an address to a peer, unless the address is already in use. */
  addRoute(member: ClusterMember, address: string): void;
  /** Removes a peer's borrowed routes (lib/core/peer-routes.ts), or only the given one. */
  returnRoutes(member: ClusterMember, only?: string): void;
  /** The addresses that have led to this node itself, and are due to be tried again. Their names may have been stale. */
  takeOwnAddresses(now: Now): string[];
  /** Makes such an address a peer again. Returns undefined for any other address. */
  reclaim(address: string, wallMs: number): ClusterMember | undefined;
  /** Removes a peer, even a configured one. */
  remove(member: ClusterMember): void;
  /** Records which node has replied at a peer's address. */
  identify(address: string, ids: NodeIds, wallMs: number): Identified;
  /**
   * Call about once a second. Returns messages for the peers, if the implementation needs any. `hasJoined`: the member was started with
   * `--join`, so it is not forgotten after a long outage.
   */
  onTick(now: Now, hasJoined?: (id: string, address: string) => boolean): Output[];
}

/** `wallMs` is the current time. */
export type CreateMembership = (options: MembershipOptions, wallMs: number) => Membership;

export interface Identified {
  /** The peer that answered. Undefined if the address leads to this node itself. */
  readonly member: ClusterMember | undefined;
  /** A removed entry that turned out to be a duplicate of another peer or of this node. */
  readonly gone: ClusterMember | undefined;
}

export interface MembershipOptions {
  readonly self: string;
  /** The random number that this node generated at startup. */
  readonly instance: string;
  readonly peers: readonly string[];
  readonly timeoutMs: number;
  /** The node was started with `--join`. */
  readonly joins?: boolean | undefined;
}

/** The maximum number of discovered peers. It bounds the memory use. */
export const LEARNED_MAX = MEMBERS_MAX;

/** The maximum number of addresses per peer. Further addresses are ignored. */
const ROUTES_MAX = 8;

/** A discovered peer is forgotten after ten minutes of silence, which is longer than a restart or an upgrade. */
export const FORGET_AFTER_MS = 600_000;

/** The pause between two pings to an address that leads to this node. It doubles each time. */
const OWN_PAUSE_MS = { first: 2_000, max: 60_000 };

export function createStaticMembership(options: MembershipOptions, wallMs: number): Membership {
  const { self, instance: ownInstance, timeoutMs } = options;
  const listed = new Set(options.peers.filter((address) => address !== self));
  const members = new Set<ClusterMember>();
  /** A cached array of `members`, because every write iterates over it. Undefined after a change. */
  let list: readonly ClusterMember[] | undefined;
  const byAddress = new Map<string, ClusterMember>();
  /** Other addresses that have led to this node itself. */
  const ownAddresses = new Map<string, { dueMs?: number; pauseMs: number }>();
  const isFree = (address: string): boolean => address !== "" && address !== self && !ownAddresses.has(address) && !byAddress.has(address);

  const add = (address: string, nowWallMs: number): ClusterMember => {
    const member = new ClusterMember(address, listed.has(address), timeoutMs, nowWallMs);
    members.add(member);
    list = undefined;
    byAddress.set(address, member);
    return member;
  };

  const remove = (member: ClusterMember): void => {
    members.delete(member);
    list = undefined;
    for (const address of member.routes) if (byAddress.get(address) === member) byAddress.delete(address);
  };

  /**
   * Removes an address from a peer. If it is the address that identifies the peer (`ClusterMember.address`), the peer is removed and returned, and
   * its other addresses become separate peers.
   */
  const removeRoute = (address: string, member: ClusterMember, nowWallMs: number): ClusterMember | undefined => {
    if (address !== member.address) {
      byAddress.delete(address);
      member.dropRoute(address);
      return undefined;
    }
    remove(member);
    for (const other of member.routes) if (other !== address && !isBorrowed(other)) add(other, nowWallMs);
    return member;
  };

  /** Merges two entries of the same node. Keeps the configured entry, or else the one that is up. */
  const mergeMembers = (pinged: ClusterMember, address: string, known: ClusterMember, nowWallMs: number): Identified => {
    const isWorthKeeping = (route: string): boolean => known.isUp || listed.has(route);
    if (known.listed || (known.isUp && !listed.has(address))) {
      const gone = removeRoute(address, pinged, nowWallMs);
      for (const route of known.routes.filter((other) => !isWorthKeeping(other))) removeRoute(route, known, nowWallMs);
      if (known.isUp) known.routes.push(address);
      else known.routes.unshift(address);
      byAddress.set(address, known);
      return { member: known, gone };
    }
    const isShared = pinged.routes.length > 1;
    if (isShared) removeRoute(address, pinged, nowWallMs);
    const member = isShared ? add(address, nowWallMs) : pinged;
    remove(known);
    member.wasMet ||= known.wasMet || known.isUp;
    member.routes.push(...known.routes.filter(isWorthKeeping));
    for (const route of member.routes) byAddress.set(route, member);
    return { member, gone: known };
  };

  for (const address of listed) add(address, wallMs);

  return {
    members: () => (list ??= [...members]),
    find: (address) => byAddress.get(address),
    findNode({ id, instance }) {
      let same: ClusterMember | undefined;
      for (const member of members) {
        if (instance !== "" && member.instance === instance) return member;
        if (id !== "" && member.id === id) same ??= member;
      }
      return same;
    },
    learn(address, nowWallMs) {
      if (!isFree(address)) return undefined;
      if ([...members].filter((member) => !member.listed).length >= LEARNED_MAX) return undefined;
      return add(address, nowWallMs);
    },
    remove,
    addRoute(member, address) {
      if (!isFree(address) || !members.has(member) || member.routes.length >= ROUTES_MAX) return;
      member.routes.push(address);
      byAddress.set(address, member);
    },
    returnRoutes(member, only) {
      const routes = member.routes.filter((route) => isBorrowed(route) && route !== member.address && route === (only ?? route));
      for (const route of routes) removeRoute(route, member, 0);
    },
    takeOwnAddresses: ({ monotonicMs }) =>
      [...ownAddresses].flatMap(([address, { pauseMs, dueMs }]) => {
        if (dueMs !== undefined && monotonicMs < dueMs) return [];
        ownAddresses.set(address, { dueMs: monotonicMs + pauseMs, pauseMs: Math.min(2 * pauseMs, OWN_PAUSE_MS.max) });
        return dueMs === undefined ? [] : address;
      }),
    reclaim: (address, nowWallMs) => (ownAddresses.delete(address) ? add(address, nowWallMs) : undefined),
    identify(address, { id, instance }, nowWallMs) {
      const pinged = byAddress.get(address)!;
      if (instance === ownInstance) {
        // While this node is alone, keep a --join address that led back to it: a load balancer may pick another member next time.
        pinged.leadsToSelf = options.joins === true && pinged.listed && pinged.routes.length === 1 && !isAnyOtherUp(members, pinged);
        if (pinged.leadsToSelf) return { member: undefined, gone: undefined };
        ownAddresses.set(address, { pauseMs: OWN_PAUSE_MS.first });
        return { member: undefined, gone: removeRoute(address, pinged, nowWallMs) };
      }
      const isSameId = (member: ClusterMember): boolean => id !== "" && member.id === id;
      const known = [...members].find(
        (member) => member !== pinged && (member.instance === instance || (isSameId(member) && !member.isUp)),
      );
      let identified: Identified = { member: pinged, gone: undefined };
      if (known !== undefined) {
        identified = mergeMembers(pinged, address, known, nowWallMs);
      } else if (pinged.routes.length > 1 && pinged.instance !== instance && !isSameId(pinged) && (pinged.isUp || id !== "")) {
        // A different node replied at one of several addresses, or a 0.1.0 node has restarted. Pings to the other addresses will show
        // which.
        const gone = removeRoute(address, pinged, nowWallMs);
        identified = { member: add(address, nowWallMs), gone };
      } else if (pinged.isUp && pinged.instance !== instance) {
        // Prefer this address, which is known to reach the new process. The others may reach a node that runs on a copy of its data folder.
        pinged.dropRoute(address);
        pinged.routes.unshift(address);
      }
      Object.assign(identified.member!, { id, instance, leadsToSelf: false });
      return identified;
    },
    /** Forgets discovered peers that have been silent for too long. */
    onTick({ monotonicMs }, hasJoined) {
      for (const member of members) {
        const silentMs = monotonicMs - member.lastSeenMs;
        const isDormant = silentMs > FORGET_AFTER_MS && !member.listed && !member.isSource && !member.isUp;
        if (isDormant && hasJoined?.(member.id, member.address) !== true) remove(member);
      }
      return [];
    },
  };
}

function isAnyOtherUp(members: Iterable<ClusterMember>, except: ClusterMember): boolean {
  return [...members].some((member) => member !== except && member.isUp);
}
