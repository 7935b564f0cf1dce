/**
 * Sends periodic pings to the peers and replies to their pings.
 *
 * A ping serves two purposes. It shows whether the peer is up. It also shows whether the peer holds the same data, because each ping and
 * pong carries a small summary. Different summaries trigger a repair. A single difference usually means that a write is in flight, so the
 * repair waits for a second one, except when the peer has just come up.
 *
 * When a peer that is marked down pings this node, it is pinged back immediately, so it is noticed before the next round.
 */
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import { sameSummary, type Message, type Ping, type Summary } from "../../core/wire/message.ts";
import { addressOf, dialledAt, isBorrowed } from "../../core/peer-routes.ts";
import { NOT_POLLING } from "../../core/wire/transport.ts";
import { Discovery } from "./discovery.ts";
import type { ClusterMember } from "./member.ts";
import { idsOf, type Membership } from "./membership.ts";
import { PingSender, type PingerOptions, type Self } from "./ping-sender.ts";
import { StatusReports } from "./status-reports.ts";
import { WrongAddresses } from "./wrong-addresses.ts";

/** The number of consecutive differing summaries that triggers a repair. */
const DIFFERENCES_BEFORE_REPAIR = 2;

/** What gossip reports about the members. In a large cluster this node pings only some of them (neighbours.ts). */
export interface GossipView {
  isPinged(id: string): boolean;
  hasJoined(id: string, address: string): boolean;
  /** Undefined until some node has reported on the member. */
  isUp(id: string, now: Now): boolean | undefined;
  /** True if other nodes have seen the member more recently than this node. */
  isSeenElsewhere(member: ClusterMember): boolean;
  /** The addresses of remote members (relays.ts) that are due for a ping. */
  takeDials?(now: Now): string[];
}

/** The result of handling a ping or a pong. */
export interface PingResult {
  readonly outputs: Output[];
  readonly pullFrom: ClusterMember | undefined;
  /** True if the peer has just come up, so a difference cannot be a write in flight. */
  readonly isFirst?: boolean;
}

export class Pinger {
  /** Whether the summary in a ping or pong covers the same keys as this node's. */
  readonly isCompared: (ping: Ping) => boolean;
  readonly discovery: Discovery;
  readonly wrongAddresses: WrongAddresses;
  readonly #self: Self;
  readonly #options: PingerOptions;
  readonly #membership: Membership;
  readonly #nextExchange: () => number;
  readonly #gossip: GossipView | undefined;
  readonly #pings: PingSender;
  readonly #statuses: StatusReports;

  constructor(
    self: Self,
    options: PingerOptions,
    membership: Membership,
    nextExchange: () => number,
    gossip?: GossipView,
    isCompared: (ping: Ping) => boolean = () => true,
  ) {
    this.#self = self;
    this.#options = options;
    this.#membership = membership;
    this.#nextExchange = nextExchange;
    this.isCompared = isCompared;
    this.#gossip = gossip;
    this.#pings = new PingSender(self, options, nextExchange);
    this.#statuses = new StatusReports(membership);
    this.discovery = new Discovery(self, membership, this.#pings);
    this.wrongAddresses = new WrongAddresses(self, membership, this.#pings, this.#statuses);
  }

  onTick(summary: () => Summary, now: Now): Output[] {
    const outputs: Output[] = [];
    for (const member of this.#membership.members()) {
      const isPinged = this.#gossip?.isPinged(member.id) !== false;
      if (!isPinged) member.detector.onGossip(this.#gossip?.isUp(member.id, now));
      // In a large cluster this node never hears from most members, and assumes that they run the version of their neighbours.
      if (!isPinged && member.isUp) member.storesMembers = member.storesStreams = member.storesGroups = true;
      const isReachableByOthers = this.#gossip?.isSeenElsewhere(member) === true;
      if (isReachableByOthers && member.isUp) member.detector.graceMs = this.#options.timeoutMs / 2;
      const suffix = isReachableByOthers ? "; other nodes can reach it" : "";
      outputs.push(...this.#statuses.update(member, isPinged ? `no answer within the timeout${suffix}` : "no member can reach it", now));
      if (isPinged && this.#pings.isDue(member, now)) outputs.push(this.#pings.send(member, summary(), now));
      else if (isPinged) outputs.push(...this.#pings.repeat(member, summary, now));
    }
    for (const to of [...this.#membership.takeOwnAddresses(now), ...(this.#gossip?.takeDials?.(now) ?? [])])
      outputs.push({ type: "send", to, message: this.#pings.message("ping", this.#nextExchange(), summary()) });
    outputs.push(...this.discovery.learn(summary, now));
    const removed = this.#membership.onTick(now, (id, address) => this.#gossip?.hasJoined(id, address) === true);
    // Removing the last peer that was down also means that all peers are up.
    return [...outputs, ...removed, ...this.#statuses.reportIfAllUp()];
  }

  /** Pings these members immediately, to spread a change before the next round. */
  pingThese(members: readonly ClusterMember[], summary: Summary, now: Now): Output[] {
    return members.filter(({ isUp }) => isUp).map((member) => this.#pings.send(member, summary, now));
  }

  /** Pings a member that is not up, unless a ping is on its way. */
  probe(member: ClusterMember, summary: Summary, now: Now): Output[] {
    return this.#pings.sendUnlessPending(member, member.route, summary, now);
  }

  /** Replies to a ping. Also pings the sender back if it is marked down. */
  onPing(ping: Ping, mine: Summary, now: Now): PingResult {
    const outputs: Output[] = [{ type: "reply", message: this.#pings.message("pong", ping.exchange, mine) }];
    if (ping.instance === this.#self.instance) return { outputs, pullFrom: undefined };
    const member = this.#membership.findNode(idsOf(ping));
    if (member?.instance !== ping.instance || !member.isUp) outputs.push(...this.discovery.pingBack(ping, member, mine, now));
    if (member === undefined) return { outputs, pullFrom: undefined };
    member.lastSeenMs = now.monotonicMs;
    member.isHub = ping.isPolled === true;
    member.refusedBytes = ping.extras?.refusedBytes;
    if (member.instance !== ping.instance || !member.isUp) return { outputs, pullFrom: undefined };
    return { outputs, pullFrom: this.#compare(member, ping, mine, outputs, now) ? member : undefined };
  }

  /** Only replies, for a node that this node exchanges no data with. */
  answer({ exchange, extras }: Message, mine: Summary): Output {
    const pong = this.#pings.message("pong", exchange, mine);
    return { type: "reply", message: { ...pong, extras: { ...pong.extras, to: extras?.to } } };
  }

  /** Another node has returned a request that was meant for this member. A ping will show whether it has replaced the member. */
  onReturned(from: string, pong: Ping, mine: () => Summary, now: Now): Output[] {
    const member = this.#membership.find(from);
    if (member?.isUp !== true || member.id !== pong.extras?.to) return [];
    member.needsAnotherPing = true;
    return this.onUnreachable(from, this.wrongAddresses.whyWrong(from, pong), mine, now);
  }

  onPong(from: string, pong: Ping, mine: Summary, now: Now): PingResult {
    const pinged = this.#membership.find(from);
    if (pinged === undefined) return { outputs: this.wrongAddresses.reclaim(from, pong, mine, now), pullFrom: undefined };
    if (pinged.ping?.exchange !== pong.exchange) return { outputs: [], pullFrom: undefined };
    const { sentMs } = pinged.ping;
    pinged.ping = undefined;
    const identifiedMs = this.#membership.findNode({ ...idsOf(pong), instance: "" })?.identifiedMs ?? now.monotonicMs;
    const { member, gone } = this.#membership.identify(from, idsOf(pong), now.wallMs);
    if (member !== undefined) member.identifiedMs = identifiedMs;
    const outputs: Output[] = [];
    if (pinged.leadsToSelf) {
      Object.assign(pinged, { id: "", instance: "" });
      outputs.push(...this.#statuses.markRefused(pinged, "it led to this node itself", now));
    }
    if (gone !== undefined) outputs.push({ type: "event", event: { kind: "peer-merged", peer: gone.address, into: member?.address } });
    if (member === undefined || (member !== pinged && member.isUp)) {
      // The reply came from a peer that is already up, or from this node itself.
      outputs.push(...this.#statuses.reportIfAllUp(), ...this.discovery.learn(() => mine, now));
      // The other addresses of the pinged member may also lead to different nodes now.
      if (member !== undefined && this.#membership.find(pinged.route) === pinged)
        outputs.push(...this.#pings.sendUnlessPending(pinged, pinged.route, mine, now));
      return { outputs, pullFrom: undefined };
    }
    const isFirst = !member.isUp;
    this.#recordPong(member, sentMs, now);
    member.name = pong.name;
    member.advertisedAddress = pong.address;
    member.isSpoke = pong.isPolled === true;
    if (from === member.route && !isBorrowed(from)) this.#membership.returnRoutes(member);
    const address = dialledAt(from) === pong.address ? pong.address : from;
    if (from === member.route && /^https?:/.test(address) && addressOf(address) === address) member.currentAddress = address;
    member.takeAbilities(pong.extras);
    member.answeredPingMs = sentMs;
    outputs.push(...this.#statuses.update(member, "", now));
    if (isFirst) member.differed = DIFFERENCES_BEFORE_REPAIR - 1;
    const pullFrom = this.#compare(member, pong, mine, outputs, now) ? member : undefined;
    // The peer has missed the writes made since our ping, and only later ones will be pushed. Send it a fresh summary.
    if (isFirst && pullFrom !== undefined) outputs.push(this.#pings.send(member, mine, now, from));
    // Addresses that have never replied may also lead to this peer. And the pinged member may have turned out to be a different node.
    for (const other of this.#membership.members())
      if ((isFirst && other.instance === "") || (other === pinged && other !== member))
        outputs.push(...this.#pings.sendUnlessPending(other, other.route, mine, now));
    outputs.push(...this.discovery.learn(() => mine, now));
    return { outputs, pullFrom, isFirst };
  }

  /** Handles a reply from a peer that only supports the base protocol. It has no summary to compare. */
  onBasePong(from: string, now: Now): Output[] {
    const member = this.#membership.find(from);
    if (member?.ping === undefined) return [];
    this.#recordPong(member, member.ping.sentMs, now);
    return this.#statuses.update(member, "", now);
  }

  /**
   * Pings a peer that has closed its connection, to detect an exited process before the next round. This happens at most once per round,
   * because some proxies close every connection.
   */
  onHungUp(from: string, mine: () => Summary, now: Now): Output[] {
    const member = this.#membership.find(from);
    if (member?.isUp !== true || member.ping !== undefined || now.monotonicMs - member.hungUpMs < this.#options.pingEveryMs) return [];
    member.hungUpMs = now.monotonicMs;
    return [this.#pings.send(member, mine(), now)];
  }

  onUnreachable(to: string, why: string, mine: () => Summary, now: Now): Output[] {
    const member = this.#membership.find(to);
    // Ignore failures of an address that is no longer in use.
    if (member === undefined || (member.route !== to && member.ping?.to !== to)) return [];
    member.ping = undefined;
    if (member.onRouteFailed()) return [this.#pings.send(member, mine(), now)];
    member.detector.onRefused();
    // That a spoke cannot be dialled is normal, and says nothing about its process.
    member.whyDown = member.isSpoke && !member.listed ? NOT_POLLING : why;
    const outputs = this.#statuses.update(member, member.whyDown, now);
    if (member.needsAnotherPing) outputs.push(this.#pings.send(member, mine(), now));
    return [...outputs, ...this.discovery.learn(mine, now)];
  }

  #recordPong(member: ClusterMember, sentMs: number, now: Now): void {
    member.onRoundTrip(now.monotonicMs - sentMs);
    member.ping = undefined;
    member.needsAnotherPing = false;
    member.lastSeenMs = now.monotonicMs;
    member.detector.onReply();
    member.onReached();
  }

  /** Returns true if this node should repair from the peer. */
  #compare(member: ClusterMember, ping: Ping, mine: Summary, outputs: Output[], now: Now): boolean {
    if (!this.isCompared(ping)) return false;
    const wasInSync = member.isInSync;
    member.summary = ping.summary;
    member.comparedMs ??= now.monotonicMs;
    if (sameSummary(ping.summary, mine)) {
      member.differed = 0;
      member.agreedMs = now.monotonicMs;
      if (!wasInSync) outputs.push({ type: "event", event: { kind: "in-sync", peer: member.address } });
      return false;
    }
    member.differed++;
    if (member.differed === DIFFERENCES_BEFORE_REPAIR) outputs.push({ type: "event", event: { kind: "differs", peer: member.address } });
    return member.differed >= DIFFERENCES_BEFORE_REPAIR;
  }
}
