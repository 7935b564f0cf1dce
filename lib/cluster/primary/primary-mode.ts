/** The part of the replica that runs with a primary. It sends and answers heartbeats, notices this node's pauses, and feeds the election. */
import { dotsOf, holds } from "../../core/data/entry.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Output } from "../../core/interface/output.ts";
import type { PrimaryOptions, PrimaryRoute, PrimaryStatus } from "../../core/interface/primary.ts";
import type { VoterRecord } from "../../core/interface/voters.ts";
import type { Now, Random } from "../../core/ports.ts";
import { diskFull, isNearlyFull } from "../../core/rows/disk-space.ts";
import type { Extras, VoterExtras } from "../../core/wire/extras.ts";
import { sameClaim, type Claim, type ElectionState } from "../../core/wire/heartbeat.ts";
import type { Heartbeat, Ping, PushAck, Summary } from "../../core/wire/message.ts";
import { isUnder, type Point } from "../../core/wire/point.ts";
import type { CopyReport, VoterState } from "../../core/wire/voter-state.ts";
import type { ClusterMember } from "../membership/member.ts";
import type { Membership } from "../membership/membership.ts";
import { Election, type ElectionDeps } from "./election.ts";
import { answer } from "./handover.ts";
import { Lag } from "./lag.ts";
import { OneHistory } from "./one-history.ts";
import { historyIn, isAnyAwaited, ElectionPeer } from "./peer.ts";
import { whyStranger } from "./strangers.ts";
import { TimestampFence } from "./timestamp-fence.ts";
import { leaseMsOf } from "./vote.ts";
import { votersStatusOf, whyNoPrimary, whyNoQuorum, type VotersView } from "./voters-status.ts";
import type { Voters } from "./voters.ts";

export interface PrimaryModeDeps extends ElectionDeps {
  readonly membership: Membership;
  readonly nextExchange: () => number;
  readonly random: Random;
  /** Pings a member that is not up. */
  readonly probe: (member: ClusterMember, now: Now) => Output[];
  /** A large write is partly applied. */
  readonly isWriting: () => boolean;
}

const BEATS_PER_LEASE = 6;
const BEAT_MS_MAX = 500;

/** Timers may fire this much too early. */
const TIMER_SLACK_MS = 2;

/** A new record is durable after this many syncs at most: of the batch in flight, of the file and its folder, and of the next batch. */
const SYNCS_PER_RECORD = 5;

/** Identifies what the node must have saved before it says so. */
interface Saved {
  readonly claim: Claim;
  /** See `Voters.revision`. */
  readonly revision: number | undefined;
}

/** What a heartbeat has said about this node that must be durable first. */
interface Stored extends Saved {
  readonly summary: Summary;
  readonly voter: News["voter"];
  readonly leaseMs: number | undefined;
}

/** What a heartbeat says about the copy. */
interface Standing {
  readonly point: Point | undefined;
  readonly doubt: CopyReport["doubt"];
}

/** The content of a heartbeat. Peers get one at once when it changes. */
interface News {
  readonly state: Omit<ElectionState, "number">;
  readonly voter: Omit<VoterState, "clockMs"> | undefined;
  readonly copy: Omit<CopyReport, "doubt" | "writes"> | undefined;
}

export class PrimaryMode {
  readonly options: PrimaryOptions;
  readonly election: Election;
  /** Undefined without voters. */
  readonly oneHistory: OneHistory | undefined;
  /** See `Primary`. */
  whyCutOff: string | undefined;
  readonly #deps: PrimaryModeDeps;
  readonly #beatMs: number;
  /** A new node that knows no members waits until then. It may have lost its disk, and its members will call. */
  readonly #startMs: number;
  /** The first connections of a process are slow, so until then silence does not count against a peer that has never answered. */
  readonly #warmMs: number;
  readonly #byMember = new WeakMap<ClusterMember, ElectionPeer>();
  /** When this node could last send heartbeats. None leaves a node whose disk hangs, so to its peers that is a pause too. */
  #activeMs: number;
  /** This node's state when it built its last heartbeat. It is durable once the batch of that time is. */
  #latest: Stored | undefined;
  #durable: Stored | undefined;
  #durableStanding: Standing = { point: undefined, doubt: undefined };
  /** Since when the claim or the list has differed from the durable one. */
  #unsavedMs: number | undefined;
  readonly #lag = new Lag();
  /** The batch that the storage is writing. */
  #writing: { readonly sinceMs: number; readonly stored: Stored | undefined; readonly standing: Standing } | undefined;
  #recorded: Saved;
  readonly #fence: TimestampFence;
  /** When this node last had a claim or followed one. */
  #claimedMs: number;
  /** A voter without whose disk no quorum has space for new values. */
  #fullVoter: string | undefined;
  #nextBeatMs = -Infinity;
  #number = 0;
  /** The state that all peers were last sent. */
  #published = "";

  constructor(deps: PrimaryModeDeps, { monotonicMs }: Now) {
    this.options = deps.options;
    this.election = new Election(deps, (nowMs) => this.#isSaving(nowMs), monotonicMs);
    this.#deps = deps;
    this.oneHistory =
      deps.voters === undefined || deps.voters.isOlder === true ? undefined : new OneHistory(this.election, deps, deps.random);
    this.#beatMs = Math.min(BEAT_MS_MAX, leaseMsOf(deps.options.failoverMs, deps.voters !== undefined) / BEATS_PER_LEASE);
    this.#recorded = this.#toSave;
    this.#fence = new TimestampFence(deps.copy.store, leaseMsOf(deps.options.failoverMs, true));
    this.#startMs = monotonicMs + (deps.copy.store.context.isEmpty ? 2 * this.#beatMs : 0);
    this.#warmMs = monotonicMs + 2 * deps.options.failoverMs;
    this.#activeMs = this.#claimedMs = monotonicMs;
  }

  get pingExtras(): Extras {
    return { primary: this.options, ...this.voterExtras };
  }

  get voterExtras(): VoterExtras | undefined {
    const { voters } = this.election;
    const keepsHistory = this.oneHistory && this.#deps.copy.store.history !== undefined;
    return voters && { hasVoters: true, needsVoters: voters.isInEffect, keepsHistory };
  }

  /** Whether replies may be sent. */
  isSure(nowMs: number): boolean {
    return this.election.serving?.isSure(nowMs) === true && !this.#isPaused(nowMs);
  }

  /** Whether heartbeats may overtake the write batches, so that a slow disk does not look like a dead node. */
  mayOvertake(nowMs: number): boolean {
    return (this.#isCurrent(this.#durable) || this.#isSaving(nowMs)) && this.#writingMs(nowMs) < this.options.failoverMs;
  }

  /** The record that must be durable before the batch that ends now, if it has changed. */
  takeVoterRecord(): VoterRecord | undefined {
    if (this.#isCurrent(this.#recorded)) return undefined;
    this.#recorded = this.#toSave;
    return this.election.voters?.record(this.election.claim);
  }

  /** The batch that ended last is durable. */
  onDurable(): void {
    this.#durable = this.#writing?.stored;
    this.#durableStanding = this.#writing?.standing ?? this.#durableStanding;
    if (this.#isCurrent(this.#durable)) this.#unsavedMs = undefined;
    this.#writing = undefined;
  }

  route(nowMs: number): PrimaryRoute {
    const { serving, followed: leader } = this.election;
    if (serving !== undefined) return !serving.isHolding && this.isSure(nowMs) && !serving.isStalled(nowMs) ? "here" : "wait";
    return leader?.isHeard(nowMs) === true && leader.state?.report?.isHolding === false ? "forward" : "wait";
  }

  /** Why a write must not begin now. */
  refusalOf(addedBytes: number, nowMs: number): ConcordError | undefined {
    if (this.route(nowMs) !== "here") return new ConcordError("elsewhere", "this node does not serve as the primary now; nothing was done");
    return this.#fullVoter !== undefined && addedBytes > 0 ? diskFull(this.#fullVoter) : undefined;
  }

  /** With one history: whether the member's running process has stored this point, or a later one under the same claim. */
  hasStored(member: ClusterMember, point: Point): boolean {
    const peer = this.#byMember.get(member);
    return peer?.state?.instance === member.instance && isUnder(peer.point, point) && peer.point.position >= point.position;
  }

  status(nowMs: number): PrimaryStatus {
    const { election, options } = this;
    const { current, followed, serving, voters } = election;
    const peers = this.#peers(nowMs);
    const report = serving?.report(peers, nowMs) ?? followed?.state?.report;
    this.#reviewLags(peers, nowMs);
    const nodes = [this.#deps.self, ...this.#deps.membership.members()];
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
      voters: voters && votersStatusOf(this.#viewOf(voters, peers, nowMs)),
    };
  }

  onPing({ kind, extras }: Ping, member: ClusterMember, { monotonicMs }: Now): void {
    // A first ping has no extras, whichever version sends it.
    if (kind === "ping" && extras === undefined) return;
    const peer = this.#peerOf(member, monotonicMs);
    peer.options = extras?.primary;
    peer.optionsFrom = member.instance;
    if (kind === "pong") peer.onPong(monotonicMs);
  }

  onHeartbeat(from: string, heartbeat: Heartbeat, now: Now): Output[] {
    const { kind, exchange, state, extras } = heartbeat;
    const nowMs = now.monotonicMs;
    const peer = this.#peerAt(from, nowMs);
    if (peer !== undefined) this.election.onVoterState(heartbeat);
    if (kind === "heartbeat-ack") {
      const sent = peer?.onAnswer(heartbeat, nowMs);
      const leader = this.election.serving;
      const isFollower = state.role === "follower" && !this.election.isStranger({ history: historyIn(extras ?? {}), state });
      if (sent !== undefined && leader !== undefined && isFollower && sameClaim(state.claim, leader.claim))
        leader.onPromise(peer!, { ...sent, held: this.#pointHeld(extras, leader.claim) ?? sent.held }, nowMs);
      return [];
    }
    if (peer?.state?.instance === state.instance) peer.update(heartbeat);
    // The peer is back, so it is asked at once.
    if (peer?.isReached(nowMs) === false && nowMs - peer.askedMs >= this.#beatMs) peer.askedMs = -Infinity;
    if (peer !== undefined) this.#fence.onHeartbeat(peer, this.election.claim);
    // The answer already accepts a new claim.
    const outputs = this.decide(now);
    this.election.onAsked(state.instance, nowMs);
    const news = this.#news(this.#peers(nowMs), nowMs);
    return [...outputs, { type: "reply", message: this.#heartbeat("heartbeat-ack", exchange, news, now) }];
  }

  /** Runs `deliver`, which passes the acknowledgement to the pusher. It confirms only if its sender had accepted no other claim. */
  onPushAck(from: string, { extras }: PushAck, { monotonicMs }: Now, deliver: () => Output[]): Output[] {
    const { pusher } = this.#deps.copy;
    const before = pusher.confirmedBy(from);
    const outputs = deliver();
    const [leader, peer, pushed] = [this.election.serving, this.#peerAt(from, monotonicMs), pusher.confirmedBy(from)];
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
    this.election.checkLosses();
    if (this.#isPaused(nowMs)) return [];
    if (this.mayOvertake(nowMs)) this.#activeMs = nowMs;
    const isWriting = this.#deps.isWriting();
    // Followers cannot confirm what this node itself holds up.
    if (isWriting || this.#writingMs(nowMs) >= this.#beatMs) this.election.serving?.extendWait(nowMs);
    const peers = this.#peers(nowMs);
    // A handover in the middle of a write would count that write as confirmed.
    const outputs = isWriting || (peers.length === 0 && nowMs < this.#startMs) ? [] : this.#elect(peers, now);
    if (!this.#isCurrent(this.#durable)) this.#unsavedMs ??= nowMs;
    const news = this.#news(peers, nowMs);
    const text = JSON.stringify(news);
    const isNews = text !== this.#published;
    this.#published = text;
    const isBeat = nowMs >= this.#nextBeatMs - TIMER_SLACK_MS;
    for (const peer of peers) if (this.#isDue(peer, isBeat, isNews, nowMs)) outputs.push(...this.#ask(peer, news, now));
    if (!isBeat) return outputs;
    this.#reviewLags(peers, nowMs);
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
    this.#writing = { sinceMs: nowMs, stored: this.#latest, standing: this.#standing };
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
    if (quorum === undefined) return outputs;
    if (serving !== undefined && serving !== before) this.#fence.pass(peers, now);
    const view = this.#viewOf(quorum, peers, now.monotonicMs);
    const hasQuorum = quorum.isQuorum(view.reached);
    const withSpace = view.reached.filter(({ voter }) => voter?.hasSpace === true);
    const full = hasQuorum && !quorum.isQuorum(withSpace) ? view.reached.find((peer) => !withSpace.includes(peer)) : undefined;
    this.#fullVoter = full?.member.name;
    this.whyCutOff = this.#reviewReach(view, hasQuorum, now.monotonicMs);
    return outputs;
  }

  #reviewReach(view: VotersView, hasQuorum: boolean, nowMs: number): string | undefined {
    if (this.election.role(nowMs) !== "searching") {
      this.#claimedMs = nowMs;
      return;
    }
    const isLong = nowMs - this.#claimedMs >= 2 * this.options.failoverMs;
    if (hasQuorum) return isLong ? whyNoPrimary(view) : undefined;
    return isLong || this.whyCutOff !== undefined || !isAnyAwaited(view.peers, nowMs) ? whyNoQuorum(view) : undefined;
  }

  #viewOf(voters: Voters, peers: readonly ElectionPeer[], nowMs: number): VotersView {
    const { election } = this;
    const own = { ownName: this.#deps.self.name, discardedWrites: this.oneHistory?.discardedWrites ?? 0 };
    const strangers = peers.filter((peer) => peer.isReached(nowMs) && election.isStranger(peer));
    return {
      ...own,
      voters,
      peers,
      reached: election.reachedOf(peers, nowMs),
      primaryName: election.current?.name,
      strangers: strangers.map((peer) => ({ ...peer.named, why: whyStranger(this.#deps.copy.store.lineage, peer) })),
      hasSpace: this.#hasSpace,
      isInDoubt: this.#deps.copy.store.history?.doubt !== undefined,
      behindOf: (peer) => this.#behindOf(peer, nowMs),
    };
  }

  /** The last durable point of the primary. Undefined without one history, and during a takeover. */
  get #primaryPoint(): Point | undefined {
    const { followed, serving, claim } = this.election;
    const point = serving === undefined ? followed?.point : this.#durableStanding.point;
    return isUnder(point, claim) ? point : undefined;
  }

  #reviewLags(peers: readonly ElectionPeer[], nowMs: number): void {
    const primary = this.#primaryPoint;
    if (primary === undefined) return;
    this.#lag.update(this.#durableStanding.point, primary, nowMs);
    for (const { lag, point } of peers) lag.update(point, primary, nowMs);
  }

  /** How many writes the peer lacks, or this node. Undefined if it keeps up with the primary, or if there is none. */
  #behindOf(peer: ElectionPeer | undefined, nowMs: number): number | undefined {
    if (this.#primaryPoint === undefined || (peer?.lag ?? this.#lag).hasAllUntil(nowMs - this.options.failoverMs)) return undefined;
    const writesOf = (node: ElectionPeer | undefined): number => (node === undefined ? this.#writes : (node.copy?.writes ?? NaN));
    // Version 0.7.0 gives no number.
    return Math.max(0, writesOf(this.election.followed) - writesOf(peer)) || 0;
  }

  get #writes(): number {
    const { count, gone } = this.#deps.copy.store.tally;
    return count + gone;
  }

  get #hasSpace(): boolean {
    return !isNearlyFull(this.#deps.copy.store.reader) && this.oneHistory?.lacksSpace !== true;
  }

  get #standing(): Standing {
    const { history } = this.#deps.copy.store;
    return { point: history?.point, doubt: history?.doubt };
  }

  /** Whether a new record takes so long that the heartbeats go on with the old one. The peers would otherwise give up on this node. */
  #isSaving(nowMs: number): boolean {
    if (this.oneHistory === undefined || this.#durable === undefined || this.#isCurrent(this.#durable)) return false;
    const unsavedMs = nowMs - (this.#unsavedMs ?? nowMs);
    return unsavedMs >= this.#beatMs && unsavedMs < SYNCS_PER_RECORD * this.options.failoverMs;
  }

  get #toSave(): Saved {
    return { claim: this.election.claim, revision: this.election.voters?.revision };
  }

  #isCurrent(saved: Saved | undefined): boolean {
    return saved?.claim === this.election.claim && saved.revision === this.election.voters?.revision;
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
    return [...ping, { type: "send", to: member.address, message: this.#heartbeat("heartbeat", exchange, news, now) }];
  }

  #news(peers: readonly ElectionPeer[], nowMs: number): News {
    const { voters, released } = this.election;
    const state = this.election.state(peers, nowMs);
    if (voters === undefined) return { state, voter: undefined, copy: undefined };
    const { announced: history, isRestored } = this.#deps.copy.store.lineage;
    const isSaving = this.#isSaving(nowMs);
    const copy = this.oneHistory && { history, isRestored, needsRoom: this.oneHistory.needsRoom, released, isSaving };
    const news = { state, voter: this.#voterState, copy };
    return isSaving ? asDurable(news, this.#durable!, voters) : news;
  }

  get #voterState(): News["voter"] {
    const { voters, admissions } = this.election;
    if (voters === undefined) return undefined;
    const { wanted, list, counts, losses } = voters;
    return { name: this.#deps.self.name, wanted, list, counts, losses, hasSpace: this.#hasSpace, admissions };
  }

  #heartbeat(kind: Heartbeat["kind"], exchange: number, news: News, now: Now): Heartbeat {
    const { state, voter, copy } = news;
    const stored = { summary: this.#deps.copy.store.summary(), leaseMs: this.election.voters?.leaseMs };
    this.#latest = { ...this.#toSave, ...stored, voter: copy?.isSaving === true ? this.#voterState : voter };
    // An equal summary counts as a copy, so one that overtakes the batches must be durable already.
    const { summary } = this.mayOvertake(now.monotonicMs) ? this.#durable! : this.#latest;
    // The same holds for a point, and the middle of a write is none.
    const { point, doubt } = this.mayOvertake(now.monotonicMs) || this.#deps.isWriting() ? this.#durableStanding : this.#standing;
    const hasOneHistory = this.oneHistory && voter?.list?.hasOneHistory === true;
    const report = copy && { ...copy, doubt, writes: this.#writes };
    const extras = voter && { voter: { ...voter, clockMs: this.#fence.clockMs(now) }, hasOneHistory, point, copy: report };
    return { kind, exchange, state: { ...state, number: ++this.#number }, summary, ...(extras && { extras }) };
  }

  #peers(nowMs: number): ElectionPeer[] {
    return this.#deps.membership.members().flatMap((member) => (member.leadsToSelf ? [] : this.#peerOf(member, nowMs)));
  }

  #peerAt(address: string, nowMs: number): ElectionPeer | undefined {
    const member = this.#deps.membership.find(address);
    return member && this.#peerOf(member, nowMs);
  }

  #peerOf(member: ClusterMember, nowMs: number): ElectionPeer {
    let peer = this.#byMember.get(member);
    if (peer === undefined)
      this.#byMember.set(member, (peer = new ElectionPeer(member, this.options.failoverMs, Math.max(nowMs, this.#warmMs))));
    return peer;
  }
}

/** The news without what is not synced yet. A node with a new vote promises nothing, and neither does one with a longer lease. */
function asDurable({ state, copy }: News, durable: Stored, { counts, leaseMs = 0 }: Voters): News {
  const hasSameVote = state.claim === durable.claim && (state.role !== "follower" || leaseMs <= (durable.leaseMs ?? 0));
  return {
    state: hasSameVote ? state : { ...state, claim: durable.claim, role: "searching", report: undefined },
    voter: { ...durable.voter!, counts: durable.voter!.counts && counts },
    copy: { ...copy!, released: [] },
  };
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
