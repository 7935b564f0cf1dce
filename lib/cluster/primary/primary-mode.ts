/** The part of the replica that runs with a primary. It sends and answers heartbeats, notices this node's pauses, and feeds the election. */
import { dotsOf, holds } from "../../core/data/entry.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Output } from "../../core/interface/output.ts";
import type { PrimaryOptions, PrimaryRoute, PrimaryStatus } from "../../core/interface/primary.ts";
import type { Now } from "../../core/ports.ts";
import { sameClaim, type Claim, type Standing } from "../../core/wire/heartbeat.ts";
import type { Heartbeat, Ping, PushAck, Summary } from "../../core/wire/message.ts";
import type { ClusterMember } from "../membership/member.ts";
import type { Membership } from "../membership/membership.ts";
import { answer, Election, type ElectionDeps } from "./election.ts";
import { Peer } from "./peer.ts";

export interface PrimaryModeDeps extends ElectionDeps {
  readonly membership: Membership;
  readonly nextExchange: () => number;
  /** Pings a member that is not up. */
  readonly probe: (member: ClusterMember, now: Now) => Output[];
  /** A large write is partly applied. */
  readonly isWriting: () => boolean;
}

const BEATS_PER_FAILOVER = 6;
const BEAT_MS_MAX = 500;

/** Timers may fire this much too early. */
const TIMER_SLACK_MS = 2;

/** What a heartbeat has said about this node that must be durable first. */
interface Stored {
  readonly claim: Claim;
  readonly summary: Summary;
}

export class PrimaryMode {
  readonly options: PrimaryOptions;
  readonly election: Election;
  readonly #deps: PrimaryModeDeps;
  readonly #beatMs: number;
  /** A new node that knows no members waits until then. It may have lost its disk, and its members will call. */
  readonly #startMs: number;
  /** The first connections of a process are slow, so until then silence does not count against a peer that has never answered. */
  readonly #warmMs: number;
  readonly #byMember = new WeakMap<ClusterMember, Peer>();
  /** When this node could last send heartbeats. None leaves a node whose disk hangs, so to its peers that is a pause too. */
  #activeMs: number;
  /** This node's state when it built its last heartbeat. It is durable once the batch of that time is. */
  #latest: Stored | undefined;
  #durable: Stored | undefined;
  /** The batch that the storage is writing. */
  #writing: { readonly sinceMs: number; readonly stored: Stored | undefined } | undefined;
  #nextBeatMs = -Infinity;
  #number = 0;
  /** The standing that all peers were last sent. */
  #published = "";

  constructor(deps: PrimaryModeDeps, { monotonicMs }: Now) {
    this.options = deps.options;
    this.election = new Election(deps, monotonicMs);
    this.#deps = deps;
    this.#beatMs = Math.min(BEAT_MS_MAX, deps.options.failoverMs / BEATS_PER_FAILOVER);
    this.#startMs = monotonicMs + (deps.copy.store.context.isEmpty ? 2 * this.#beatMs : 0);
    this.#warmMs = monotonicMs + 2 * deps.options.failoverMs;
    this.#activeMs = monotonicMs;
  }

  /** Whether replies may be sent. */
  isSure(nowMs: number): boolean {
    return this.election.serving?.isSure(nowMs) === true && !this.#isPaused(nowMs);
  }

  /** Whether heartbeats may overtake the write batches, so that a slow disk does not look like a dead node. */
  mayOvertake(nowMs: number): boolean {
    return this.#durable?.claim === this.election.claim && this.#writingMs(nowMs) < this.options.failoverMs;
  }

  /** The batch that ended last is durable. */
  onDurable(): void {
    this.#durable = this.#writing?.stored;
    this.#writing = undefined;
  }

  route(nowMs: number): PrimaryRoute {
    const { serving, leader } = this.election;
    if (serving !== undefined) return !serving.isHolding && this.isSure(nowMs) ? "here" : "wait";
    return leader?.isHeard(nowMs) === true && leader.standing?.service?.isHolding === false ? "forward" : "wait";
  }

  status(nowMs: number): PrimaryStatus {
    const { election, options } = this;
    const { current, leader, serving } = election;
    const peers = this.#peers(nowMs);
    const service = serving?.service(peers, nowMs) ?? leader?.standing?.service;
    const nodes = [this.#deps.self, ...this.#deps.membership.members()];
    return {
      name: options.name,
      failoverMs: options.failoverMs,
      role: election.role(nowMs),
      term: election.claim.term,
      primary: current && { name: current.name, address: current.address },
      hasSecondCopy: service?.hasSecondCopy === true,
      copies: nodes.filter(({ id }) => service?.copies.includes(id)).map(({ name }) => name),
      reached: peers.filter((peer) => peer.isReached(nowMs)).map(({ named }) => named),
      differing: peers.flatMap(({ member, named, options: theirs }) => {
        const why = member.isUp ? differenceOf(theirs, options) : undefined;
        return why === undefined ? [] : { ...named, why };
      }),
      splits: election.splits.all,
      waitsFor: election.lastPrimary.awaited,
      startedWithout: election.lastPrimary.missed,
    };
  }

  onPing({ kind, extras }: Ping, member: ClusterMember, { monotonicMs }: Now): void {
    // A first ping has no extras, whichever version sends it.
    if (kind === "ping" && extras === undefined) return;
    const peer = this.#peerOf(member, monotonicMs);
    peer.options = extras?.primary;
    if (kind === "pong") peer.onPong(monotonicMs);
  }

  onHeartbeat(from: string, { kind, exchange, standing, summary }: Heartbeat, now: Now): Output[] {
    const nowMs = now.monotonicMs;
    const peer = this.#peerAt(from, nowMs);
    if (kind === "heartbeat-ack") {
      const question = peer?.onAnswer(exchange, standing, summary, nowMs);
      const tenure = this.election.serving;
      if (question !== undefined && tenure !== undefined && standing.role === "follower" && sameClaim(standing.claim, tenure.claim))
        tenure.onPromise(peer!, question, nowMs);
      return [];
    }
    if (peer?.standing?.instance === standing.instance) peer.update(standing, summary);
    // The peer is back, so it is asked at once.
    if (peer?.isReached(nowMs) === false && nowMs - peer.askedMs >= this.#beatMs) peer.askedMs = -Infinity;
    // The answer already accepts a new claim.
    const outputs = this.decide(now);
    this.election.onAsked(standing.instance, nowMs);
    const own = this.election.standing(this.#peers(nowMs), nowMs);
    return [...outputs, { type: "reply", message: this.#heartbeat("heartbeat-ack", exchange, own, nowMs) }];
  }

  /** Runs `deliver`, which passes the acknowledgement to the pusher. It confirms only if its sender had accepted no other claim. */
  onPushAck(from: string, { extras }: PushAck, { monotonicMs }: Now, deliver: () => Output[]): Output[] {
    const { pusher } = this.#deps.copy;
    const before = pusher.confirmedBy(from);
    const outputs = deliver();
    const [tenure, peer, held] = [this.election.serving, this.#peerAt(from, monotonicMs), pusher.confirmedBy(from)];
    if (tenure === undefined || peer === undefined || held <= before) return outputs;
    if (extras?.claim !== undefined && sameClaim(extras.claim, tenure.claim)) tenure.onConfirmed(peer, held, monotonicMs);
    return outputs;
  }

  /** Call this after the pings have handled the failure, because the member may have another address. */
  onUnreachable(to: string, why: string, { monotonicMs }: Now): void {
    const peer = this.#peerAt(to, monotonicMs);
    if (peer?.member.isUp === false && why === "connection refused") peer.isRefusing = true;
  }

  onHungUp(to: string, { monotonicMs }: Now): void {
    const peer = this.#peerAt(to, monotonicMs);
    if (peer?.isReached(monotonicMs) === true) peer.askedMs = -Infinity;
  }

  /** `to`: the name, address or id of a member. */
  handOver(ticket: number, to: string | undefined, { monotonicMs }: Now): Output[] {
    const { self, membership } = this.#deps;
    if (to === undefined) return this.election.handOver(ticket, undefined, monotonicMs);
    if ([self.name, self.address, self.id].includes(to) && this.election.serving !== undefined) return [answer(ticket)];
    const named = membership
      .members()
      .filter(({ name, id, routes, advertisedAddress }) => [name, id, advertisedAddress, ...routes].includes(to));
    const member = named.find(({ isUp }) => isUp) ?? named[0];
    if (member === undefined && this.election.serving !== undefined)
      return [answer(ticket, new ConcordError("invalid", `no member is called ${JSON.stringify(to)}`))];
    return this.election.handOver(ticket, member && this.#peerOf(member, monotonicMs), monotonicMs);
  }

  /** Takes note of a step's outputs, and adds this node's claim to the acknowledgement of a push. */
  observe(outputs: Output[], now: Now): Output[] {
    const { claim, serving } = this.election;
    const events = serving === undefined ? [] : outputs.flatMap((output) => this.#passOn(output, now));
    return [...this.election.observe(outputs), ...events].map((output) => {
      if (output.type !== "reply" || output.message.kind !== "push-ack") return output;
      return { ...output, message: { ...output.message, extras: { ...output.message.extras, claim } } };
    });
  }

  /** Replies may show what the primary has merged from a peer, so that needs a second copy like its own writes. */
  #passOn(output: Output, { wallMs }: Now): Output[] {
    const { pusher, store } = this.#deps.copy;
    const events: Output[] = [];
    if (output.type === "arrived") {
      for (const key of output.keys) pusher.add(key, [], events);
      store.foreignRows.rewind();
    }
    const merged = output.type === "changed" ? output.changes.filter((change) => "theirs" in change) : [];
    for (const { key, before, after } of merged) {
      pusher.add(key, dotsOf(before.filter((old) => !holds(after, old))), events);
      if (after.some(({ expiresAtMs }) => expiresAtMs !== 0 && expiresAtMs <= wallMs)) store.foreignRows.rewind();
    }
    return events;
  }

  /** Applies the rules, and sends the heartbeats that are due. */
  decide(now: Now): Output[] {
    const nowMs = now.monotonicMs;
    if (this.#isPaused(nowMs)) return [];
    if (this.mayOvertake(nowMs)) this.#activeMs = nowMs;
    const isWriting = this.#deps.isWriting();
    // Followers cannot confirm what this node itself holds up.
    if (isWriting || this.#writingMs(nowMs) >= this.#beatMs) this.election.serving?.extendWait(nowMs);
    const peers = this.#peers(nowMs);
    // A handover in the middle of a write would count that write as confirmed.
    const outputs = isWriting || (peers.length === 0 && nowMs < this.#startMs) ? [] : this.election.decide(peers, now);
    const standing = this.election.standing(peers, nowMs);
    const text = JSON.stringify(standing);
    const isNews = text !== this.#published;
    this.#published = text;
    const isBeat = nowMs >= this.#nextBeatMs - TIMER_SLACK_MS;
    for (const peer of peers) if (this.#isDue(peer, isBeat, isNews, nowMs)) outputs.push(...this.#ask(peer, standing, now));
    if (!isBeat) return outputs;
    this.#nextBeatMs = nowMs + this.#beatMs;
    return [...outputs, { type: "wake", afterMs: this.#beatMs }];
  }

  /** Runs `flush`, which builds the batch's pushes. */
  endBatch(now: Now, flush: () => Output[]): Output[] {
    const nowMs = now.monotonicMs;
    const tenure = this.election.serving;
    const wasPaused = this.#isPaused(nowMs);
    if (wasPaused) this.#restartTimers(nowMs);
    this.#activeMs = nowMs;
    this.#writing = { sinceMs: nowMs, stored: this.#latest };
    tenure?.hurry(now);
    const outputs = flush();
    tenure?.endBatch();
    return wasPaused ? [...outputs, { type: "wake", afterMs: 0 }] : outputs;
  }

  #writingMs(nowMs: number): number {
    return nowMs - (this.#writing?.sinceMs ?? nowMs);
  }

  #isPaused(nowMs: number): boolean {
    return nowMs - this.#activeMs >= this.options.failoverMs / 2;
  }

  /** The silence of the peers was this node's own, and what it knew of them is old. */
  #restartTimers(nowMs: number): void {
    for (const peer of this.#peers(nowMs)) peer.restartTimers(nowMs);
    this.election.serving?.restartTimers(nowMs);
  }

  #isDue(peer: Peer, isBeat: boolean, isNews: boolean, nowMs: number): boolean {
    if (peer.isOutside) return false;
    if (peer.askedMs === -Infinity) return true;
    // Requests to a silent peer pile up in the transport.
    if (peer.isSilent(nowMs) && !peer.isRefusing) return nowMs - peer.askedMs >= this.options.failoverMs;
    return isBeat || (peer.member.isUp && (isNews || this.election.serving?.needsQuestion(peer, nowMs) === true));
  }

  #ask(peer: Peer, standing: Omit<Standing, "number">, now: Now): Output[] {
    const { probe, nextExchange } = this.#deps;
    const { member } = peer;
    peer.askedMs = now.monotonicMs;
    const ping = member.isUp ? [] : probe(member, now);
    // A connection may have broken while the process lives.
    if (!member.isUp && !peer.isReached(now.monotonicMs)) return ping;
    const exchange = nextExchange();
    const held = this.election.serving === undefined ? -1 : this.#deps.copy.pusher.confirmedBy(member.address);
    peer.ask({ exchange, sentMs: now.monotonicMs, held });
    return [...ping, { type: "send", to: member.address, message: this.#heartbeat("heartbeat", exchange, standing, now.monotonicMs) }];
  }

  #heartbeat(kind: Heartbeat["kind"], exchange: number, standing: Omit<Standing, "number">, nowMs: number): Heartbeat {
    this.#latest = { claim: this.election.claim, summary: this.#deps.copy.store.summary() };
    // An equal summary counts as a copy, so one that overtakes the batches must be durable already.
    const { summary } = this.mayOvertake(nowMs) ? this.#durable! : this.#latest;
    return { kind, exchange, standing: { ...standing, number: ++this.#number }, summary };
  }

  #peers(nowMs: number): Peer[] {
    return this.#deps.membership.members().flatMap((member) => (member.leadsToSelf ? [] : this.#peerOf(member, nowMs)));
  }

  #peerAt(address: string, nowMs: number): Peer | undefined {
    const member = this.#deps.membership.find(address);
    return member && this.#peerOf(member, nowMs);
  }

  #peerOf(member: ClusterMember, nowMs: number): Peer {
    let peer = this.#byMember.get(member);
    if (peer === undefined) this.#byMember.set(member, (peer = new Peer(member, this.options.failoverMs, Math.max(nowMs, this.#warmMs))));
    return peer;
  }
}

function differenceOf(theirs: PrimaryOptions | undefined, own: PrimaryOptions): string | undefined {
  if (theirs === undefined) return "it runs without --primary";
  if (theirs.name !== own.name) return `it runs with --primary=${theirs.name}, and this node with --primary=${own.name}`;
  if (theirs.failoverMs === Math.round(own.failoverMs)) return undefined;
  return `it runs with --failover=${theirs.failoverMs / 1000}, and this node with --failover=${own.failoverMs / 1000}`;
}
