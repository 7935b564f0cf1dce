/**
 * Pings: asks every peer regularly what it holds, and answers when peers ask.
 *
 * Two things follow from a ping. First, whether the peer is up. Second, whether it holds the same data: each ping and each answer carries
 * a summary of a few bytes. Where the summaries differ, a repair is due. A single difference usually means that a write is on its way, so
 * the next ping decides; only after a first meeting the repair begins at once.
 *
 * Nobody has to wait for the next round to be noticed. A peer that pings this node while it counts as down here is pinged back at once.
 */
import { NEWEST_MESSAGE, sameSummary, type Ping, type Summary } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import { everywhere, WHOLE, type Placement } from "../../core/data/placement.ts";
import { HALF_A_TICK_MS, isDueAtTick } from "../../core/data/ticks.ts";
import type { Now } from "../../core/ports.ts";
import type { Member } from "./member.ts";
import type { Membership, NodeIds } from "./membership.ts";

/** What this node tells of itself. */
export interface Self {
  readonly name: string;
  readonly address: string;
  /** Eight random bytes that it draws at each start. */
  readonly instance: string;
  /** Its lasting id. It changes only if another node turns out to have the same one. */
  readonly id: string;
}

export interface PingerOptions {
  readonly pingEveryMs: number;
  readonly timeoutMs: number;
}

/** How often in a row a peer must turn out to hold something else before a repair begins. */
const DIFFERENCES_BEFORE_REPAIR = 2;

/** A ping that is unanswered for so long is repeated if the peer has pinged this node meanwhile: it was lost before the peer was up. */
const LOST_AFTER_MS = 1_000;

/** How often a ping is sent before the peer is taken for dead. */
const REPEATS = 10;

/** A node, and where it can be reached. */
export interface Sighting extends NodeIds {
  readonly address: string;
  readonly name: string;
  /** Another member has told of it. */
  readonly isTold?: boolean | undefined;
}

/** What this node knows of members that it does not ping itself, because there are too many (neighbours.ts). */
export interface Outlook {
  isPinged(id: string): boolean;
  /** Undefined as long as nobody has told anything of it. */
  isUp(id: string, now: Now): boolean | undefined;
  /** Others have heard it after this node did. */
  isHeardElsewhere(member: Member): boolean;
}

/** What follows from a ping or its answer. */
export interface PingResult {
  readonly outputs: Output[];
  readonly pullFrom: Member | undefined;
  /** The two have just met, so a difference is not a write that is on its way. */
  readonly isFirst?: boolean;
}

export class Pinger {
  readonly #self: Self;
  readonly #options: PingerOptions;
  readonly #membership: Membership;
  readonly #nextExchange: () => number;
  readonly #placement: Placement;
  readonly #outlook: Outlook | undefined;
  readonly #strangers = new Strangers();
  #saidAllUp = false;

  constructor(
    self: Self,
    options: PingerOptions,
    membership: Membership,
    nextExchange: () => number,
    placement = everywhere,
    outlook?: Outlook,
  ) {
    this.#self = self;
    this.#options = options;
    this.#membership = membership;
    this.#nextExchange = nextExchange;
    this.#placement = placement;
    this.#outlook = outlook;
  }

  onTick(summary: () => Summary, now: Now): Output[] {
    const outputs: Output[] = [];
    for (const member of this.#membership.members()) {
      const isPinged = this.#outlook?.isPinged(member.id) !== false;
      if (!isPinged) member.detector.told(this.#outlook?.isUp(member.id, now));
      const isElsewhere = this.#outlook?.isHeardElsewhere(member) === true;
      if (isElsewhere && member.isUp) member.detector.graceMs = this.#options.timeoutMs / 2;
      const elsewhere = isElsewhere ? "; others hear it" : "";
      outputs.push(...this.#updateStatus(member, isPinged ? `no answer within the timeout${elsewhere}` : "nobody hears it", now));
      if (isPinged && this.#isDue(member, now)) outputs.push(this.#ping(member, summary(), now));
      else if (isPinged) outputs.push(...this.#repeatPing(member, summary, now));
    }
    outputs.push(...this.#learnStrangers(summary, now));
    // All are also up when the last one that was down has been removed.
    return [...outputs, ...this.#membership.onTick(now), ...this.#sayWhenAllUp()];
  }

  /** They are to hear the news at once, whenever the next round is. */
  pingThese(members: readonly Member[], summary: Summary, now: Now): Output[] {
    return members.filter(({ isUp }) => isUp).map((member) => this.#ping(member, summary, now));
  }

  /** On a bad line a ping or its answer gets lost. It is said again, and whichever is answered counts. */
  #repeatPing({ ping, isUp }: Member, summary: () => Summary, { monotonicMs }: Now): Output[] {
    const repeatMs = Math.max(LOST_AFTER_MS, this.#options.timeoutMs / REPEATS - HALF_A_TICK_MS);
    if (ping === undefined || !isUp || monotonicMs - (ping.repeatedMs ?? ping.sentMs) < repeatMs) return [];
    ping.repeatedMs = monotonicMs;
    return [{ type: "send", to: ping.to, message: this.#message("ping", ping.exchange, summary()) }];
  }

  #isDue(member: Member, { monotonicMs }: Now): boolean {
    const { pingEveryMs, timeoutMs } = this.#options;
    const waitsMs = member.ping === undefined ? 0 : monotonicMs - member.ping.sentMs;
    if (member.isToBeAskedAgain && waitsMs >= LOST_AFTER_MS) return true;
    if (member.routes.length > 1 && waitsMs >= timeoutMs / 2) {
      member.useNextRoute();
      return true;
    }
    // One that has waited for so long was lost, also where a peer is kept alive by answers that are on their way.
    if (member.ping !== undefined && member.status !== "dead" && waitsMs < timeoutMs) return false;
    return isDueAtTick(monotonicMs - member.lastPingMs, pingEveryMs);
  }

  /** A peer has pinged this node. It is answered, and pinged back if it counts as down here. */
  onPing(ping: Ping, mine: Summary, now: Now): PingResult {
    const outputs: Output[] = [{ type: "reply", message: this.#message("pong", ping.exchange, mine) }];
    if (ping.instance === this.#self.instance) return { outputs, pullFrom: undefined };
    const member = this.#membership.findNode(idsOf(ping));
    if (member?.instance !== ping.instance || !member.isUp) outputs.push(...this.#meet(ping, member, mine, now));
    if (member === undefined) return { outputs, pullFrom: undefined };
    member.lastHeardMs = now.monotonicMs;
    if (member.instance !== ping.instance || !member.isUp) return { outputs, pullFrom: undefined };
    return { outputs, pullFrom: this.#compare(member, ping, mine, outputs, now) ? member : undefined };
  }

  /** Only answered: the two have nothing to exchange. */
  answer({ exchange }: Ping, mine: Summary): Output {
    return { type: "reply", message: this.#message("pong", exchange, mine) };
  }

  /** A node of another cluster answers at this address. Configured peers and known members are pinged again, so that a split stays visible. */
  onForeign(from: string, pong: Ping, why: string, now: Now): Output[] {
    const asked = this.#membership.find(from);
    if (asked?.ping?.exchange !== pong.exchange) return [];
    if (asked.listed) Object.assign(asked, idsOf(pong));
    else if (asked.id === "") this.#membership.remove(asked);
    asked.useNextRoute();
    return this.#markRefused(asked, why, now);
  }

  #markRefused(asked: Member, why: string, now: Now): Output[] {
    Object.assign(asked, { ping: undefined, isToBeAskedAgain: false, whyDown: why });
    asked.detector.refused();
    if (asked.isUp) return this.#updateStatus(asked, why, now);
    // The event that says it is down would say the same again.
    Object.assign(asked, { status: "dead", sinceMs: asked.status === "dead" ? asked.sinceMs : now.wallMs });
    return [];
  }

  /** Somebody else says where a node can be reached. A peer that is known gets one more way; another one is a stranger like those that ping. */
  onSighted(sighted: Sighting, summary: () => Summary, now: Now): Output[] {
    if (sighted.instance === this.#self.instance) return [];
    const there = this.#membership.find(sighted.address);
    const known = there ?? this.#membership.findNode(sighted);
    if (known === undefined) {
      this.#strangers.note(sighted, now.monotonicMs);
      return this.#learnStrangers(summary, now);
    }
    if (there === undefined) this.#membership.addRoute(known, sighted.address);
    return known.isUp ? [] : this.#pingNow(known, sighted.address, summary(), now);
  }

  /** The peer reaches this node, but this node may not reach the peer. Only an answer shows that, so it is pinged at every address it may have. */
  #meet(ping: Ping, known: Member | undefined, mine: Summary, now: Now): Output[] {
    const there = this.#membership.find(ping.address);
    if (there !== undefined) there.lastHeardMs = now.monotonicMs;
    const outputs: Output[] = [];
    for (const member of this.#membership.members()) {
      if (member === there) outputs.push(...this.#pingNow(member, ping.address, mine, now));
      else if (member === known || (member.toldAddress === ping.address && !this.#hasJustAnswered(member, now)))
        outputs.push(...this.#pingNow(member, member.route, mine, now));
      else if (there === undefined && known === undefined && !member.isUp) outputs.push(...this.#pingNow(member, member.route, mine, now));
    }
    if (there !== undefined || known?.instance === ping.instance) return outputs;
    this.#strangers.note({ ...idsOf(ping), address: ping.address, name: ping.name }, now.monotonicMs);
    return [...outputs, ...this.#learnStrangers(() => mine, now)];
  }

  /**
   * Many nodes call themselves localhost. When one of these pings, the member that calls itself the same may be the one; but not when that has said a moment ago who
   * it is. Otherwise nodes that know each other in a ring would hand a ping on for ever.
   */
  #hasJustAnswered({ isUp, ping, lastPingMs }: Member, { monotonicMs }: Now): boolean {
    return isUp && ping === undefined && monotonicMs - lastPingMs < LOST_AFTER_MS;
  }

  #pingNow(member: Member, address: string, mine: Summary, now: Now): Output[] {
    if (member.ping === undefined || now.monotonicMs - member.ping.sentMs >= LOST_AFTER_MS) return [this.#ping(member, mine, now, address)];
    member.isToBeAskedAgain = true;
    return [];
  }

  #learnStrangers(summary: () => Summary, now: Now): Output[] {
    const asked = this.#membership.members().filter(({ ping }) => ping !== undefined);
    const isAsked = ({ address, id }: Stranger): boolean =>
      asked.some((member) => !member.isUp || member.toldAddress === address || (id !== "" && member.id === id));
    const outputs: Output[] = [];
    for (const stranger of this.#strangers.take(isAsked, now.monotonicMs)) {
      const known = this.#membership.findNode(stranger);
      // Who has the id of a member is that one at a new address, when the old one is silent; else a node on a copy of its folder, and a member as well.
      const isSeen = known === undefined || (known.instance !== stranger.instance && (known.ping === undefined || !known.isUp));
      if (!isSeen) continue;
      const member = this.#membership.learn(stranger.address, now.wallMs);
      if (member === undefined) continue;
      member.lastHeardMs = now.monotonicMs;
      outputs.push({
        type: "event",
        event: { kind: "peer-learned", peer: member.address, name: stranger.name, ...(stranger.isTold === true && { isTold: true }) },
      });
      outputs.push(this.#ping(member, summary(), now));
    }
    return outputs;
  }

  onPong(from: string, pong: Ping, mine: Summary, now: Now): PingResult {
    const asked = this.#membership.find(from);
    if (asked?.ping?.exchange !== pong.exchange) return { outputs: [], pullFrom: undefined };
    const { sentMs } = asked.ping;
    asked.ping = undefined;
    const { member, gone } = this.#membership.identify(from, idsOf(pong), now.wallMs);
    const outputs: Output[] = [];
    if (asked.leadsToSelf) {
      Object.assign(asked, { id: "", instance: "" });
      outputs.push(...this.#markRefused(asked, "it led to this node itself", now));
    }
    if (gone !== undefined) outputs.push({ type: "event", event: { kind: "peer-merged", peer: gone.address, into: member?.address } });
    if (member === undefined || (member !== asked && member.isUp)) {
      // It is known already, and well, or it is this node itself: there is nobody new.
      outputs.push(...this.#sayWhenAllUp(), ...this.#learnStrangers(() => mine, now));
      // Its other addresses may not be where they were, either.
      if (member !== undefined && this.#membership.find(asked.route) === asked)
        outputs.push(...this.#pingNow(asked, asked.route, mine, now));
      return { outputs, pullFrom: undefined };
    }
    const isFirst = !member.isUp;
    this.#hear(member, sentMs, now);
    member.name = pong.name;
    member.toldAddress = pong.address;
    if (from === member.route && /^https?:[^#]*$/.test(from)) member.currentAddress = from;
    member.reads = pong.extras?.reads ?? 0;
    member.takesDeltas = pong.extras?.takesDeltas === true;
    outputs.push(...this.#updateStatus(member, "", now));
    if (isFirst) member.differed = DIFFERENCES_BEFORE_REPAIR - 1;
    const pullFrom = this.#compare(member, pong, mine, outputs, now) ? member : undefined;
    // Of what was written since our ping left it has not heard, and from now on writes are pushed to it.
    if (isFirst && pullFrom !== undefined) outputs.push(this.#ping(member, mine, now, from));
    // Addresses that nobody has ever answered at may lead to this one, too; and the one that was asked may not be who it was.
    for (const other of this.#membership.members())
      if ((isFirst && other.instance === "") || (other === asked && other !== member))
        outputs.push(...this.#pingNow(other, other.route, mine, now));
    outputs.push(...this.#learnStrangers(() => mine, now));
    return { outputs, pullFrom, isFirst };
  }

  /** A peer that knows only the base protocol has answered. It tells no summary, so there is nothing to compare. */
  onBasePong(from: string, now: Now): Output[] {
    const member = this.#membership.find(from);
    if (member?.ping === undefined) return [];
    this.#hear(member, member.ping.sentMs, now);
    return this.#updateStatus(member, "", now);
  }

  /**
   * A peer has closed its connection. It is pinged at once: if its process has ended, nobody has to wait for the next round to learn that. Once a round,
   * because there are proxies that close every connection.
   */
  onHungUp(from: string, mine: () => Summary, now: Now): Output[] {
    const member = this.#membership.find(from);
    if (member?.isUp !== true || member.ping !== undefined || now.monotonicMs - member.hungUpMs < this.#options.pingEveryMs) return [];
    member.hungUpMs = now.monotonicMs;
    return [this.#ping(member, mine(), now)];
  }

  onUnreachable(to: string, why: string, mine: () => Summary, now: Now): Output[] {
    const member = this.#membership.find(to);
    // What was sent by an address that is not in use any more says nothing new.
    if (member === undefined || (member.route !== to && member.ping?.to !== to)) return [];
    member.ping = undefined;
    if (member.onRouteFailed()) return [this.#ping(member, mine(), now)];
    member.detector.refused();
    member.whyDown = why;
    const outputs = this.#updateStatus(member, why, now);
    if (member.isToBeAskedAgain) outputs.push(this.#ping(member, mine(), now));
    return [...outputs, ...this.#learnStrangers(mine, now)];
  }

  #hear(member: Member, sentMs: number, now: Now): void {
    member.roundTripMs = now.monotonicMs - sentMs;
    member.ping = undefined;
    member.isToBeAskedAgain = false;
    member.lastHeardMs = now.monotonicMs;
    member.detector.signal();
    member.onReached();
  }

  #ping(member: Member, summary: Summary, now: Now, to = member.route): Output {
    const exchange = this.#nextExchange();
    member.ping = { exchange, sentMs: now.monotonicMs, to };
    member.isToBeAskedAgain = false;
    member.lastPingMs = now.monotonicMs;
    member.detector.asked(now.monotonicMs);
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
      extras: { id, reads: NEWEST_MESSAGE, ...(kind === "pong" && { takesDeltas: true }) },
    };
  }

  /** Returns true if this node should repair from the peer. A peer that holds other keys is not compared. */
  #compare(member: Member, ping: Ping, mine: Summary, outputs: Output[], now: Now): boolean {
    if (!this.#placement.holdersOf(WHOLE, this.#membership.members()).includes(member)) return false;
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

  #updateStatus(member: Member, why: string, now: Now): Output[] {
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
      this.#saidAllUp = false;
      member.summary = undefined;
      return [{ type: "event", event: { kind: "peer-down", peer, why, ...(!member.wasMet && { isNew: true }) } }];
    }
    return [{ type: "event", event: { kind: "peer-up", peer, name: member.name } }, ...this.#sayWhenAllUp()];
  }

  #sayWhenAllUp(): Output[] {
    const members = this.#membership.members();
    if (this.#saidAllUp || members.length === 0 || !members.every((other) => other.isUp)) return [];
    this.#saidAllUp = true;
    return [{ type: "event", event: { kind: "all-peers-up" } }];
  }
}

function idsOf({ instance, extras }: Ping): NodeIds {
  return { instance, id: extras?.id ?? "" };
}

/** How long the listed peers have to say who they are. Longer than a connection may take (transport/http.ts). */
const ASK_FIRST_MS = 1_500;

/** As many as there is room for in the list of peers. */
const STRANGERS_MAX = 256;

interface Stranger extends Sighting {
  readonly sinceMs: number;
}

/**
 * Nodes that have pinged this one and are not on the list of peers.
 *
 * Such a stranger may be on the list under another address: it calls itself localhost, and the list says 127.0.0.1. So the listed peers
 * that are not up are asked first who they are. Only if none of them is the stranger, it becomes a new peer.
 */
class Strangers {
  /** By their instance. */
  readonly #waiting = new Map<string, Stranger>();

  note({ instance, address, name, id, isTold }: Sighting, monotonicMs: number): void {
    const known = this.#waiting.get(instance);
    if (known === undefined && this.#waiting.size >= STRANGERS_MAX) return;
    // The address may be another than before: one by which it can be told something (node/visits.ts).
    this.#waiting.set(instance, { address, name, id, instance, isTold, sinceMs: known?.sinceMs ?? monotonicMs });
  }

  /** Returns those that are new peers for certain. `isAsked`: a listed peer that could be this one has not answered yet. */
  take(isAsked: (stranger: Stranger) => boolean, monotonicMs: number): Stranger[] {
    const taken = [...this.#waiting.values()].filter((stranger) => monotonicMs - stranger.sinceMs >= ASK_FIRST_MS || !isAsked(stranger));
    for (const { instance } of taken) this.#waiting.delete(instance);
    return taken;
  }
}
