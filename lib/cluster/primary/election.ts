/**
 * Decides this node's role from what the heartbeats show. As in Raft, a node is a follower, a candidate or the leader, which users know as
 * the primary. A claim is a term with its candidate, and accepting it is a vote. PROTOCOL.md gives the rules, and VOTERS.md those of a quorum.
 *
 *     follower ──► candidate ──► leader
 *        ▲─────────────┴───────────┘
 */
import { ConcordError } from "../../core/errors.ts";
import type { Output } from "../../core/interface/output.ts";
import type { PrimaryCause, PrimaryEvent, PrimaryNode, PrimaryOptions, PrimaryRole } from "../../core/interface/primary.ts";
import type { VoterOptions } from "../../core/interface/voters.ts";
import type { Now } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { isNearlyFull } from "../../core/rows/disk-space.ts";
import type { History } from "../../core/store/history.ts";
import type { Lineage } from "../../core/store/lineage.ts";
import type { Store } from "../../core/store/store.ts";
import { compareClaims, NOBODY, sameClaim, type Claim, type ElectionState } from "../../core/wire/heartbeat.ts";
import type { Remembered } from "../../core/wire/member-gossip.ts";
import type { Heartbeat } from "../../core/wire/message.ts";
import type { Admission } from "../../core/wire/voter-state.ts";
import type { Self } from "../membership/pinger.ts";
import { damageFound, type Puller } from "../repair/puller.ts";
import type { Pusher } from "../push/pusher.ts";
import { Admissions } from "./admissions.ts";
import { CatchUp } from "./catch-up.ts";
import { answer, Handover } from "./handover.ts";
import { HistoryStart, type StartStep } from "./history-start.ts";
import { LastPrimary } from "./last-primary.ts";
import { LeaderState } from "./leader-state.ts";
import { historyIn, isAnyAwaited, SLOW_FACTOR, type ElectionPeer, type Reached } from "./peer.ts";
import {
  bestOf,
  compareStrength,
  contenderOf,
  followerOfUnreached,
  hasWon,
  PRIORITY,
  strongestClaimant,
  wayToWin,
  type OwnCopy,
  type Strength,
  type WayToWin,
} from "./rules.ts";
import { Splits } from "./splits.ts";
import { isStranger } from "./strangers.ts";
import { leaseMsOf, Vote } from "./vote.ts";
import { Voters } from "./voters.ts";

export interface ElectionDeps {
  readonly self: Self;
  readonly options: PrimaryOptions;
  readonly voters: VoterOptions | undefined;
  readonly copy: { readonly store: Store; readonly puller: Puller; readonly pusher: Pusher; readonly isFrozen: boolean };
  /** Entries that one step of an undo or a rewind changes. */
  readonly stepEntriesMax: number;
  /** The highest claim of this node's earlier runs. */
  readonly stored: Pick<Remembered, "term" | "primary" | "members"> | undefined;
  readonly storeClaim: (term: number, primary: string) => Output[];
}

/** `of`: the node whose claim it has accepted, until that node resigns or falls silent. */
type Follower = { readonly is: "follower"; readonly of?: ElectionPeer };
/** `supportedMs`: when it last had the votes that it needs. */
type Candidate = {
  readonly is: "candidate";
  readonly way: WayToWin;
  readonly catchUp: CatchUp;
  sinceMs: number;
  supportedMs: number;
};
/** `outbidMs`: since when it has known of a higher claim. */
type Leader = {
  readonly is: "leader";
  readonly way: WayToWin;
  readonly state: LeaderState;
  readonly admissions: Admissions | undefined;
  readonly historyStart: HistoryStart;
  outbidMs?: number | undefined;
};

/** The peers at the time of one decision. */
interface View {
  readonly peers: readonly ElectionPeer[];
  readonly reached: readonly Reached[];
  readonly now: Now;
  readonly nowMs: number;
}

/** A node that has failed in the role ranks last for this many failover times, so that each other voter gets its turn. */
const DEMOTION_FACTOR = 10;

export class Election {
  readonly splits: Splits;
  readonly lastPrimary: LastPrimary;
  readonly voters: Voters | undefined;
  current: PrimaryNode | undefined;
  /** Of the last two terms in which this node led. A request may outlast the term in which it began. */
  leaderStates: readonly LeaderState[] = [];
  /** See `Primary`. */
  depositions = 0;
  readonly #deps: ElectionDeps;
  readonly #isSaving: (nowMs: number) => boolean;
  readonly #vote: Vote;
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
  #outputs: Output[] = [];

  /** `isSaving`: this node's heartbeats go on with an older vote, until the new one is synced. */
  constructor(deps: ElectionDeps, isSaving: (nowMs: number) => boolean, nowMs: number) {
    const { self, options, voters } = deps;
    const stored = [deps.stored, voters?.record].map((one) => ({ term: one?.term ?? 0, id: one?.primary ?? NOBODY, instance: NOBODY }));
    this.#deps = deps;
    this.#isSaving = isSaving;
    this.voters = voters && new Voters(self, voters);
    // A voter has forgotten its promises, and may have made them with another failover time.
    const promisedMs = voters?.record?.leaseMs ?? this.#leaseMs;
    this.#vote = new Vote(stored.sort(compareClaims)[1]!, this.quorum === undefined ? -Infinity : nowMs + promisedMs);
    this.splits = new Splits(self.name);
    if (this.claim.id === self.id && this.quorum === undefined) this.splits.servedUntilMs = deps.copy.store.latestMs;
    this.lastPrimary = new LastPrimary(self.id, deps.stored?.members ?? [], options.failoverMs, nowMs);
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

  get isMerging(): boolean {
    return this.#role.is === "candidate" && this.#role.way === "by-merging";
  }

  /** A merge takes the data of those who have voted for it, and so none of a stranger. */
  mergesFrom(address: string): boolean {
    return this.#role.is === "candidate" && this.#role.catchUp.isSource(address);
  }

  get hasMerged(): boolean {
    return this.#role.is === "leader" && this.#role.way === "by-merging";
  }

  get admissions(): readonly Admission[] {
    return (this.#role.is === "leader" ? this.#role.admissions?.granted : undefined) ?? [];
  }

  /** See `CopyReport`. */
  get released(): readonly string[] {
    return (this.#role.is === "leader" ? this.#role.admissions?.released : undefined) ?? [];
  }

  /** Undefined for a node that knows no history. */
  get #lineage(): Lineage | undefined {
    const { voters, copy } = this.#deps;
    return voters === undefined || voters.isOlder === true ? undefined : copy.store.lineage;
  }

  get #ownCopy(): OwnCopy {
    const { lineage, history } = this.#deps.copy.store;
    return { id: this.#deps.self.id, history: lineage.announced, point: history!.point, doubt: history!.doubt };
  }

  get #leaseMs(): number {
    return leaseMsOf(this.#deps.options.failoverMs, this.quorum !== undefined);
  }

  get #mayStartHistory(): boolean {
    return this.voters?.hasOneHistory === false && this.#deps.voters!.isOlder !== true;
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

  /** Once a list is in effect, a node without one takes no part. Nor does 0.6.0 in a history, or a stranger. */
  reachedOf(peers: readonly ElectionPeer[], nowMs: number): Reached[] {
    return peers.filter((peer): peer is Reached => peer.isReached(nowMs) && this.#takesPart(peer));
  }

  isStranger({ history, state }: Pick<ElectionPeer, "history" | "state">): boolean {
    const own = this.#lineage;
    return own !== undefined && isStranger(own, this.claim, history, state);
  }

  #takesPart(peer: ElectionPeer): boolean {
    const { voter, knowsHistory } = peer;
    if (this.isStranger(peer)) return false;
    return this.voters?.isInEffect !== true || (voter?.list !== undefined && (knowsHistory || !this.voters.hasOneHistory));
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
    if (history !== undefined && copy?.isRestored === true && voters.names.includes(theirs.name)) this.#lineage?.onRestoredPeer(history);
    if (this.isStranger({ history, state })) return;
    const [term, hadOneHistory] = [voters.list?.term, voters.hasOneHistory];
    voters.merge(theirs, hasOneHistory === true && this.#deps.voters!.isOlder !== true);
    if (voters.list?.term !== term || voters.hasOneHistory !== hadOneHistory) this.#stepDown("the voters have changed");
  }

  /** Nor does it outlast a loss of data. */
  checkLosses(): void {
    if (this.quorum?.onLosses(this.#deps.copy.store.losses) === true) this.#stepDown("its disk has damaged some writes");
  }

  observe(outputs: Output[]): Output[] {
    return this.#role.is === "candidate" ? this.#role.catchUp.observe(outputs) : outputs;
  }

  retire(): void {
    this.#isRetired = true;
  }

  /** The ticket is answered when the handover has ended. */
  handOver(ticket: number, to: ElectionPeer | undefined, nowMs: number): Output[] {
    const running = this.#handover;
    if (running !== undefined && to !== undefined && to !== running.to)
      return [answer(ticket, new ConcordError("unavailable", "another handover is running; try again"))];
    if (running === undefined && this.serving === undefined)
      return [answer(ticket, new ConcordError("elsewhere", "this node is not the primary"))];
    if (to !== undefined && this.quorum?.names.includes(to.member.name) === false)
      return [answer(ticket, new ConcordError("invalid", `${to.member.name} is not a voter; name one of ${this.quorum.names.join(", ")}`))];
    (this.#handover ??= new Handover(to, this.#deps.options.failoverMs, nowMs)).tickets.push(ticket);
    return [];
  }

  /** Applies the rules until the role is stable. */
  decide(peers: readonly ElectionPeer[], now: Now): Output[] {
    const view = { peers, reached: this.reachedOf(peers, now.monotonicMs), now, nowMs: now.monotonicMs };
    this.#report(...this.splits.review(view.reached, now.wallMs));
    this.#vote.review(this.quorum !== undefined);
    this.#abstains = this.quorum?.mayClaim(view.reached) === false;
    for (let role: Follower | Candidate | Leader | undefined; role !== this.#role;) {
      role = this.#role;
      // Behind a live primary, a follower's point lags without harm.
      if (this.#deps.copy.store.history !== undefined && this.followed === undefined) this.#abstains = this.#wayToWin(view) === "none";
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
    const [recordedMs, ownMs] = [voters.leaseMs ?? 0, leaseMsOf(this.#deps.options.failoverMs, true)];
    if (ownMs > recordedMs && this.current !== undefined) voters.setLease(ownMs);
    if (ownMs < recordedMs && !this.#vote.isBound(nowMs + ownMs)) voters.setLease(ownMs);
  }

  #wayToWin({ reached }: View): WayToWin {
    const { history } = this.#deps.copy.store;
    return history === undefined ? "by-merging" : wayToWin(this.quorum!, this.#ownCopy, reached);
  }

  #priority(nowMs: number): number {
    const { self, copy } = this.#deps;
    if (this.#isRetired || copy.isFrozen || this.quorum?.names.includes(self.name) === false) return PRIORITY.never;
    if (this.#abstains && this.#role.is === "follower") return PRIORITY.never;
    if (nowMs < this.#demotedUntilMs || isNearlyFull(copy.store.reader)) return PRIORITY.last;
    if (this.#isCurrent) return PRIORITY.current;
    return copy.store.context.isEmpty ? PRIORITY.empty : PRIORITY.behind;
  }

  #asFollower(leader: ElectionPeer, view: View): void {
    const { peers, nowMs } = view;
    if (leader.isSilent(nowMs) || !peers.includes(leader)) {
      const why = leader.isRefusing ? "connection refused" : `no answer for ${this.#deps.options.failoverMs / 1000} s`;
      this.#report({ kind: "primary-lost", primary: leader.named, why });
      return this.#becomeFollower();
    }
    if (!leader.holds(this.claim) || !this.#takesPart(leader)) return this.#becomeFollower();
    // After a pause of this node, the leader may be long gone.
    if (!leader.isReached(nowMs)) return this.#followStrongest(view);
    const { report, cause } = leader.state;
    if (report === undefined) return;
    this.#isCurrent = report.copies.includes(this.#deps.self.id);
    if (report.hasSecondCopy) this.#demotedUntilMs = -Infinity;
    this.#announce(cause);
  }

  /** Follows a claim, or makes one. The checks before it do the job of Raft's pre-vote: a node that cannot win raises no term. */
  #search(view: View): void {
    const { peers, reached, nowMs } = view;
    if (this.#rival(view) !== undefined) return this.#followStrongest(view);
    // Without a quorum, any node may be the only one with the last writes.
    if (this.quorum === undefined) {
      this.#report(...this.lastPrimary.review(this.claim, peers, reached, nowMs));
      if (this.lastPrimary.awaited !== undefined || isAnyAwaited(peers, nowMs)) return;
    } else this.lastPrimary.forget();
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
    if (leader !== undefined && this.quorum === undefined)
      this.#report(...this.lastPrimary.onClaimant(this.claim, leader.state, view.peers, view.reached));
    if (leader === undefined || !this.#vote.mayAccept(leader.state.claim, view.nowMs)) return;
    const { claim } = leader.state;
    this.#accept(claim);
    if (this.leaderStates.at(-1)?.end === "deposed") this.depositions++;
    this.#role = { is: "follower", of: leader };
    this.current = { ...leader.named, term: claim.term, id: claim.id, isSelf: false };
  }

  #asCandidate(candidate: Candidate, view: View): void {
    const { peers, reached, now, nowMs } = view;
    const { catchUp } = candidate;
    const isBeaten = this.#beatenBy(view, -1) !== undefined || followerOfUnreached(reached, this.#deps.self.instance) !== undefined;
    if (isBeaten || this.#priority(nowMs) === PRIORITY.never) return this.#becomeFollower();
    if (candidate.way === "none" || candidate.way !== this.#wayToWin(view)) return this.#becomeFollower();
    if (this.#isOutbid(view)) return this.#becomeCandidate(this.#cause, view);
    // A member with a history must not bring its data into a new cluster, whose copies have none.
    const isUnrelated = ({ history }: Reached): boolean => history !== undefined && this.#lineage?.announced === undefined;
    const votes = reached.filter((peer) => sameClaim(peer.state.claim, this.claim) && !isUnrelated(peer));
    if (this.#awaitsDisks(votes, view)) candidate.supportedMs = candidate.sinceMs = nowMs;
    if (candidate.way === "by-points") return this.#countVotes(candidate, votes, view);
    this.#outputs.push(...catchUp.fetch(votes, peers, now));
    if (!catchUp.isBlocked(peers, nowMs) && this.#isElected(candidate, votes, view)) return this.#becomeLeader(candidate, votes, view);
    const why = this.#whyHopeless(candidate, votes, nowMs);
    if (why !== undefined) this.#giveUp(why, nowMs);
  }

  /** A vote takes several syncs. That time does not count against the candidate, because any other would need it too. */
  #awaitsDisks(votes: readonly Reached[], { reached, nowMs }: View): boolean {
    const saving = reached.filter((peer) => peer.copy?.isSaving === true && !votes.includes(peer));
    return this.#isSaving(nowMs) || (saving.length > 0 && this.quorum?.isQuorum([...votes, ...saving]) === true);
  }

  /** The candidate fetches nothing. If it is torn, it first returns to the point with which it has won. */
  #countVotes(candidate: Candidate, votes: readonly Reached[], view: View): void {
    const history = this.#deps.copy.store.history!;
    if (hasWon(this.quorum!, this.#ownCopy, votes)) {
      candidate.supportedMs = view.nowMs;
      return history.isTorn ? this.#undoSome(history) : this.#becomeLeader(candidate, votes, view);
    }
    if (view.nowMs - candidate.supportedMs >= this.#deps.options.failoverMs) this.#giveUp("no majority has voted for it", view.nowMs);
  }

  #undoSome(history: History): void {
    try {
      this.#outputs.push({ type: "changed", changes: history.undoSome(this.#deps.stepEntriesMax) }, { type: "continue" });
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
      history.dropPoint();
      this.#outputs.push(damageFound(error));
    }
    this.checkLosses();
  }

  /** With a quorum, a candidate without progress lets another node try. */
  #whyHopeless(candidate: Candidate, votes: readonly Reached[], nowMs: number): string | undefined {
    const { options, copy } = this.#deps;
    if (this.quorum === undefined) return undefined;
    if (this.quorum.isQuorum(votes.filter((peer) => !candidate.catchUp.hasFailed(peer)))) candidate.supportedMs = nowMs;
    if (nowMs - candidate.supportedMs >= options.failoverMs) return "no majority has voted for it and sent its data";
    const isStuck = nowMs - Math.max(candidate.sinceMs, copy.puller.advancedMs) >= SLOW_FACTOR * options.failoverMs;
    return isStuck ? "its repairs make no progress" : undefined;
  }

  /** Peers beyond a quorum may hold unanswered writes, which would otherwise merge late. They get one lease. */
  #isElected({ catchUp, sinceMs }: Candidate, votes: readonly Reached[], { peers, reached, nowMs }: View): boolean {
    const hasAll = reached.every((peer) => catchUp.isDone(peer) || catchUp.hasFailed(peer));
    if (this.quorum === undefined) return hasAll && !isAnyAwaited(peers, nowMs);
    return this.quorum.isQuorum(votes.filter((peer) => catchUp.isDone(peer))) && (hasAll || nowMs - sinceMs >= this.#leaseMs);
  }

  #asLeader(leader: Leader, view: View): void {
    const { state } = leader;
    const { peers, reached, now, nowMs } = view;
    const followers = state.report(peers, nowMs).followers.length;
    const isUnsupported = followers === 0 && this.quorum === undefined;
    const winner = this.#beatenBy(view, followers) ?? (isUnsupported ? followerOfUnreached(reached, this.#deps.self.instance) : undefined);
    if (winner !== undefined) return this.#yieldTo(winner.state, state, view);
    const hasRival = this.#rival(view) !== undefined;
    leader.outbidMs = !hasRival && this.#isOutbid(view) ? (leader.outbidMs ?? nowMs) : undefined;
    if (this.quorum !== undefined || (!hasRival && leader.outbidMs === undefined)) this.#report(...state.review(peers, now));
    const why = state.whyUnsupported(nowMs);
    if (why !== undefined) return this.#giveUp(why, nowMs);
    const start = hasRival || leader.outbidMs !== undefined ? "not-now" : this.#reviewHistoryStart(leader, view);
    if (start !== "not-now") return this.#startHistory(start, state, view);
    if (!hasRival) leader.admissions?.review(peers, nowMs);
    const successor = this.#successor(state, view);
    state.isHolding = successor !== undefined || leader.outbidMs !== undefined;
    if (leader.outbidMs !== undefined) this.#renew(state, leader.outbidMs, view);
    else if (successor !== undefined) this.#transferTo(successor, state, view);
  }

  #reviewHistoryStart({ admissions, historyStart }: Leader, { peers, nowMs }: View): StartStep {
    const isDue = this.#mayStartHistory && this.#handover === undefined && admissions!.areVotersReady(peers, nowMs);
    return isDue ? historyStart.review(peers, nowMs) : "not-now";
  }

  /** Nobody counts under the new list, and nobody has a point, so the next election merges all voters. */
  #startHistory(step: "hold" | "begin", state: LeaderState, view: View): void {
    state.isHolding = true;
    if (step === "hold") return this.#deps.copy.pusher.hurry(view.peers.length, view.now);
    state.end = "drained";
    this.voters!.establish(this.claim.term, true);
    this.#becomeCandidate("election", view);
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
    const copies = reached.filter((peer) => state.confirmedBy(peer, nowMs) >= 0 && (this.#handover?.to ?? peer) === peer);
    const best = bestOf(copies.map((peer) => ({ ...contenderOf(peer), peer })));
    if (best === undefined || (this.#handover === undefined && best.priority <= priority)) return undefined;
    this.#handover ??= new Handover(undefined, this.#deps.options.failoverMs, nowMs);
    return best.peer;
  }

  #transferTo(successor: Reached, state: LeaderState, { peers, now, nowMs }: View): void {
    const { pusher } = this.#deps.copy;
    pusher.hurry(peers.length, now);
    if (state.confirmedBy(successor, nowMs) < pusher.position || !state.isDrained) return;
    this.#handover!.successor = successor.state.instance;
    state.end = "drained";
    this.#becomeFollower();
  }

  /** `other`: the state of the other claimant, or of its follower. */
  #yieldTo({ claim, report }: ElectionState, state: LeaderState, { peers, now, nowMs }: View): void {
    this.#isCurrent = false;
    this.#becomeFollower();
    // A primary that was only paused, or needs a quorum, has answered nothing meanwhile.
    if (this.quorum !== undefined || (!state.isAlone && !state.isSure(nowMs))) return;
    const kept = peers.find(({ member }) => member.id === claim.id)?.member.name ?? "";
    this.#report(...this.splits.onYielded(kept, Math.max(state.sinceMs, report?.sinceMs ?? 0), now.wallMs));
    // Outbids the other primary, so that it fetches this side's writes before it goes on.
    if (compareClaims(claim, this.claim) > 0) this.#accept({ term: claim.term + 1, id: NOBODY, instance: NOBODY });
  }

  /** The strongest claimant among the peers. With a quorum, only the claims decide. */
  #rival({ reached }: View): (Strength & { readonly peer: Reached }) | undefined {
    return strongestClaimant(reached, { id: this.#deps.self.id, claim: this.claim }, this.quorum === undefined);
  }

  #beatenBy(view: View, followers: number): Reached | undefined {
    const [rival, own] = [this.#rival(view), { claim: this.claim, followers: this.quorum === undefined ? followers : 0 }];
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
    const { peers, reached, nowMs } = view;
    const { self, copy } = this.#deps;
    if (this.quorum === undefined) this.#report(...this.lastPrimary.onClaim(this.claim, peers, reached));
    // A point may have outlasted the record of its claim.
    const points = [copy.store.history?.point, ...reached.map(({ point }) => point)].map((point) => point?.term ?? 0);
    const term = 1 + Math.max(this.claim.term, this.voters?.list?.term ?? 0, ...points, ...reached.map(({ state }) => state.claim.term));
    this.#accept({ term, id: self.id, instance: self.instance });
    // The first election merges all voters anyway, so a new cluster never serves without one history.
    if (this.#mayStartHistory && this.voters!.areAllNew(reached)) this.voters!.establish(term, true);
    this.#cause = cause;
    const catchUp = new CatchUp(copy.store, copy.puller, this.quorum !== undefined);
    this.#role = { is: "candidate", way: this.#wayToWin(view), catchUp, sinceMs: nowMs, supportedMs: nowMs };
    this.current = { name: self.name, address: self.address, term, id: self.id, isSelf: true };
  }

  #becomeLeader({ way }: Candidate, votes: readonly Reached[], { now, nowMs }: View): void {
    const { self, copy, options } = this.#deps;
    const { store, pusher } = copy;
    // To a node that looks for a split, a renewed claim continues the last one.
    const sinceMs = this.#cause === "merge" ? this.leaderStates.at(-1)!.sinceMs : Math.round(now.wallMs);
    const state = new LeaderState(this.claim, pusher, options.failoverMs, sinceMs, now);
    if (this.quorum !== undefined) state.requireQuorum(this.quorum, nowMs);
    // A follower with equal data needs no repair before it counts.
    for (const peer of votes) if (peer.isEqualTo(store.summary())) pusher.onCompared(peer.member, true);
    this.leaderStates = [...this.leaderStates.slice(-1), state];
    const admissions = this.voters && new Admissions(self, this.voters, state, pusher);
    this.#role = { is: "leader", way, state, admissions, historyStart: new HistoryStart(store, state, options.failoverMs, nowMs) };
    this.#isCurrent = true;
    this.#demotedUntilMs = -Infinity;
    this.splits.servedUntilMs = undefined;
    store.foreignRows.rewind();
    this.#announce(this.#cause);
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
    this.#vote.claim = claim;
  }

  #announce(why: PrimaryCause): void {
    const [primary, previous] = [this.current!, this.#announced];
    if (primary.term === previous?.term && primary.id === previous.id) return;
    this.#announced = primary;
    this.#report({ kind: "primary-changed", primary, previous, why });
  }

  #report(...events: PrimaryEvent[]): void {
    for (const event of events) this.#outputs.push({ type: "event", event });
  }
}
