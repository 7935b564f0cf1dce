/** The part of the replica that runs with a primary. It sends and answers heartbeats, notices this node's pauses, and feeds the election. */
import { dotsOf, holds } from "../../core/data/entry.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Output } from "../../core/interface/output.ts";
import type { PrimaryOptions, PrimaryRoute, PrimaryStatus } from "../../core/interface/primary.ts";
import type { VoterRecord } from "../../core/interface/voters.ts";
import type { Now, Random } from "../../core/ports.ts";
import { diskFull } from "../../core/rows/disk-space.ts";
import type { Extras, VoterExtras } from "../../core/wire/extras.ts";
import { sameClaim, type Claim } from "../../core/wire/heartbeat.ts";
import type { Heartbeat, Ping, PushAck } from "../../core/wire/message.ts";
import { isUnder, type Point } from "../../core/wire/point.ts";
import type { Peer } from "../membership/peer.ts";
import type { Membership } from "../membership/membership.ts";
import { Announcer, type News } from "./announcer.ts";
import type { ElectionDeps } from "./election-rules.ts";
import { Election } from "./election.ts";
import { answer } from "./handover.ts";
import { ElectionPeer, historyIn } from "./peer.ts";
import { leaseMsOf } from "./vote.ts";
import { TimestampFence } from "./voters/conversion.ts";
import { OneHistory } from "./voters/one-history.ts";
import { QuorumWatch } from "./voters/quorum-watch.ts";
import type { Voters } from "./voters/voters.ts";
import type { PeerProblem } from "../../core/interface/problems.ts";

export interface PrimaryModeDeps extends ElectionDeps {
  readonly membership: Membership;
  readonly nextExchange: () => number;
  readonly random: Random;
  /** Pings a member that is not up. */
  readonly probe: (member: Peer, now: Now) => Output[];
  /** A large write is partly applied. */
  readonly isWriting: () => boolean;
}

const BEATS_PER_LEASE = 6;
const BEAT_MS_MAX = 500;

/** Timers may fire this much too early. */
const TIMER_SLACK_MS = 2;

export class PrimaryMode {
  readonly options: PrimaryOptions;
  readonly election: Election;
  /** Undefined without voters. */
  readonly oneHistory: OneHistory | undefined;
  readonly #deps: PrimaryModeDeps;
  readonly #announcer: Announcer;
  readonly #watch: QuorumWatch | undefined;
  readonly #fence: TimestampFence;
  readonly #beatMs: number;
  /** A new node that knows no members waits until then. It may have lost its disk, and its members will call. */
  readonly #startMs: number;
  /** The first connections of a process are slow, so until then silence does not count against a peer that has never answered. */
  readonly #warmMs: number;
  readonly #byMember = new WeakMap<Peer, ElectionPeer>();
  /** When this node could last send heartbeats. None leaves a node whose disk hangs, so to its peers that is a pause too. */
  #activeMs: number;
  #nextBeatMs = -Infinity;
  /** The state that all peers were last sent. */
  #published = "";

  constructor(deps: PrimaryModeDeps, { monotonicMs }: Now) {
    const { options, copy, random } = deps;
    const election = new Election(deps, (nowMs) => this.#announcer.isSaving(nowMs), monotonicMs);
    const { voters } = election;
    const oneHistory = voters && new OneHistory(election, voters, deps, random);
    const beatMs = Math.min(BEAT_MS_MAX, leaseMsOf(options.failoverMs, voters !== undefined) / BEATS_PER_LEASE);
    const fence = new TimestampFence(copy.store, leaseMsOf(options.failoverMs, true));
    const announcer = new Announcer({ ...deps, election, room: oneHistory?.room, fence, beatMs });
    this.options = options;
    this.election = election;
    this.oneHistory = oneHistory;
    this.#deps = deps;
    this.#announcer = announcer;
    this.#watch = voters && oneHistory && new QuorumWatch({ ...deps, election, voters, oneHistory, announcer }, monotonicMs);
    this.#fence = fence;
    this.#beatMs = beatMs;
    this.#startMs = monotonicMs + (copy.store.context.isEmpty ? 2 * beatMs : 0);
    this.#warmMs = monotonicMs + 2 * options.failoverMs;
    this.#activeMs = monotonicMs;
  }

  /** See `Primary`. */
  get whyCutOff(): string | undefined {
    return this.#watch?.whyCutOff;
  }

  get durablePoint(): Point | undefined {
    return this.#announcer.durablePoint;
  }

  get pingExtras(): Extras {
    return { primary: this.options, ...this.voterExtras };
  }

  get voterExtras(): VoterExtras | undefined {
    const { voters } = this.election;
    return voters && { hasVoters: true, needsVoters: voters.isInEffect, keepsHistory: this.oneHistory?.hasBegun };
  }

  /** Whether replies may be sent. */
  isSure(nowMs: number): boolean {
    return this.election.serving?.isSure(nowMs) === true && !this.#isPaused(nowMs);
  }

  /** Whether heartbeats may overtake the write batches. */
  mayOvertake(nowMs: number): boolean {
    return this.#announcer.mayOvertake(nowMs);
  }

  /** The record that must be durable before the batch that ends now, if it has changed. */
  takeVoterRecord(): VoterRecord | undefined {
    return this.#announcer.takeVoterRecord();
  }

  /** The batch that ended last is durable. */
  onDurable(): void {
    this.#announcer.onDurable();
  }

  route(nowMs: number): PrimaryRoute {
    const { serving, followed: leader } = this.election;
    if (serving !== undefined) return !serving.isHolding && this.isSure(nowMs) && !serving.isStalled(nowMs) ? "here" : "wait";
    return leader?.isHeard(nowMs) === true && leader.state?.report?.isHolding === false ? "forward" : "wait";
  }

  /** Why a write must not begin now. */
  refusalOf(addedBytes: number, nowMs: number): ConcordError | undefined {
    if (this.route(nowMs) !== "here") return new ConcordError("elsewhere", "this node does not serve as the primary now; nothing was done");
    const fullVoter = this.#watch?.fullVoter;
    return fullVoter !== undefined && addedBytes > 0 ? diskFull(fullVoter) : undefined;
  }

  /** With one history: whether the member's running process has stored this point, or a later one under the same claim. */
  hasStored(member: Peer, point: Point): boolean {
    const peer = this.#byMember.get(member);
    return peer?.state?.instance === member.instance && isUnder(peer.point, point) && peer.point.position >= point.position;
  }

  status(nowMs: number): PrimaryStatus {
    const { election, options } = this;
    const { current, followed, serving, voters } = election;
    const peers = this.#peers(nowMs);
    const report = serving?.report(peers, nowMs) ?? followed?.state?.report;
    const nodes = [this.#deps.self, ...this.#deps.membership.peers()];
    return {
      name: options.name,
      failoverMs: options.failoverMs,
      role: election.role(nowMs),
      term: election.claim.term,
      primary: current && { name: current.name, address: current.address },
      hasSecondCopy: report?.hasSecondCopy === true,
      copies: nodes.filter(({ id }) => report?.copies.includes(id)).map(({ name }) => name),
      reached: peers.filter((peer) => peer.isReached(nowMs)).map(({ named }) => named),
      differing: peers.flatMap((peer) => {
        const why = peer.member.isUp && peer.optionsFrom === peer.member.instance ? differenceOf(peer, options, voters) : undefined;
        return why === undefined ? [] : { ...peer.named, why };
      }),
      splits: election.splits.all,
      waitsFor: election.lastPrimary.awaited,
      startedWithout: election.lastPrimary.missed,
      voters: this.#watch?.status(peers, nowMs),
    };
  }

  onPing(ping: Ping, member: Peer, { monotonicMs }: Now): void {
    const { kind, extras } = ping;
    const peer = this.#peerOf(member, monotonicMs);
    peer.options = extras?.primary;
    peer.optionsFrom = member.instance;
    if (kind === "pong") peer.onPong(monotonicMs);
  }

  onHeartbeat(from: string, heartbeat: Heartbeat, now: Now): Output[] {
    const { kind, exchange, state } = heartbeat;
    const nowMs = now.monotonicMs;
    const peer = this.#peerAt(from, nowMs);
    if (peer !== undefined) this.election.onVoterState(heartbeat);
    if (kind === "heartbeat-ack") {
      if (peer !== undefined) this.#onAnswer(peer, heartbeat, nowMs);
      return [];
    }
    if (peer?.state?.instance === state.instance) peer.update(heartbeat);
    // The peer is back, so it is asked at once.
    if (peer?.isReached(nowMs) === false && nowMs - peer.askedMs >= this.#beatMs) peer.askedMs = -Infinity;
    if (peer !== undefined) this.#fence.onHeartbeat(peer, this.election.claim);
    // The answer already accepts a new claim.
    const outputs = this.decide(now);
    this.election.onAsked(state.instance, nowMs);
    const news = this.#announcer.news(this.#peers(nowMs), nowMs);
    return [...outputs, { type: "reply", message: this.#announcer.heartbeat("heartbeat-ack", exchange, news, now) }];
  }

  /** A follower's answer is its promise, and with its point also a confirmation. */
  #onAnswer(peer: ElectionPeer, heartbeat: Heartbeat, nowMs: number): void {
    const { state, extras = {} } = heartbeat;
    const { serving, strangers } = this.election;
    const sent = peer.onAnswer(heartbeat, nowMs);
    if (sent === undefined || serving === undefined || state.role !== "follower" || !sameClaim(state.claim, serving.claim)) return;
    if (strangers?.includes({ history: historyIn(extras), state }) === true) return;
    serving.onPromise(peer, { ...sent, held: this.#pointHeld(extras, serving.claim) ?? sent.held }, nowMs);
  }

  /** Runs `deliver`, which passes the acknowledgement to the pusher. It confirms only if its sender had accepted no other claim. */
  onPushAck(from: string, { extras }: PushAck, { monotonicMs }: Now, deliver: () => Output[]): Output[] {
    const { pusher } = this.#deps.copy;
    const before = pusher.confirmedBy(from);
    const outputs = deliver();
    const pushed = pusher.confirmedBy(from);
    const leader = this.election.serving;
    const peer = this.#peerAt(from, monotonicMs);
    if (leader === undefined || peer === undefined) return outputs;
    const held = this.#pointHeld(extras, leader.claim) ?? (pushed > before ? pushed : -1);
    // A long backlog confirms only with its last push.
    if (pushed > Math.max(before, held)) leader.onCatchingUp(monotonicMs);
    if (held < 0) return outputs;
    // A process that has not answered a heartbeat yet may not be the voter that counts.
    if (this.election.quorum !== undefined && extras?.instance !== peer.state?.instance) return outputs;
    if (extras?.claim !== undefined && sameClaim(extras.claim, leader.claim)) leader.onConfirmed(peer, held, monotonicMs);
    return outputs;
  }

  /** With one history, only a stored point under this claim confirms: its position, or else -1. Undefined without one history. */
  #pointHeld(extras: Extras | undefined, claim: Claim): number | undefined {
    if (this.#deps.copy.store.history === undefined) return undefined;
    return isUnder(extras?.point, claim) ? extras.point.position : -1;
  }

  /** Call this after the pings have handled the failure, because the member may have another address. */
  onUnreachable(to: string, { cause }: PeerProblem, { monotonicMs }: Now): void {
    const peer = this.#peerAt(to, monotonicMs);
    if (peer?.member.isUp === false && cause === "connection-refused") peer.isRefusing = true;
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
      .peers()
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
    return [...this.election.observe(outputs), ...events].map((plain) => {
      const output = this.oneHistory?.withPoint(plain) ?? plain;
      if (output.type !== "reply" || output.message.kind !== "push-ack") return output;
      return { ...output, message: { ...output.message, extras: { ...output.message.extras, claim } } };
    });
  }

  /** Replies may show what the primary has merged from a peer, so that needs a second copy like its own writes. */
  #passOn(output: Output, { wallMs, monotonicMs }: Now): Output[] {
    const { pusher, store } = this.#deps.copy;
    const events: Output[] = [];
    if (output.type === "event" && output.event.kind === "repair-answered") this.election.serving?.onCatchingUp(monotonicMs);
    if (output.type === "arrived") {
      for (const key of output.keys) pusher.add({ key, gone: [] }, events);
      store.foreignRows.rewind();
    }
    const merged = output.type === "changed" ? output.changes.filter((change) => "theirs" in change) : [];
    for (const { key, before, after } of merged) {
      pusher.add({ key, gone: dotsOf(before.filter((old) => !holds(after, old))) }, events);
      if (after.some(({ expiresAtMs }) => expiresAtMs !== 0 && expiresAtMs <= wallMs)) store.foreignRows.rewind();
    }
    return events;
  }

  /** Applies the rules, and sends the heartbeats that are due. */
  decide(now: Now): Output[] {
    const nowMs = now.monotonicMs;
    this.election.checkLosses();
    if (this.#isPaused(nowMs)) return [];
    if (this.mayOvertake(nowMs)) this.#activeMs = nowMs;
    const isWriting = this.#deps.isWriting();
    // Followers cannot confirm what this node itself holds up.
    if (isWriting || this.#announcer.writingMs(nowMs) >= this.#beatMs) this.election.serving?.extendWait(nowMs);
    const peers = this.#peers(nowMs);
    // A handover in the middle of a write would count that write as confirmed.
    const outputs = isWriting || (peers.length === 0 && nowMs < this.#startMs) ? [] : this.#elect(peers, now);
    this.#announcer.afterDecision(nowMs);
    const news = this.#announcer.news(peers, nowMs);
    const text = JSON.stringify(news);
    const isNews = text !== this.#published;
    this.#published = text;
    const isBeat = nowMs >= this.#nextBeatMs - TIMER_SLACK_MS;
    for (const peer of peers) if (this.#isDue(peer, isBeat, isNews, nowMs)) outputs.push(...this.#ask(peer, news, now));
    if (!isBeat) return outputs;
    this.#watch?.reviewLags(peers, nowMs);
    this.#nextBeatMs = nowMs + this.#beatMs;
    return [...outputs, { type: "wake", afterMs: this.#beatMs }];
  }

  /** Runs `flush`, which builds the batch's pushes. */
  endBatch(now: Now, flush: () => Output[]): Output[] {
    const nowMs = now.monotonicMs;
    const leader = this.election.serving;
    const wasPaused = this.#isPaused(nowMs);
    if (wasPaused) this.#restartTimers(nowMs);
    this.#activeMs = nowMs;
    this.#announcer.onBatchEnded(nowMs);
    leader?.hurry(now);
    const outputs = flush();
    leader?.endBatch(nowMs);
    return wasPaused ? [...outputs, { type: "wake", afterMs: 0 }] : outputs;
  }

  #elect(peers: readonly ElectionPeer[], now: Now): Output[] {
    const { election } = this;
    const before = election.serving;
    const review = (): Output[] => this.oneHistory?.review(now) ?? [];
    const outputs = [...review(), ...election.decide(peers, now), ...review()];
    const { quorum, serving } = election;
    if (quorum !== undefined && serving !== undefined && serving !== before) this.#fence.pass(peers, now);
    this.#watch?.afterDecision(peers, now.monotonicMs);
    return outputs;
  }

  #isPaused(nowMs: number): boolean {
    return nowMs - this.#activeMs >= this.options.failoverMs / 2;
  }

  /** The silence of the peers was this node's own, and what it knew of them is old. */
  #restartTimers(nowMs: number): void {
    for (const peer of this.#peers(nowMs)) peer.restartTimers(nowMs);
    this.election.serving?.restartTimers(nowMs);
  }

  #isDue(peer: ElectionPeer, isBeat: boolean, isNews: boolean, nowMs: number): boolean {
    if (peer.isOutside) return false;
    if (peer.askedMs === -Infinity) return true;
    // Requests to a silent peer pile up in the transport.
    if (peer.isSilent(nowMs) && !peer.isRefusing) return nowMs - peer.askedMs >= this.options.failoverMs;
    return isBeat || (peer.member.isUp && (isNews || this.election.serving?.needsHeartbeat(peer, nowMs) === true));
  }

  #ask(peer: ElectionPeer, news: News, now: Now): Output[] {
    const { probe, nextExchange } = this.#deps;
    const { member } = peer;
    peer.askedMs = now.monotonicMs;
    const ping = member.isUp ? [] : probe(member, now);
    // A connection may have broken while the process lives.
    if (!member.isUp && !peer.isReached(now.monotonicMs)) return ping;
    const exchange = nextExchange();
    const held = this.election.serving === undefined ? -1 : this.#deps.copy.pusher.confirmedBy(member.address);
    peer.ask({ exchange, sentMs: now.monotonicMs, held });
    return [...ping, { type: "send", to: member.address, message: this.#announcer.heartbeat("heartbeat", exchange, news, now) }];
  }

  #peers(nowMs: number): ElectionPeer[] {
    return this.#deps.membership.peers().flatMap((member) => (member.leadsToSelf ? [] : this.#peerOf(member, nowMs)));
  }

  #peerAt(address: string, nowMs: number): ElectionPeer | undefined {
    const member = this.#deps.membership.find(address);
    return member && this.#peerOf(member, nowMs);
  }

  #peerOf(member: Peer, nowMs: number): ElectionPeer {
    const peer = this.#byMember.get(member) ?? new ElectionPeer(member, this.options.failoverMs, Math.max(nowMs, this.#warmMs));
    this.#byMember.set(member, peer);
    return peer;
  }
}

function differenceOf(peer: ElectionPeer, own: PrimaryOptions, voters: Voters | undefined): string | undefined {
  const theirs = peer.options;
  if (theirs === undefined) return "it runs without --primary";
  if (theirs.name !== own.name) return `it runs with --primary=${theirs.name}, and this node with --primary=${own.name}`;
  const [list, ownList] = [peer.voter?.wanted, voters?.wanted].map((names) =>
    names ? `with --voters=${names.join()}` : "without --voters",
  );
  if (peer.hasShownSettings && list !== ownList) return `it runs ${list}, and this node ${ownList}`;
  if (theirs.failoverMs === Math.round(own.failoverMs)) return undefined;
  return `it runs with --failover=${theirs.failoverMs / 1000}, and this node with --failover=${own.failoverMs / 1000}`;
}
