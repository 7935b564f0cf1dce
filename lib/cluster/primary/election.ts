/**
 * Decides this node's role from what the heartbeats show. As in Raft, a node is a follower, a candidate or the leader, which users know as
 * the primary. A claim is a term with its candidate, and accepting it is a vote. What differs with a quorum is in election-rules.ts.
 *
 *     follower ──► candidate ──► leader
 *        ▲─────────────┴───────────┘
 */
import { ConcordError } from "../../core/errors.ts";
import type { Output } from "../../core/interface/output.ts";
import type { PrimaryCause, PrimaryEvent, PrimaryNode, PrimaryRole } from "../../core/interface/primary.ts";
import { isNearlyFull } from "../../core/rows/disk-space.ts";
import type { Now } from "../../core/ports.ts";
import { invariant, known } from "../../core/history/invariant.ts";
import { compareClaims, NOBODY, sameClaim, type Claim, type ElectionState } from "../../core/wire/heartbeat.ts";
import type { Heartbeat } from "../../core/wire/message.ts";
import type { Campaign, ElectionDeps, ElectionRules, View } from "./election-rules.ts";
import { answer, Handover } from "./handover.ts";
import { LastPrimary } from "./last-primary.ts";
import { LeaderState } from "./leader-state.ts";
import { historyIn, type ElectionPeer, type Reached } from "./peer.ts";
import {
  bestOf,
  compareStrength,
  contenderOf,
  followerOfUnreached,
  highestOf,
  PRIORITY,
  strongestClaimant,
  type Strength,
} from "./ranking.ts";
import { Splits } from "./splits.ts";
import { leaseMsOf, Vote } from "./vote.ts";
import { Admissions } from "./voters/admissions.ts";
import { HistoryStart } from "./voters/conversion.ts";
import { Strangers } from "./voters/strangers.ts";
import { Voters } from "./voters/voters.ts";
import { RulesWithQuorum } from "./voters/with-quorum.ts";
import { RulesWithoutQuorum } from "./without-quorum.ts";
import { REFUSED } from "../../core/interface/problems.ts";

/** `of`: the node whose claim it has accepted, until that node resigns or falls silent. */
type Follower = { readonly is: "follower"; readonly of?: ElectionPeer };
type Candidate = { readonly is: "candidate"; readonly campaign: Campaign };
type Leader = {
  readonly is: "leader";
  readonly state: LeaderState;
  /** It has won by merging the copies of its voters. */
  readonly hasMerged: boolean;
  /** Only on a node that was started with voters. */
  readonly duties: { readonly admissions: Admissions; readonly historyStart: HistoryStart } | undefined;
  /** Since when it has known of a higher claim. */
  outbidMs?: number | undefined;
};

/** A node that has failed in the role ranks last for this many failover times, so that each other voter gets its turn. */
const DEMOTION_FACTOR = 10;

export class Election {
  readonly splits: Splits;
  readonly lastPrimary: LastPrimary;
  readonly voters: Voters | undefined;
  readonly strangers: Strangers | undefined;
  current: PrimaryNode | undefined;
  /** Of the last two terms in which this node led. A request may outlast the term in which it began. */
  leaderStates: readonly LeaderState[] = [];
  /** See `Primary`. */
  depositions = 0;
  /** Every handover waits until this returns true, whatever has begun it. The server sets it (lib/api/commands/client-pause.ts). */
  pauseClients = (): boolean => true;
  readonly #deps: ElectionDeps;
  readonly #vote: Vote;
  readonly #withoutQuorum: ElectionRules;
  readonly #withQuorum: ElectionRules | undefined;
  #role: Follower | Candidate | Leader = { is: "follower" };
  #cause: PrimaryCause = "election";
  /** The last primary that served. */
  #announced: PrimaryNode | undefined;
  #handover: Handover | undefined;
  #isRetired = false;
  /** This node held every acknowledged write when it last knew a primary. */
  #isCurrent = false;
  /** It will not claim, so the others must not wait for it. */
  #abstains = false;
  #demotedUntilMs = -Infinity;
  readonly #outputs: Output[] = [];

  /** `isSaving`: this node's heartbeats go on with an older vote, until the new one is synced. */
  constructor(deps: ElectionDeps, isSaving: (nowMs: number) => boolean, nowMs: number) {
    const { self, options, copy } = deps;
    const record = deps.voters?.record;
    const stored = [deps.stored, record].map((one) => ({ term: one?.term ?? 0, id: one?.primary ?? NOBODY, instance: NOBODY }));
    this.#deps = deps;
    // A voter has forgotten its promises, and may have made them with another failover time.
    const promisedMs = record === undefined ? -Infinity : (record.leaseMs ?? leaseMsOf(options.failoverMs, true));
    this.#vote = new Vote(highestOf(stored), nowMs + promisedMs);
    this.splits = new Splits(self.name);
    if (this.claim.id === self.id && record === undefined) this.splits.servedUntilMs = copy.store.latestMs;
    this.lastPrimary = new LastPrimary(self.id, deps.stored?.members ?? [], options.failoverMs, nowMs);
    const emit = (...outputs: Output[]): void => {
      this.#outputs.push(...outputs);
    };
    this.#withoutQuorum = new RulesWithoutQuorum({ ...deps, lastPrimary: this.lastPrimary, splits: this.splits, emit });
    if (deps.voters === undefined) return;
    this.voters = new Voters(self, deps.voters);
    this.strangers = new Strangers(copy.store.lineage, () => this.claim);
    this.#withQuorum = new RulesWithQuorum({ ...deps, voters: this.voters, strangers: this.strangers, emit, isSaving });
  }

  /** A folder that has run without voters goes on so until it learns a list. It never goes back. */
  get #rules(): ElectionRules {
    return this.quorum === undefined ? this.#withoutQuorum : known(this.#withQuorum, "a node with a list was started with voters");
  }

  get claim(): Claim {
    return this.#vote.claim;
  }

  /** The voters, if this node needs a majority of them. */
  get quorum(): Voters | undefined {
    return this.voters?.list === undefined ? undefined : this.voters;
  }

  get followed(): ElectionPeer | undefined {
    return this.#role.is === "follower" ? this.#role.of : undefined;
  }

  get serving(): LeaderState | undefined {
    return this.#role.is === "leader" ? this.#role.state : undefined;
  }

  /** The repairs of this node, while it is a candidate that merges. */
  get merge(): Campaign["catchUp"] {
    return this.#role.is === "candidate" ? this.#role.campaign.catchUp : undefined;
  }

  get hasMerged(): boolean {
    return this.#role.is === "leader" && this.#role.hasMerged;
  }

  get admissions(): Admissions | undefined {
    return this.#role.is === "leader" ? this.#role.duties?.admissions : undefined;
  }

  role(nowMs: number): PrimaryRole {
    if (this.#role.is !== "follower") return this.#role.is === "leader" ? "primary" : "candidate";
    return this.followed?.isHeard(nowMs) === true ? "follower" : "searching";
  }

  state(peers: readonly ElectionPeer[], nowMs: number): Omit<ElectionState, "number"> {
    return {
      instance: this.#deps.self.instance,
      role: this.role(nowMs),
      claim: this.claim,
      cause: this.#cause,
      priority: this.#priority(nowMs),
      successor: this.#handover?.successor ?? NOBODY,
      report: this.serving?.report(peers, nowMs),
      split: this.splits.all.at(-1),
    };
  }

  reachedOf(peers: readonly ElectionPeer[], nowMs: number): Reached[] {
    return peers.filter((peer): peer is Reached => peer.isReached(nowMs) && this.#rules.takesPart(peer));
  }

  /** This node answers a heartbeat of that process. As its follower, it thereby promises to accept no other claim for one lease. */
  onAsked(instance: string, nowMs: number): void {
    const { followed } = this;
    if (followed?.isHeard(nowMs) !== true || instance !== this.claim.instance) return;
    this.#vote.promise(followed, nowMs + leaseMsOf(this.#deps.options.failoverMs, followed.voter?.list !== undefined));
  }

  /** A claim does not outlast the list under which it was made. */
  onVoterState({ state, extras = {} }: Heartbeat): void {
    const { voters } = this;
    const { voter: theirs, hasOneHistory, copy } = extras;
    if (voters === undefined || theirs === undefined) return;
    const history = historyIn(extras);
    const isRestoredVoter = copy?.isRestored === true && voters.names.includes(theirs.name);
    if (isRestoredVoter && history !== undefined) this.#deps.copy.store.lineage.onRestoredPeer(history);
    if (this.strangers?.includes({ history, state }) === true) return;
    const term = voters.list?.term;
    const hadOneHistory = voters.hasOneHistory;
    voters.merge(theirs, hasOneHistory);
    if (voters.list?.term === term && voters.hasOneHistory === hadOneHistory) return;
    this.lastPrimary.forget();
    this.#stepDown("the voters have changed");
  }

  /** Nor does it outlast a loss of data. */
  checkLosses(): void {
    if (this.quorum?.onLosses(this.#deps.copy.store.losses) === true) this.#stepDown("its disk has damaged some writes");
  }

  observe(outputs: Output[]): Output[] {
    return this.merge?.observe(outputs) ?? outputs;
  }

  retire(): void {
    this.#isRetired = true;
  }

  get isHandingOver(): boolean {
    return this.#handover !== undefined;
  }

  /** The ticket is answered when the handover has ended. */
  handOver(ticket: number, to: ElectionPeer | undefined, nowMs: number): Output[] {
    const running = this.#handover;
    if (running !== undefined && to !== undefined && to !== running.to)
      return [answer(ticket, new ConcordError("unavailable", "another handover is running; try again"))];
    if (running === undefined && this.serving === undefined)
      return [answer(ticket, new ConcordError("elsewhere", "this node is not the primary"))];
    const whyNot = to && this.#rules.whyIneligible(to.member.name);
    if (whyNot !== undefined) return [answer(ticket, new ConcordError("invalid", whyNot))];
    this.#handover ??= new Handover(to ?? "best-follower", this.#deps.options.failoverMs, nowMs);
    this.#handover.tickets.push(ticket);
    return [];
  }

  /** Applies the rules until the role is stable. */
  decide(peers: readonly ElectionPeer[], now: Now): Output[] {
    const view = { peers, reached: this.reachedOf(peers, now.monotonicMs), now, nowMs: now.monotonicMs };
    this.#report(...this.splits.review(view.reached, now.wallMs));
    this.#vote.review(!this.#rules.maySplit);
    for (let role: Follower | Candidate | Leader | undefined; role !== this.#role;) {
      const isFollowing = this.followed !== undefined;
      // A node that has just begun to follow keeps its answer for this decision.
      if (role === undefined || !isFollowing) this.#abstains = this.#rules.abstains(view, isFollowing);
      role = this.#role;
      if (role.is === "leader") this.#asLeader(role, view);
      else if (role.is === "candidate") this.#asCandidate(role, view);
      else if (role.of !== undefined) this.#asFollower(role.of, view);
      else this.#search(view);
    }
    this.#recordLease(view.nowMs);
    const primary = this.followed?.state?.report === undefined ? this.serving && "self" : this.followed;
    const replies = this.#handover?.review(primary, peers, view.nowMs);
    if (replies !== undefined) this.#handover = undefined;
    this.#report(...(this.voters?.takeEvents() ?? []));
    return [...this.#outputs.splice(0), ...(replies ?? [])];
  }

  /** A longer lease is recorded before it is promised, and a shorter one when it covers the rest of the earlier promise. */
  #recordLease(nowMs: number): void {
    const { voters } = this;
    if (voters === undefined) return;
    const recordedMs = voters.leaseMs ?? 0;
    const ownMs = leaseMsOf(this.#deps.options.failoverMs, true);
    if (ownMs > recordedMs && this.current !== undefined) voters.setLease(ownMs);
    if (ownMs < recordedMs && !this.#vote.isBound(nowMs + ownMs)) voters.setLease(ownMs);
  }

  #priority(nowMs: number): number {
    const { self, copy } = this.#deps;
    if (this.#isRetired || copy.isFrozen || this.#rules.whyIneligible(self.name) !== undefined) return PRIORITY.never;
    if (this.#abstains && this.#role.is === "follower") return PRIORITY.never;
    if (nowMs < this.#demotedUntilMs || isNearlyFull(copy.store.reader)) return PRIORITY.last;
    if (this.#isCurrent) return PRIORITY.current;
    return copy.store.context.isEmpty ? PRIORITY.empty : PRIORITY.behind;
  }

  #asFollower(leader: ElectionPeer, view: View): void {
    const { peers, nowMs } = view;
    if (leader.isSilent(nowMs) || !peers.includes(leader)) {
      const why = leader.isRefusing ? REFUSED.why : `no answer for ${this.#deps.options.failoverMs / 1000} s`;
      this.#report({ kind: "primary-lost", primary: leader.named, why });
      return this.#becomeFollower();
    }
    if (!leader.holds(this.claim) || !this.#rules.takesPart(leader)) return this.#becomeFollower();
    // After a pause of this node, the leader may be long gone.
    if (!leader.isReached(nowMs)) return this.#followStrongest(view);
    const { report, cause } = leader.state;
    if (report === undefined) return;
    this.#isCurrent = report.copies.includes(this.#deps.self.id);
    if (report.hasSecondCopy) this.#demotedUntilMs = -Infinity;
    this.#announce(cause);
  }

  /** Follows a claim, or makes one if it is the best node to do so. */
  #search(view: View): void {
    const { reached, nowMs } = view;
    if (this.#rival(view) !== undefined) return this.#followStrongest(view);
    if (this.#rules.awaitsPeer(this.claim, view)) return;
    if (this.#vote.isBound(nowMs) || reached.some(({ state }) => state.role === "follower")) return;
    const { id, instance } = this.#deps.self;
    const own = { id, instance, priority: this.#priority(nowMs) };
    const successors = [this.#handover?.successor ?? NOBODY, ...reached.map(({ state }) => state.successor)];
    // The others may still wait for the last primary.
    const contenders = this.lastPrimary.isOverruled ? [] : reached.map(contenderOf);
    if (bestOf([own, ...contenders], successors) !== own) return;
    if (successors.includes(instance)) this.#becomeCandidate("handover", view);
    else this.#becomeCandidate(this.#announced === undefined ? "election" : "takeover", view);
  }

  #followStrongest(view: View): void {
    const leader = this.#rival(view)?.peer;
    if (leader === undefined) return;
    this.#rules.onClaimant(this.claim, leader.state, view);
    if (!this.#vote.mayAccept(leader.state.claim, view.nowMs)) return;
    const { claim } = leader.state;
    this.#accept(claim);
    if (this.leaderStates.at(-1)?.end === "deposed") this.depositions++;
    this.#role = { is: "follower", of: leader };
    this.current = { ...leader.named, term: claim.term, id: claim.id, isSelf: false };
  }

  #asCandidate({ campaign }: Candidate, view: View): void {
    const { reached, nowMs } = view;
    const isBeaten = this.#beatenBy(view, -1) !== undefined || followerOfUnreached(reached, this.#deps.self.instance) !== undefined;
    if (isBeaten || this.#priority(nowMs) === PRIORITY.never || !campaign.isPossible(view)) return this.#becomeFollower();
    if (this.#isOutbid(view)) return this.#becomeCandidate(this.#cause, view);
    // An outdated vote must not complete the votes of all voters: the next disk under that name may hold the only copy of a write.
    const votes = reached.filter((peer) => sameClaim(peer.state.claim, this.claim) && this.quorum?.isOutdated(peer) !== true);
    const progress = campaign.review(votes, view);
    switch (progress.is) {
      case "won":
        return this.#becomeLeader(campaign, progress.votes, view);
      case "hopeless":
        return this.#giveUp(progress.why, nowMs);
      case "pending":
        // An undo may have found damage.
        return this.checkLosses();
    }
  }

  #asLeader(leader: Leader, view: View): void {
    const { state, duties } = leader;
    const { peers, now, nowMs } = view;
    const winner = this.#winnerOver(state, view);
    if (winner !== undefined) return this.#yieldTo(winner.state, state, view);
    const hasRival = this.#rival(view) !== undefined;
    leader.outbidMs = !hasRival && this.#isOutbid(view) ? (leader.outbidMs ?? nowMs) : undefined;
    const isContested = hasRival || leader.outbidMs !== undefined;
    // The review may let the primary go on alone, which must not happen beside a rival.
    if (!isContested || !this.#rules.maySplit) this.#report(...state.review(peers, now));
    const why = state.whyUnsupported(nowMs);
    if (why !== undefined) return this.#giveUp(why, nowMs);
    const start = isContested || this.#handover !== undefined ? undefined : duties?.historyStart.review(view);
    if (start === "holding") return;
    if (start === "begun") return this.#becomeCandidate("election", view);
    const awaitsList = !hasRival && duties?.admissions.review(peers, nowMs) === true;
    if (awaitsList) this.#deps.copy.pusher.hurry(peers.length, now);
    const successor = this.#successor(state, view);
    state.isHolding = successor !== undefined || leader.outbidMs !== undefined || awaitsList;
    if (leader.outbidMs !== undefined) this.#renew(state, leader.outbidMs, view);
    else if (successor !== undefined) this.#transferTo(successor, state, view);
  }

  /** A stronger claimant. Where two primaries can serve, one without followers also gives way to a follower of the other. */
  #winnerOver(state: LeaderState, view: View): Reached | undefined {
    const followers = state.report(view.peers, view.nowMs).followers.length;
    const isUnsupported = followers === 0 && this.#rules.maySplit;
    return this.#beatenBy(view, followers) ?? (isUnsupported ? followerOfUnreached(view.reached, this.#deps.self.instance) : undefined);
  }

  /** Keeps the role under a new term, after the running requests have their replies. */
  #renew(state: LeaderState, sinceMs: number, view: View): void {
    const isSure = state.isSure(view.nowMs);
    if (!state.isDrained && isSure && view.nowMs - sinceMs < this.#deps.options.failoverMs) return;
    state.end = state.isDrained && isSure ? "drained" : "deposed";
    this.#becomeCandidate("merge", view);
  }

  /** The follower to which the role goes as soon as it has everything. A node that cannot go on looks for one by itself. */
  #successor(state: LeaderState, { reached, nowMs }: View): Reached | undefined {
    const priority = this.#priority(nowMs);
    if (this.#handover === undefined && priority > PRIORITY.last) return undefined;
    const copies = reached.filter((peer) => state.confirmedBy(peer, nowMs) >= 0 && (this.#handover?.isMeantFor(peer) ?? true));
    const best = bestOf(copies.map((peer) => ({ ...contenderOf(peer), peer })));
    if (best === undefined || (this.#handover === undefined && best.priority <= priority)) return undefined;
    this.#handover ??= new Handover("best-follower", this.#deps.options.failoverMs, nowMs);
    if (this.pauseClients()) return best.peer;
    this.#handover.postpone(nowMs);
    return undefined;
  }

  #transferTo(successor: Reached, state: LeaderState, { peers, now, nowMs }: View): void {
    const { pusher } = this.#deps.copy;
    pusher.hurry(peers.length, now);
    if (state.confirmedBy(successor, nowMs) < pusher.position || !state.isDrained) return;
    known(this.#handover, "a successor belongs to a handover").successor = successor.state.instance;
    state.end = "drained";
    this.#becomeFollower();
  }

  /** `other`: the state of the other claimant, or of its follower. */
  #yieldTo(other: ElectionState, state: LeaderState, view: View): void {
    this.#isCurrent = false;
    this.#becomeFollower();
    const claim = this.#rules.onYielded(state, other, view);
    if (claim !== undefined) this.#accept(claim);
  }

  /** The strongest claimant among the peers. */
  #rival({ reached }: View): (Strength & { readonly peer: Reached }) | undefined {
    return strongestClaimant(reached, { id: this.#deps.self.id, claim: this.claim }, this.#rules.maySplit);
  }

  #beatenBy(view: View, followers: number): Reached | undefined {
    const rival = this.#rival(view);
    const own = { claim: this.claim, followers: this.#rules.maySplit ? followers : 0 };
    return rival !== undefined && compareStrength(rival, own) > 0 ? rival.peer : undefined;
  }

  /** A peer has known a higher claim, which has ended. It cannot accept this one, and may hold writes that were made under the other. */
  #isOutbid({ reached }: View): boolean {
    return reached.some(({ state }) => state.role === "searching" && compareClaims(state.claim, this.claim) > 0);
  }

  #becomeFollower(): void {
    const { serving } = this;
    if (serving !== undefined) serving.end ??= "deposed";
    this.#role = { is: "follower" };
    this.current = undefined;
  }

  #becomeCandidate(cause: PrimaryCause, view: View): void {
    const { reached } = view;
    const { self, copy } = this.#deps;
    // A point may have outlasted the record of its claim.
    const points = [copy.store.history?.point, ...reached.map(({ point }) => point)].map((point) => point?.term ?? 0);
    const term = 1 + Math.max(this.claim.term, this.voters?.list?.term ?? 0, ...points, ...reached.map(({ state }) => state.claim.term));
    const campaign = this.#rules.campaign(this.claim, term, view);
    this.#accept({ term, id: self.id, instance: self.instance });
    this.#cause = cause;
    this.#role = { is: "candidate", campaign };
    this.current = { name: self.name, address: self.address, term, id: self.id, isSelf: true };
  }

  #becomeLeader({ catchUp }: Campaign, votes: readonly Reached[], view: View): void {
    const { self, copy, options } = this.#deps;
    const { store, pusher } = copy;
    invariant(this.claim.instance === self.instance, "a node leads only under its own claim");
    // To a node that looks for a split, a renewed claim continues the last one.
    const renewed = this.#cause === "merge" ? this.leaderStates.at(-1) : undefined;
    const state = new LeaderState(this.claim, pusher, options.failoverMs, renewed?.sinceMs ?? Math.round(view.now.wallMs), view.now);
    this.#rules.onElected(state, view);
    // A follower with equal data needs no repair before it counts.
    for (const peer of votes) if (peer.isEqualTo(store.summary())) pusher.onCompared(peer.member, true);
    this.leaderStates = [...this.leaderStates.slice(-1), state];
    this.#role = { is: "leader", state, hasMerged: catchUp !== undefined, duties: this.#dutiesOf(state, view.nowMs) };
    this.#isCurrent = true;
    this.#demotedUntilMs = -Infinity;
    this.splits.servedUntilMs = undefined;
    store.foreignRows.rewind();
    this.#announce(this.#cause);
  }

  #dutiesOf(leader: LeaderState, nowMs: number): Leader["duties"] {
    const { voters } = this;
    if (voters === undefined) return undefined;
    const { self, copy, options } = this.#deps;
    const admissions = new Admissions(self, voters, leader, copy.pusher);
    return { admissions, historyStart: new HistoryStart({ copy, options, voters, leader, admissions }, nowMs) };
  }

  #stepDown(why: string): void {
    if (this.#role.is === "follower") return;
    this.#report({ kind: "primary-resigned", why });
    this.#becomeFollower();
  }

  #giveUp(why: string, nowMs: number): void {
    this.#demotedUntilMs = nowMs + DEMOTION_FACTOR * this.#deps.options.failoverMs;
    this.#stepDown(why);
  }

  #accept(claim: Claim): void {
    if (compareClaims(claim, this.claim) > 0) this.#outputs.push(...this.#deps.storeClaim(claim.term, claim.id));
    this.lastPrimary.forget();
    this.#vote.accept(claim);
  }

  #announce(why: PrimaryCause): void {
    const primary = known(this.current, "a leader or its follower knows the primary");
    const previous = this.#announced;
    if (primary.term === previous?.term && primary.id === previous.id) return;
    this.#announced = primary;
    this.#report({ kind: "primary-changed", primary, previous, why });
  }

  #report(...events: PrimaryEvent[]): void {
    for (const event of events) this.#outputs.push({ type: "event", event });
  }
}
