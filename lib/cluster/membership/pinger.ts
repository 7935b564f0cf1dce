/**
 * Sends periodic pings to the peers and replies to their pings.
 *
 * A ping serves two purposes. It shows whether the peer is up. It also shows whether the peer holds the same data, because each ping and
 * pong carries a small summary. Different summaries trigger a repair. A single difference usually means that a write is in flight, so the
 * repair waits for a second one, except when the peer has just come up.
 *
 * When a peer that is marked down pings this node, it is pinged back immediately, so it is noticed before the next round.
 */
import { NEWEST_MESSAGE, sameSummary, type Message, type Ping, type Summary } from "../../core/wire/message.ts";
import type { MembershipState } from "../../core/wire/member-gossip.ts";
import type { Output } from "../../core/interface/output.ts";
import type { PrimaryOptions } from "../../core/interface/primary.ts";
import { HALF_A_TICK_MS, isDueAtTick } from "../../core/data/ticks.ts";
import type { Now } from "../../core/ports.ts";
import { addressOf, borrowedRoute, isBorrowed, type ClusterMember } from "./member.ts";
import type { Membership, NodeIds } from "./membership.ts";

/** How this node identifies itself in pings. */
export interface Self {
  readonly name: string;
  readonly address: string;
  /** Eight random bytes, generated at each start. */
  readonly instance: string;
  /** The persistent id. It changes only if another node turns out to have the same one. */
  readonly id: string;
}

export interface PingerOptions {
  readonly pingEveryMs: number;
  readonly timeoutMs: number;
  /** With a primary, members that are not up are pinged every second. */
  readonly primary?: PrimaryOptions | undefined;
}

/** The number of consecutive differing summaries that triggers a repair. */
const DIFFERENCES_BEFORE_REPAIR = 2;

/** If a peer pings this node while our ping has been unanswered for this long, our ping was lost before the peer came up and is resent. */
const LOST_AFTER_MS = 1_000;

/** How many times a ping is sent within the timeout. */
const REPEATS = 10;

/** A discovered node and its address. */
export interface DiscoveredNode extends NodeIds {
  readonly address: string;
  readonly name: string;
  /** True if another member reported the node. */
  readonly isNotified?: boolean | undefined;
}

/** What gossip reports about the members. In a large cluster this node pings only some of them (neighbours.ts). */
export interface GossipView {
  stateOf(id: string): MembershipState | undefined;
  isPinged(id: string): boolean;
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
  readonly #self: Self;
  readonly #options: PingerOptions;
  readonly #membership: Membership;
  readonly #nextExchange: () => number;
  readonly #gossip: GossipView | undefined;
  readonly #unknownNodes = new UnknownNodes();
  #reportedAllUp = false;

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
      outputs.push(...this.#updateStatus(member, isPinged ? `no answer within the timeout${suffix}` : "no member can reach it", now));
      if (isPinged && this.#isDue(member, now)) outputs.push(this.#ping(member, summary(), now));
      else if (isPinged) outputs.push(...this.#repeatPing(member, summary, now));
    }
    for (const to of [...this.#membership.takeOwnAddresses(now), ...(this.#gossip?.takeDials?.(now) ?? [])])
      outputs.push({ type: "send", to, message: this.#message("ping", this.#nextExchange(), summary()) });
    outputs.push(...this.#learnUnknownNodes(summary, now));
    // Removing the last peer that was down also means that all peers are up.
    return [...outputs, ...this.#membership.onTick(now), ...this.#reportIfAllUp()];
  }

  /** Pings these members immediately, to spread a change before the next round. */
  pingThese(members: readonly ClusterMember[], summary: Summary, now: Now): Output[] {
    return members.filter(({ isUp }) => isUp).map((member) => this.#ping(member, summary, now));
  }

  /** Pings a member that is not up, unless a ping is on its way. */
  probe(member: ClusterMember, summary: Summary, now: Now): Output[] {
    return this.#pingNow(member, member.route, summary, now);
  }

  /** Resends the outstanding ping, in case it or its pong was lost. A reply to any of the copies counts. */
  #repeatPing({ ping, isUp }: ClusterMember, summary: () => Summary, { monotonicMs }: Now): Output[] {
    const repeatMs = Math.max(LOST_AFTER_MS, this.#options.timeoutMs / REPEATS - HALF_A_TICK_MS);
    if (ping === undefined || !isUp || monotonicMs - (ping.repeatedMs ?? ping.sentMs) < repeatMs) return [];
    ping.repeatedMs = monotonicMs;
    return [{ type: "send", to: ping.to, message: this.#message("ping", ping.exchange, summary()) }];
  }

  #isDue(member: ClusterMember, { monotonicMs }: Now): boolean {
    const { pingEveryMs, timeoutMs } = this.#options;
    const waitsMs = member.ping === undefined ? 0 : monotonicMs - member.ping.sentMs;
    if (member.needsAnotherPing && member.ping !== undefined && monotonicMs - member.lastPingMs >= LOST_AFTER_MS) return true;
    if (member.routes.length > 1 && waitsMs >= timeoutMs / 2) {
      member.useNextRoute();
      return true;
    }
    // A ping older than the timeout is lost, even if other responses have kept the peer alive.
    if (member.ping !== undefined && member.status !== "dead" && waitsMs < timeoutMs) return false;
    return isDueAtTick(monotonicMs - member.lastPingMs, pingEveryMs);
  }

  /** Replies to a ping. Also pings the sender back if it is marked down. */
  onPing(ping: Ping, mine: Summary, now: Now): PingResult {
    const outputs: Output[] = [{ type: "reply", message: this.#message("pong", ping.exchange, mine) }];
    if (ping.instance === this.#self.instance) return { outputs, pullFrom: undefined };
    const member = this.#membership.findNode(idsOf(ping));
    if (member?.instance !== ping.instance || !member.isUp) outputs.push(...this.#pingBack(ping, member, mine, now));
    if (member === undefined) return { outputs, pullFrom: undefined };
    member.lastSeenMs = now.monotonicMs;
    if (member.instance !== ping.instance || !member.isUp) return { outputs, pullFrom: undefined };
    return { outputs, pullFrom: this.#compare(member, ping, mine, outputs, now) ? member : undefined };
  }

  /** Only replies, for a node that this node exchanges no data with. */
  answer({ exchange, extras }: Message, mine: Summary): Output {
    const pong = this.#message("pong", exchange, mine);
    return { type: "reply", message: { ...pong, extras: { ...pong.extras, to: extras?.to } } };
  }

  /** The wrong node answers at a member's address (wrong-node.ts). The member keeps the address, and is down unless it has another. */
  onWrongNode(from: string, pong: Ping, mine: Summary, now: Now): Output[] {
    const pinged = this.#membership.find(from);
    if (pinged?.ping?.exchange !== pong.exchange) return [];
    const outputs = this.#borrow(from, pong, mine, now);
    const wasInUse = pinged.route === from;
    if (pinged.advertisedAddress !== pong.address) this.#membership.addRoute(pinged, pinged.advertisedAddress);
    const hasAnother = wasInUse ? pinged.onRouteFailed() : pinged.isUp;
    this.#membership.returnRoutes(pinged, from);
    if (hasAnother) return [...outputs, this.#ping(pinged, mine, now)];
    // The ping stays outstanding, which limits the pings in return. Nodes on each other's addresses would trigger them in a circle.
    const why = this.#whyWrong(from, pong);
    const isNews = !pinged.isUp && pinged.whyDown !== why;
    pinged.detector.onRefused();
    pinged.whyDown = why;
    const down = this.#updateStatus(pinged, why, now);
    if (isNews && down.length === 0) down.push({ type: "event", event: { kind: "peer-down", peer: pinged.address, why } });
    return [...outputs, ...down];
  }

  /** Another node has returned a request that was meant for this member. A ping will show whether it has replaced the member. */
  onReturned(from: string, pong: Ping, mine: () => Summary, now: Now): Output[] {
    const member = this.#membership.find(from);
    if (member?.isUp !== true || member.id !== pong.extras?.to) return [];
    member.needsAnotherPing = true;
    return this.onUnreachable(from, this.#whyWrong(from, pong), mine, now);
  }

  #whyWrong(from: string, { instance, name }: Ping): string {
    return `${instance === this.#self.instance ? "this node itself" : `another node, ${name},`} answers at ${addressOf(from)}`;
  }

  /** A member that is down is used where it answers, because it may stay there. */
  #borrow(from: string, pong: Ping, mine: Summary, now: Now): Output[] {
    const member = this.#membership.findNode(idsOf(pong));
    if (member === undefined || member.isUp || from.includes("#")) return [];
    const route = borrowedRoute(from, member.id);
    if (member.routes.includes(route) || member.routes.includes(addressOf(from))) return [];
    this.#membership.addRoute(member, route);
    if (!member.routes.includes(route)) return [];
    member.dropRoute(route);
    member.routes.unshift(route);
    return [this.#ping(member, mine, now)];
  }

  /** An address that had led to this node now leads to another. One that is up needs no further address. */
  #reclaim(from: string, pong: Ping, mine: Summary, now: Now): Output[] {
    if (pong.instance === this.#self.instance || this.#membership.findNode(idsOf(pong))?.isUp === true) return [];
    const member = this.#membership.reclaim(from, now.wallMs);
    return member === undefined ? [] : [this.#ping(member, mine, now)];
  }

  /** A node of another cluster answers at this address. Configured peers and known members are pinged again, so that a split stays visible. */
  onForeign(from: string, pong: Ping, why: string, now: Now): Output[] {
    const pinged = this.#membership.find(from);
    if (pinged?.ping?.exchange !== pong.exchange) return [];
    // A member keeps its id. Its address may be wrong only for now.
    const isMember = pinged.id !== pong.extras?.id && this.#gossip?.stateOf(pinged.id) === "here";
    if (pinged.listed && !isMember) Object.assign(pinged, idsOf(pong));
    else if (pinged.id === "") this.#membership.remove(pinged);
    pinged.useNextRoute();
    return this.#markRefused(pinged, why, now);
  }

  #markRefused(pinged: ClusterMember, why: string, now: Now): Output[] {
    Object.assign(pinged, { ping: undefined, needsAnotherPing: false, whyDown: why });
    pinged.detector.onRefused();
    if (pinged.isUp) return this.#updateStatus(pinged, why, now);
    // Emit no peer-down event: it would repeat the report of the refusal.
    Object.assign(pinged, { status: "dead", sinceMs: pinged.status === "dead" ? pinged.sinceMs : now.wallMs });
    return [];
  }

  /** Handles a discovered address. A known peer gets it as an additional route. An unknown node is treated like one that has pinged. */
  onDiscovered(discovered: DiscoveredNode, summary: () => Summary, now: Now): Output[] {
    if (discovered.instance === this.#self.instance) return [];
    const atAddress = this.#membership.find(discovered.address);
    const known = atAddress ?? this.#membership.findNode(discovered);
    if (known === undefined) {
      this.#unknownNodes.add(discovered, now.monotonicMs);
      return this.#learnUnknownNodes(summary, now);
    }
    if (atAddress === undefined) this.#membership.addRoute(known, discovered.address);
    return known.isUp ? [] : this.#pingNow(known, discovered.address, summary(), now);
  }

  /**
   * An incoming ping does not prove that this node can reach the sender. Only a pong does, so ping every address that the sender may have.
   */
  #pingBack(ping: Ping, known: ClusterMember | undefined, mine: Summary, now: Now): Output[] {
    const atAddress = this.#membership.find(ping.address);
    if (atAddress !== undefined) atAddress.lastSeenMs = now.monotonicMs;
    // A new node may have taken a member's fallback address. If its rounds coincide with ours, a ping is outstanding every time.
    if (known === undefined && atAddress?.isUp === true && atAddress.ping?.to !== ping.address) atAddress.ping = undefined;
    const outputs: Output[] = [];
    for (const member of this.#membership.members()) {
      if (member === atAddress) outputs.push(...this.#pingNow(member, ping.address, mine, now));
      else if (member === known || (member.advertisedAddress === ping.address && !this.#hasJustAnswered(member, now)))
        outputs.push(...this.#pingNow(member, member.route, mine, now));
      else if (atAddress === undefined && known === undefined && !member.isUp)
        outputs.push(...this.#pingNow(member, member.route, mine, now));
    }
    if (atAddress !== undefined || known?.instance === ping.instance) return outputs;
    this.#unknownNodes.add({ ...idsOf(ping), address: ping.address, name: ping.name }, now.monotonicMs);
    return [...outputs, ...this.#learnUnknownNodes(() => mine, now)];
  }

  /**
   * Many nodes advertise localhost, so a ping from that address may come from any member that advertises it. Skip the members that have
   * just identified themselves. Otherwise a ring of such nodes would trigger each other's pings forever.
   */
  #hasJustAnswered({ isUp, ping, lastPingMs }: ClusterMember, { monotonicMs }: Now): boolean {
    return isUp && ping === undefined && monotonicMs - lastPingMs < LOST_AFTER_MS;
  }

  #pingNow(member: ClusterMember, address: string, mine: Summary, now: Now): Output[] {
    if (member.ping === undefined || now.monotonicMs - member.lastPingMs >= LOST_AFTER_MS) return [this.#ping(member, mine, now, address)];
    member.needsAnotherPing = true;
    return [];
  }

  #learnUnknownNodes(summary: () => Summary, now: Now): Output[] {
    const pinged = this.#membership.members().filter(({ ping }) => ping !== undefined);
    const isAwaited = ({ address, id }: UnknownNode): boolean =>
      pinged.some((member) => !member.isUp || member.advertisedAddress === address || (id !== "" && member.id === id));
    const outputs: Output[] = [];
    for (const candidate of this.#unknownNodes.takeReady(isAwaited, now.monotonicMs)) {
      const known = this.#membership.findNode(candidate);
      // A node with a member's id is either that member at a new address (if the old address is silent) or a node on a copy of its folder.
      // Add it in both cases.
      const shouldAdd = known === undefined || (known.instance !== candidate.instance && (known.ping === undefined || !known.isUp));
      if (!shouldAdd) continue;
      const member = this.#membership.learn(candidate.address, now.wallMs);
      if (member === undefined) continue;
      member.lastSeenMs = now.monotonicMs;
      outputs.push({
        type: "event",
        event: {
          kind: "peer-learned",
          peer: member.address,
          name: candidate.name,
          ...(candidate.isNotified === true && { isNotified: true }),
        },
      });
      outputs.push(this.#ping(member, summary(), now));
    }
    return outputs;
  }

  onPong(from: string, pong: Ping, mine: Summary, now: Now): PingResult {
    const pinged = this.#membership.find(from);
    if (pinged === undefined) return { outputs: this.#reclaim(from, pong, mine, now), pullFrom: undefined };
    if (pinged.ping?.exchange !== pong.exchange) return { outputs: [], pullFrom: undefined };
    const { sentMs } = pinged.ping;
    pinged.ping = undefined;
    const identifiedMs = this.#membership.findNode({ ...idsOf(pong), instance: "" })?.identifiedMs ?? now.monotonicMs;
    const { member, gone } = this.#membership.identify(from, idsOf(pong), now.wallMs);
    if (member !== undefined) member.identifiedMs = identifiedMs;
    const outputs: Output[] = [];
    if (pinged.leadsToSelf) {
      Object.assign(pinged, { id: "", instance: "" });
      outputs.push(...this.#markRefused(pinged, "it led to this node itself", now));
    }
    if (gone !== undefined) outputs.push({ type: "event", event: { kind: "peer-merged", peer: gone.address, into: member?.address } });
    if (member === undefined || (member !== pinged && member.isUp)) {
      // The reply came from a peer that is already up, or from this node itself.
      outputs.push(...this.#reportIfAllUp(), ...this.#learnUnknownNodes(() => mine, now));
      // The other addresses of the pinged member may also lead to different nodes now.
      if (member !== undefined && this.#membership.find(pinged.route) === pinged)
        outputs.push(...this.#pingNow(pinged, pinged.route, mine, now));
      return { outputs, pullFrom: undefined };
    }
    const isFirst = !member.isUp;
    this.#recordPong(member, sentMs, now);
    member.name = pong.name;
    member.advertisedAddress = pong.address;
    if (from === member.route && !isBorrowed(from)) this.#membership.returnRoutes(member);
    const address = addressOf(from) === pong.address ? pong.address : from;
    if (from === member.route && /^https?:[^#?]*$/.test(address)) member.currentAddress = address;
    member.reads = pong.extras?.reads ?? 0;
    member.takesDeltas = pong.extras?.takesDeltas === true;
    member.storesMembers = pong.extras?.storesMembers === true;
    member.storesStreams = pong.extras?.storesStreams === true;
    member.storesGroups = pong.extras?.storesGroups === true;
    member.readsTokenHashes = pong.extras?.readsTokenHashes === true;
    member.needsVoters = pong.extras?.needsVoters ?? pong.extras?.hasVoters === true;
    member.answeredPingMs = sentMs;
    // A node of 0.4.0 shows only by its mark that it is leaving.
    member.unfit = pong.extras?.mark === undefined ? pong.extras?.unfit : "leaving";
    outputs.push(...this.#updateStatus(member, "", now));
    if (isFirst) member.differed = DIFFERENCES_BEFORE_REPAIR - 1;
    const pullFrom = this.#compare(member, pong, mine, outputs, now) ? member : undefined;
    // The peer has missed the writes made since our ping, and only later ones will be pushed. Send it a fresh summary.
    if (isFirst && pullFrom !== undefined) outputs.push(this.#ping(member, mine, now, from));
    // Addresses that have never replied may also lead to this peer. And the pinged member may have turned out to be a different node.
    for (const other of this.#membership.members())
      if ((isFirst && other.instance === "") || (other === pinged && other !== member))
        outputs.push(...this.#pingNow(other, other.route, mine, now));
    outputs.push(...this.#learnUnknownNodes(() => mine, now));
    return { outputs, pullFrom, isFirst };
  }

  /** Handles a reply from a peer that only supports the base protocol. It has no summary to compare. */
  onBasePong(from: string, now: Now): Output[] {
    const member = this.#membership.find(from);
    if (member?.ping === undefined) return [];
    this.#recordPong(member, member.ping.sentMs, now);
    return this.#updateStatus(member, "", now);
  }

  /**
   * Pings a peer that has closed its connection, to detect an exited process before the next round. This happens at most once per round,
   * because some proxies close every connection.
   */
  onHungUp(from: string, mine: () => Summary, now: Now): Output[] {
    const member = this.#membership.find(from);
    if (member?.isUp !== true || member.ping !== undefined || now.monotonicMs - member.hungUpMs < this.#options.pingEveryMs) return [];
    member.hungUpMs = now.monotonicMs;
    return [this.#ping(member, mine(), now)];
  }

  onUnreachable(to: string, why: string, mine: () => Summary, now: Now): Output[] {
    const member = this.#membership.find(to);
    // Ignore failures of an address that is no longer in use.
    if (member === undefined || (member.route !== to && member.ping?.to !== to)) return [];
    member.ping = undefined;
    if (member.onRouteFailed()) return [this.#ping(member, mine(), now)];
    member.detector.onRefused();
    member.whyDown = why;
    const outputs = this.#updateStatus(member, why, now);
    if (member.needsAnotherPing) outputs.push(this.#ping(member, mine(), now));
    return [...outputs, ...this.#learnUnknownNodes(mine, now)];
  }

  #recordPong(member: ClusterMember, sentMs: number, now: Now): void {
    member.onRoundTrip(now.monotonicMs - sentMs);
    member.ping = undefined;
    member.needsAnotherPing = false;
    member.lastSeenMs = now.monotonicMs;
    member.detector.onReply();
    member.onReached();
  }

  #ping(member: ClusterMember, summary: Summary, now: Now, to = member.route): Output {
    const { primary, timeoutMs } = this.#options;
    const last = primary !== undefined && !member.isUp && member.ping?.to === to ? member.ping : undefined;
    // A new exchange number would void an answer that takes longer than the interval between these pings.
    const isRepeated = last !== undefined && now.monotonicMs - last.sentMs < timeoutMs;
    member.ping = isRepeated ? last : { exchange: this.#nextExchange(), sentMs: now.monotonicMs, to };
    const { exchange } = member.ping;
    member.needsAnotherPing = false;
    member.lastPingMs = now.monotonicMs;
    member.detector.onPingSent(now.monotonicMs);
    return { type: "send", to, message: this.#message("ping", exchange, summary) };
  }

  #message(kind: Ping["kind"], exchange: number, summary: Summary): Ping {
    const { name, address, instance, id } = this.#self;
    return {
      kind,
      exchange,
      name,
      address,
      instance,
      summary,
      extras: {
        id,
        reads: NEWEST_MESSAGE,
        storesStreams: true,
        storesGroups: true,
        ...(kind === "pong" && { takesDeltas: true, storesMembers: true, readsTokenHashes: true }),
      },
    };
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

  #updateStatus(member: ClusterMember, why: string, now: Now): Output[] {
    const wasUp = member.isUp;
    const status = member.detector.status(now.monotonicMs);
    if (status === member.status) return [];
    member.status = status;
    if (wasUp === member.isUp && status !== "dead") return [];
    member.sinceMs = now.wallMs;
    const peer = member.address;
    if (!member.isUp) {
      member.whyDown = why;
      member.wasMet ||= wasUp;
      this.#reportedAllUp = false;
      member.summary = undefined;
      return [{ type: "event", event: { kind: "peer-down", peer, why, ...(!member.wasMet && { isNew: true }) } }];
    }
    return [{ type: "event", event: { kind: "peer-up", peer, name: member.name } }, ...this.#reportIfAllUp()];
  }

  #reportIfAllUp(): Output[] {
    const members = this.#membership.members();
    if (this.#reportedAllUp || members.length === 0 || !members.every((other) => other.isUp)) return [];
    this.#reportedAllUp = true;
    return [{ type: "event", event: { kind: "all-peers-up" } }];
  }
}

function idsOf({ instance, extras }: Ping): NodeIds {
  return { instance, id: extras?.id ?? "" };
}

/** How long the configured peers have to identify themselves. Longer than the connect timeout (lib/net/transport/connector.ts). */
const IDENTIFY_WAIT_MS = 1_500;

/** Matches the capacity of the peer list. */
const UNKNOWN_NODES_MAX = 256;

interface UnknownNode extends DiscoveredNode {
  readonly sinceMs: number;
}

/**
 * Nodes that have pinged this node but are not on the peer list.
 *
 * Such a node may be listed under another address: it advertises localhost, while the list has 127.0.0.1. So the listed peers that are not
 * up are pinged first. The node becomes a new peer only if it is none of them.
 */
class UnknownNodes {
  /** Keyed by instance. */
  readonly #waiting = new Map<string, UnknownNode>();

  add({ instance, address, name, id, isNotified }: DiscoveredNode, monotonicMs: number): void {
    const known = this.#waiting.get(instance);
    if (known === undefined && this.#waiting.size >= UNKNOWN_NODES_MAX) return;
    // The address may have changed to a reverse-poll address (lib/cluster/node/reverse-poll.ts).
    this.#waiting.set(instance, { address, name, id, instance, isNotified, sinceMs: known?.sinceMs ?? monotonicMs });
  }

  /**
   * Removes and returns the nodes that are ready to be added. `isAwaited` is true if a listed peer that could be this node has not replied
   * yet.
   */
  takeReady(isAwaited: (candidate: UnknownNode) => boolean, monotonicMs: number): UnknownNode[] {
    const ready = [...this.#waiting.values()].filter(
      (candidate) => monotonicMs - candidate.sinceMs >= IDENTIFY_WAIT_MS || !isAwaited(candidate),
    );
    for (const { instance } of ready) this.#waiting.delete(instance);
    return ready;
  }
}
