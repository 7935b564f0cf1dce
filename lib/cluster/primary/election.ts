/**
 * Decides this node's role from what the heartbeats show. PROTOCOL.md gives the rules and their reasons.
 *
 *     follower ◄──► searching ──► candidate ──► primary
 *                       ▲─────────────┴────────────┘
 */
import { ConcordError } from "../../core/errors.ts";
import type { Output } from "../../core/interface/output.ts";
import type { PrimaryCause, PrimaryEvent, PrimaryNode, PrimaryOptions, PrimaryRole } from "../../core/interface/primary.ts";
import type { Now } from "../../core/ports.ts";
import { hasDiskSpace } from "../../core/rows/disk-space.ts";
import type { Store } from "../../core/store/store.ts";
import { compareClaims, NOBODY, sameClaim, type Claim, type Standing } from "../../core/wire/heartbeat.ts";
import type { Remembered } from "../../core/wire/member-gossip.ts";
import type { Self } from "../membership/pinger.ts";
import type { Puller } from "../repair/puller.ts";
import type { Pusher } from "../repair/pusher.ts";
import { CatchUp } from "./catch-up.ts";
import type { Peer, Reached } from "./peer.ts";
import { LastPrimary } from "./last-primary.ts";
import { bestOf, compareStrength, contenderOf, followerOfUnreached, READINESS, strongestClaimant } from "./rules.ts";
import { Splits } from "./splits.ts";
import { Tenure } from "./tenure.ts";

export interface ElectionDeps {
  readonly self: Self;
  readonly options: PrimaryOptions;
  readonly copy: { readonly store: Store; readonly puller: Puller; readonly pusher: Pusher; readonly isFrozen: boolean };
  /** The highest claim of this node's earlier runs. */
  readonly stored: Pick<Remembered, "term" | "primary"> | undefined;
  readonly storeClaim: (term: number, primary: string) => Output[];
}

type State =
  /** It has accepted the claim of `leader`, if there is one. It follows only while it reaches that node. */
  | { readonly is: "unclaimed"; readonly leader?: Peer }
  | { readonly is: "candidate"; readonly catchUp: CatchUp }
  | { readonly is: "primary"; readonly tenure: Tenure; outbidMs?: number | undefined };

interface Handover {
  /** Undefined for the best follower. */
  readonly to: Peer | undefined;
  readonly deadlineMs: number;
  readonly tickets: number[];
  /** The process to which the role has been released. */
  successor?: string;
}

/** A disk without space for a value of the largest size counts as full. */
const SPACE_BYTES = 1024 * 1024;

/** The cluster times of two nodes differ by less. */
const CLOCK_SKEW_MS = 1_000;

export class Election {
  readonly splits = new Splits();
  readonly lastPrimary: LastPrimary;
  current: PrimaryNode | undefined;
  /** The highest claim that this node has made or accepted. It never accepts a lower one. */
  claim: Claim;
  /** The last two tenures. A request may outlast the one in which it began. */
  tenures: readonly Tenure[] = [];
  readonly #deps: ElectionDeps;
  #state: State = { is: "unclaimed" };
  #cause: PrimaryCause = "election";
  /** The last leader may rely on this node until then. */
  #promise: { readonly leader: Peer; readonly untilMs: number } | undefined;
  /** The last primary that served. */
  #announced: PrimaryNode | undefined;
  #handover: Handover | undefined;
  #isRetired = false;
  /** This node held every acknowledged write when it last knew a primary. */
  #isCurrent = false;
  /** The time of the last write of this node's earlier run, if that ended under its own claim. Cleared at the next primary. */
  #servedUntilMs: number | undefined;
  #outputs: Output[] = [];

  constructor(deps: ElectionDeps, nowMs: number) {
    this.#deps = deps;
    this.claim = { term: deps.stored?.term ?? 0, id: deps.stored?.primary ?? NOBODY, instance: NOBODY };
    if (this.claim.id === deps.self.id) this.#servedUntilMs = deps.copy.store.latestMs;
    this.lastPrimary = new LastPrimary(deps.options.failoverMs, nowMs);
  }

  get leader(): Peer | undefined {
    return this.#state.is === "unclaimed" ? this.#state.leader : undefined;
  }

  get serving(): Tenure | undefined {
    return this.#state.is === "primary" ? this.#state.tenure : undefined;
  }

  role(nowMs: number): PrimaryRole {
    if (this.#state.is !== "unclaimed") return this.#state.is;
    return this.leader?.isHeard(nowMs) === true ? "follower" : "searching";
  }

  standing(peers: readonly Peer[], nowMs: number): Omit<Standing, "number"> {
    return {
      instance: this.#deps.self.instance,
      role: this.role(nowMs),
      claim: this.claim,
      cause: this.#cause,
      readiness: this.#readiness,
      successor: this.#handover?.successor ?? NOBODY,
      service: this.serving?.service(peers, nowMs),
      split: this.splits.all.at(-1),
    };
  }

  /** This node answers a heartbeat of that process. As its follower, it thereby promises to accept no other claim for a while. */
  onAsked(instance: string, nowMs: number): void {
    const { leader } = this;
    if (leader?.isHeard(nowMs) === true && instance === this.claim.instance)
      this.#promise = { leader, untilMs: nowMs + this.#deps.options.failoverMs };
  }

  observe(outputs: Output[]): Output[] {
    return this.#state.is === "candidate" ? this.#state.catchUp.observe(outputs) : outputs;
  }

  retire(): void {
    this.#isRetired = true;
  }

  /** The ticket is answered when the handover has ended. */
  handOver(ticket: number, to: Peer | undefined, nowMs: number): Output[] {
    const running = this.#handover;
    if (running !== undefined && to !== undefined && to !== running.to)
      return [answer(ticket, new ConcordError("unavailable", "another handover is running; try again"))];
    if (running === undefined && this.serving === undefined)
      return [answer(ticket, new ConcordError("elsewhere", "this node is not the primary"))];
    (running ?? this.#beginHandover(to, nowMs)).tickets.push(ticket);
    return [];
  }

  /** Applies the rules until the role is stable. */
  decide(peers: readonly Peer[], now: Now): Output[] {
    const reached = peers.filter((peer) => peer.isReached(now.monotonicMs));
    for (const { standing } of reached) this.#report(...this.splits.add(standing.split));
    if (this.#servedUntilMs !== undefined) this.#reviewEarlierRun(this.#servedUntilMs, reached, now);
    for (let before: State | undefined; before !== this.#state;) {
      before = this.#state;
      if (before.is === "primary") this.#asPrimary(before, peers, reached, now);
      else if (before.is === "candidate") this.#asCandidate(before.catchUp, peers, reached, now);
      else if (before.leader !== undefined) this.#asFollower(before.leader, peers, reached, now);
      else this.#search(peers, reached, now);
    }
    if (this.#handover !== undefined) this.#reviewHandover(this.#handover, peers, now.monotonicMs);
    return this.#outputs.splice(0);
  }

  /** A primary that ended during a split had nobody to yield to, so it records the split after its restart. */
  #reviewEarlierRun(servedUntilMs: number, reached: readonly Reached[], { wallMs }: Now): void {
    const other = reached.find(({ standing }) => standing.service !== undefined);
    if (other === undefined) return;
    this.#servedUntilMs = undefined;
    const [fromMs, untilMs] = [other.standing.service!.sinceMs, Math.min(servedUntilMs, Math.round(wallMs))];
    if (untilMs - fromMs > CLOCK_SKEW_MS)
      this.#report(...this.splits.add({ kept: other.member.name, yielded: this.#deps.self.name, fromMs, untilMs }));
  }

  get #readiness(): number {
    const { store, isFrozen } = this.#deps.copy;
    if (this.#isRetired || isFrozen) return READINESS.never;
    if (!hasDiskSpace(store.reader, SPACE_BYTES)) return READINESS.diskFull;
    if (this.#isCurrent) return READINESS.current;
    return store.context.isEmpty ? READINESS.empty : READINESS.behind;
  }

  #asFollower(leader: Peer, peers: readonly Peer[], reached: readonly Reached[], { monotonicMs: nowMs }: Now): void {
    if (leader.isSilent(nowMs) || !peers.includes(leader)) {
      const why = leader.isRefusing ? "connection refused" : `no answer for ${this.#deps.options.failoverMs / 1000} s`;
      this.#report({ kind: "primary-lost", primary: leader.named, why });
      return this.#resign();
    }
    if (!leader.holds(this.claim)) return this.#resign();
    // After a pause of this node, the leader may be long gone.
    if (!leader.isReached(nowMs)) return this.#followStrongest(reached, nowMs);
    const { service, cause } = leader.standing;
    if (service === undefined) return;
    this.#isCurrent = service.copies.includes(this.#deps.self.id);
    this.#announce(cause);
  }

  #search(peers: readonly Peer[], reached: readonly Reached[], { monotonicMs: nowMs }: Now): void {
    if (this.#strongest(reached) !== undefined) return this.#followStrongest(reached, nowMs);
    this.#report(...this.lastPrimary.review(this.claim, peers, reached, nowMs));
    if (this.lastPrimary.awaited !== undefined || this.#isBound(nowMs) || isAnyAwaited(peers, nowMs)) return;
    if (reached.some(({ standing }) => standing.role === "follower")) return;
    const { id, instance } = this.#deps.self;
    const own = { id, instance, readiness: this.#readiness };
    const successors = [this.#handover?.successor ?? NOBODY, ...reached.map(({ standing }) => standing.successor)];
    // The others may still wait for the last primary.
    const rivals = this.lastPrimary.isOverruled ? [] : reached.map(contenderOf);
    if (bestOf([own, ...rivals], successors) !== own) return;
    this.#report(...this.lastPrimary.onClaim());
    if (successors.includes(instance)) this.#makeClaim("handover", reached);
    else this.#makeClaim(this.#announced === undefined ? "election" : "takeover", reached);
  }

  #strongest(reached: readonly Reached[]): ReturnType<typeof strongestClaimant> {
    return strongestClaimant(reached, { id: this.#deps.self.id, claim: this.claim });
  }

  #followStrongest(reached: readonly Reached[], nowMs: number): void {
    const leader = this.#strongest(reached)?.peer;
    if (leader === undefined) return;
    const { claim } = leader.standing;
    if (!sameClaim(claim, this.claim) && (this.#isBound(nowMs) || compareClaims(claim, this.claim) < 0)) return;
    this.#accept(claim);
    this.#state = { is: "unclaimed", leader };
    this.current = { ...leader.named, term: claim.term, id: claim.id, isSelf: false };
  }

  /** Whether the last leader may still rely on this node's promise. */
  #isBound(nowMs: number): boolean {
    return this.#promise !== undefined && nowMs < this.#promise.untilMs && this.#promise.leader.holds(this.claim);
  }

  #makeClaim(cause: PrimaryCause, reached: readonly Reached[]): void {
    const { self, copy } = this.#deps;
    const term = 1 + Math.max(this.claim.term, ...reached.map(({ standing }) => standing.claim.term));
    this.#accept({ term, id: self.id, instance: self.instance });
    this.#cause = cause;
    this.#state = { is: "candidate", catchUp: new CatchUp(copy.store, copy.puller) };
    this.current = { name: self.name, address: self.address, term, id: self.id, isSelf: true };
  }

  #asCandidate(catchUp: CatchUp, peers: readonly Peer[], reached: readonly Reached[], now: Now): void {
    const { self, copy } = this.#deps;
    const rival = this.#strongest(reached);
    const isBeaten = rival !== undefined && compareStrength(rival, { claim: this.claim, followers: -1 }) > 0;
    if (isBeaten || this.#readiness === READINESS.never) return this.#resign();
    if (followerOfUnreached(reached, self.instance) !== undefined) return this.#resign();
    if (this.#isOutbid(reached)) return this.#makeClaim(this.#cause, reached);
    // A repair from a node that is gone would block the others. If it has all its pages, it ends first, so that no batch is seen in part.
    const isFromAbsent = (peer: Peer): boolean => peer.member.address === copy.puller.activePeer && peer.isAbsent(now.monotonicMs);
    const gone = peers.find((peer) => !peer.isOutside && isFromAbsent(peer));
    if (gone !== undefined) this.#outputs.push(...catchUp.observe(copy.puller.onPeerDown(gone.member.address, now)));
    for (const peer of reached) if (sameClaim(peer.standing.claim, this.claim)) this.#outputs.push(...catchUp.fetchFrom(peer, now));
    if (isAnyAwaited(peers, now.monotonicMs) || (gone !== undefined && isFromAbsent(gone))) return;
    if (!reached.every((peer) => catchUp.isDone(peer))) return;
    this.#serve(reached, now);
  }

  #serve(reached: readonly Reached[], now: Now): void {
    const { copy, options } = this.#deps;
    // To a node that looks for a split, a renewed claim continues the last one.
    const sinceMs = this.#cause === "merge" ? this.tenures.at(-1)!.sinceMs : Math.round(now.wallMs);
    const tenure = new Tenure(this.claim, copy.pusher, options.failoverMs, sinceMs, now);
    this.#servedUntilMs = undefined;
    // A follower with equal data needs no repair before it counts.
    for (const peer of reached) if (peer.isEqualTo(copy.store.summary())) copy.pusher.onCompared(peer.member, true);
    this.tenures = [...this.tenures.slice(-1), tenure];
    this.#state = { is: "primary", tenure };
    this.#isCurrent = true;
    copy.store.foreignRows.rewind();
    this.#announce(this.#cause);
  }

  /** A peer has known a higher claim, which has ended. It cannot accept this one, and may hold writes that were made under the other. */
  #isOutbid(reached: readonly Reached[]): boolean {
    return reached.some(({ standing }) => standing.role === "searching" && compareClaims(standing.claim, this.claim) > 0);
  }

  #asPrimary(state: Extract<State, { is: "primary" }>, peers: readonly Peer[], reached: readonly Reached[], now: Now): void {
    const { tenure } = state;
    const nowMs = now.monotonicMs;
    const own = { claim: this.claim, followers: tenure.service(peers, nowMs).followers.length };
    const rival = this.#strongest(reached);
    if (rival !== undefined && compareStrength(rival, own) > 0) return this.#yieldTo(rival.peer.standing, tenure, peers, now);
    const witness = own.followers === 0 ? followerOfUnreached(reached, this.#deps.self.instance) : undefined;
    if (witness !== undefined) return this.#yieldTo(witness.standing, tenure, peers, now);
    state.outbidMs = rival === undefined && this.#isOutbid(reached) ? (state.outbidMs ?? nowMs) : undefined;
    if (rival === undefined && state.outbidMs === undefined) this.#report(...tenure.review(peers, now));
    const successor = this.#successor(tenure, reached, nowMs);
    tenure.isHolding = successor !== undefined || state.outbidMs !== undefined;
    if (state.outbidMs !== undefined) return this.#renew(tenure, state.outbidMs, reached, nowMs);
    if (successor === undefined) return;
    this.#deps.copy.pusher.hurry(peers.length, now);
    if (tenure.confirmedBy(successor, nowMs) < this.#deps.copy.pusher.position) return;
    this.#handover!.successor = successor.standing.instance;
    tenure.end = "drained";
    this.#resign();
  }

  /** Keeps the role under a new term, after the running requests have their replies. */
  #renew(tenure: Tenure, sinceMs: number, reached: readonly Reached[], nowMs: number): void {
    if (!tenure.isDrained && tenure.isSure(nowMs) && nowMs - sinceMs < this.#deps.options.failoverMs) return;
    tenure.end = tenure.isDrained && tenure.isSure(nowMs) ? "drained" : "deposed";
    this.#makeClaim("merge", reached);
  }

  /** `standing`: that of the other primary, or of its follower. */
  #yieldTo({ claim, service }: Standing, tenure: Tenure, peers: readonly Peer[], now: Now): void {
    tenure.end = "deposed";
    this.#isCurrent = false;
    this.#resign();
    // A primary that was only paused has answered nothing meanwhile.
    if (!tenure.isAlone && !tenure.isSure(now.monotonicMs)) return;
    const kept = peers.find(({ member }) => member.id === claim.id)?.member.name ?? "";
    const untilMs = Math.round(now.wallMs);
    const fromMs = Math.min(untilMs, Math.max(tenure.sinceMs, service?.sinceMs ?? 0));
    this.#report(...this.splits.add({ kept, yielded: this.#deps.self.name, fromMs, untilMs }));
    // Outbids the other primary, so that it fetches this side's writes before it goes on.
    if (compareClaims(claim, this.claim) > 0) this.#accept({ term: claim.term + 1, id: NOBODY, instance: NOBODY });
  }

  /** The follower to which the role goes as soon as it has everything. A node that cannot go on looks for one by itself. */
  #successor(tenure: Tenure, reached: readonly Reached[], nowMs: number): Reached | undefined {
    const readiness = this.#readiness;
    if (this.#handover === undefined && readiness > READINESS.diskFull) return undefined;
    const copies = reached.filter((peer) => tenure.confirmedBy(peer, nowMs) >= 0 && (this.#handover?.to ?? peer) === peer);
    const best = bestOf(copies.map((peer) => ({ ...contenderOf(peer), peer })));
    if (best === undefined || (this.#handover === undefined && best.readiness <= readiness)) return undefined;
    this.#handover ??= this.#beginHandover(undefined, nowMs);
    return best.peer;
  }

  /** The successor has one failover time to catch up, and one to wait for a silent peer. */
  #beginHandover(to: Peer | undefined, nowMs: number): Handover {
    return (this.#handover = { to, deadlineMs: nowMs + 2 * this.#deps.options.failoverMs, tickets: [] });
  }

  #reviewHandover({ to, deadlineMs, tickets, successor }: Handover, peers: readonly Peer[], nowMs: number): void {
    const isAble = (peer: Peer): boolean =>
      !peer.isAbsent(nowMs) && !(peer.isReached(nowMs) && peer.standing.readiness === READINESS.never);
    const isServed = this.leader?.standing?.service !== undefined;
    let why: string | undefined;
    if (isServed) why = to === undefined || to === this.leader ? undefined : `${this.leader?.member.name} has taken the role instead`;
    else if (!(to === undefined ? peers : [to]).some(isAble)) why = `${to?.member.name ?? "every other member"} is down or stopping`;
    else if (successor !== undefined && this.serving !== undefined) why = "the successor did not take it";
    else if (nowMs >= deadlineMs) why = "the successor did not catch up in time";
    else return;
    const error = why === undefined ? undefined : new ConcordError("unavailable", `the role was not handed over: ${why}`);
    this.#outputs.push(...tickets.map((ticket) => answer(ticket, error)));
    this.#handover = undefined;
  }

  #accept(claim: Claim): void {
    if (compareClaims(claim, this.claim) > 0) this.#outputs.push(...this.#deps.storeClaim(claim.term, claim.id));
    this.lastPrimary.forget();
    this.claim = claim;
  }

  #resign(): void {
    this.#state = { is: "unclaimed" };
    this.current = undefined;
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

function isAnyAwaited(peers: readonly Peer[], nowMs: number): boolean {
  return peers.some((peer) => !peer.isAbsent(nowMs) && !peer.isReached(nowMs));
}

export function answer(ticket: number, error?: ConcordError): Output {
  return {
    type: "answer-client",
    ticket,
    result: error === undefined ? { ok: true, dots: [], copies: 1 } : { ok: false, error, copies: 0 },
  };
}
