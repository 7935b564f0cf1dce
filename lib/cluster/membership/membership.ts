/**
 * The list of the other nodes, each exactly once.
 *
 * One node may be reachable at several addresses: localhost, 127.0.0.1, a host name, a path behind a proxy. Counted twice, it would pass
 * for two copies of a write. So a peer is not an address. In the beginning each configured address is taken for a node of its own. Whoever
 * answers there says who it is, and then:
 *
 *   two addresses, one node                 become one member
 *   an address that leads to this node      is removed, unless the node has --join and is still alone
 *   an address where somebody else answers  becomes a member of its own
 *
 * A node tells two things about itself: a number that it draws at each start (instance), and a lasting id from its data folder, by which
 * it is recognised after a restart or a move. Nodes of the first release tell no lasting id.
 *
 * A node that pings this one without being on the list is added too, so that two nodes with different lists still repair each other.
 */
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import { MEMBERS_MAX } from "../../core/wire/member-gossip.ts";
import { Member } from "./member.ts";

/** How a node identifies itself in its pings. */
export interface NodeIds {
  /** The lasting id; "" for a node of the first release. */
  readonly id: string;
  readonly instance: string;
}

export interface Membership {
  /** In the order in which they became known. */
  members(): readonly Member[];
  /** The peer at this address. */
  find(address: string): Member | undefined;
  /** The peer that identifies itself like this, whatever its address. */
  findNode(sighting: NodeIds): Member | undefined;
  /** Adds a node that has pinged this one. Returns undefined if it is known already, or if there is no room. */
  learn(address: string, wallMs: number): Member | undefined;
  /** The peer can be reached at this address too, which nobody has yet. */
  addRoute(member: Member, address: string): void;
  /** It is no peer any more, also when it was configured. */
  remove(member: Member): void;
  /** Somebody has answered at the address of a peer and said who it is. */
  identify(address: string, sighting: NodeIds, wallMs: number): Identified;
  /** To be called about once a second. Returns messages that the list itself has for the peers, if it works by messages. */
  onTick(now: Now): Output[];
}

/** Makes the list. `wallMs`: the time now. */
export type CreateMembership = (options: MembershipOptions, wallMs: number) => Membership;

export interface Identified {
  /** The peer that answered. Undefined if the address leads to this node itself. */
  readonly member: Member | undefined;
  /** A peer that turned out to be the same as another one, or this node, and is no longer on the list. */
  readonly gone: Member | undefined;
}

export interface MembershipOptions {
  readonly self: string;
  /** The number that this node has drawn at its start. */
  readonly instance: string;
  readonly peers: readonly string[];
  readonly timeoutMs: number;
  /** The node was started with `--join`. */
  readonly joins?: boolean | undefined;
}

/** So many peers can be added that were not configured. More would only fill the memory. */
export const LEARNED_MAX = MEMBERS_MAX;

/** A peer that is told at more addresses than these keeps the first ones. */
export const ROUTES_MAX = 8;

/** Such a peer is forgotten after this time without a sign: ten minutes, longer than a restart or an update. */
export const FORGET_AFTER_MS = 600_000;

export function createStaticMembership(options: MembershipOptions, wallMs: number): Membership {
  const { self, instance: ownInstance, timeoutMs } = options;
  const listed = new Set(options.peers.filter((address) => address !== self));
  const members = new Set<Member>();
  /** The same as a list, which every write goes through; undefined after a change. */
  let list: readonly Member[] | undefined;
  const byAddress = new Map<string, Member>();
  /** Addresses that lead to this node itself. */
  const ownAddresses = new Set(["", self]);

  const add = (address: string, nowWallMs: number): Member => {
    const member = new Member(address, listed.has(address), timeoutMs, nowWallMs);
    members.add(member);
    list = undefined;
    byAddress.set(address, member);
    return member;
  };

  const remove = (member: Member): void => {
    members.delete(member);
    list = undefined;
    for (const address of member.routes) if (byAddress.get(address) === member) byAddress.delete(address);
  };

  /**
   * Takes an address away from a peer. If the peer was named after it, the peer goes, and its other addresses become peers of their own. Returns the
   * peer if it is gone.
   */
  const takeRoute = (address: string, member: Member, nowWallMs: number): Member | undefined => {
    if (address !== member.address) {
      byAddress.delete(address);
      member.dropRoute(address);
      return undefined;
    }
    remove(member);
    for (const other of member.routes) if (other !== address) add(other, nowWallMs);
    return member;
  };

  /** Two peers have turned out to be one node. The configured one stays, or else the one that is up. */
  const join = (asked: Member, address: string, known: Member, nowWallMs: number): Identified => {
    const isWorthKeeping = (route: string): boolean => known.isUp || listed.has(route);
    if (known.listed || (known.isUp && !listed.has(address))) {
      const gone = takeRoute(address, asked, nowWallMs);
      for (const route of known.routes.filter((other) => !isWorthKeeping(other))) takeRoute(route, known, nowWallMs);
      if (known.isUp) known.routes.push(address);
      else known.routes.unshift(address);
      byAddress.set(address, known);
      return { member: known, gone };
    }
    const isShared = asked.routes.length > 1;
    if (isShared) takeRoute(address, asked, nowWallMs);
    const member = isShared ? add(address, nowWallMs) : asked;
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
      let same: Member | undefined;
      for (const member of members) {
        if (instance !== "" && member.instance === instance) return member;
        if (id !== "" && member.id === id) same ??= member;
      }
      return same;
    },
    learn(address, nowWallMs) {
      if (ownAddresses.has(address) || byAddress.has(address)) return undefined;
      if ([...members].filter((member) => !member.listed).length >= LEARNED_MAX) return undefined;
      return add(address, nowWallMs);
    },
    remove,
    addRoute(member, address) {
      if (ownAddresses.has(address) || byAddress.has(address) || !members.has(member) || member.routes.length >= ROUTES_MAX) return;
      member.routes.push(address);
      byAddress.set(address, member);
    },
    identify(address, { id, instance }, nowWallMs) {
      const asked = byAddress.get(address)!;
      if (instance === ownInstance) {
        // A load balancer may send the next connection to another member.
        asked.leadsToSelf = options.joins === true && asked.listed && asked.routes.length === 1 && !isAnyOtherUp(members, asked);
        if (asked.leadsToSelf) return { member: undefined, gone: undefined };
        ownAddresses.add(address);
        return { member: undefined, gone: takeRoute(address, asked, nowWallMs) };
      }
      const isSameId = (member: Member): boolean => id !== "" && member.id === id;
      const known = [...members].find((member) => member !== asked && (member.instance === instance || (isSameId(member) && !member.isUp)));
      let identified: Identified = { member: asked, gone: undefined };
      if (known !== undefined) {
        identified = join(asked, address, known, nowWallMs);
      } else if (asked.routes.length > 1 && asked.instance !== instance && !isSameId(asked) && (asked.isUp || id !== "")) {
        // Another node answers at one of several addresses, or a node of the first release was restarted. The other addresses will show which it is.
        const gone = takeRoute(address, asked, nowWallMs);
        identified = { member: add(address, nowWallMs), gone };
      } else if (asked.isUp && asked.instance !== instance) {
        // Only this address is known to lead to the process that answered. Another may lead to a node on a copy of its folder.
        asked.dropRoute(address);
        asked.routes.unshift(address);
      }
      Object.assign(identified.member!, { id, instance, leadsToSelf: false });
      return identified;
    },
    /** Forgets peers that were not configured and have been silent for long. It has no messages of its own. */
    onTick({ monotonicMs }) {
      for (const member of members) {
        const silentMs = monotonicMs - member.lastHeardMs;
        if (!member.listed && !member.hasJoined && !member.isUp && silentMs > FORGET_AFTER_MS) remove(member);
      }
      return [];
    },
  };
}

function isAnyOtherUp(members: Iterable<Member>, except: Member): boolean {
  return [...members].some((member) => member !== except && member.isUp);
}
