/**
 * All that voters need before they keep one history: during a conversion from `--primary`, or on folders that have no history yet.
 *
 * Until then the copies merge, as they do without voters, and every candidate repairs from a quorum before it serves.
 */
import type { Now } from "../../../core/ports.ts";
import type { Store } from "../../../core/store/store.ts";
import { sameClaim, type Claim } from "../../../core/wire/heartbeat.ts";
import type { ElectionDeps, View } from "../election-rules.ts";
import type { LeaderState } from "../leader-state.ts";
import type { ElectionPeer } from "../peer.ts";
import { leaseMsOf } from "../vote.ts";
import type { Admissions } from "./admissions.ts";
import type { WayToWin } from "./points.ts";
import type { Voters } from "./voters.ts";

export const WAY_BEFORE_HISTORY: WayToWin = "by-merging";

/** After an attempt in which the members differed, the next one waits for this many failover times. */
const RETRY_FACTOR = 5;

/** A member that has stopped gets this many failover times to return with new flags. */
const RESTART_FACTOR = 20;

type Attempt = { readonly is: "waiting"; readonly untilMs: number } | { readonly is: "holding"; readonly sinceMs: number };

/** `holding`: new requests wait. `begun`: the list is replaced, so the primary must call an election. */
export type StartStep = "not-now" | "holding" | "begun";

interface Parts extends Pick<ElectionDeps, "copy" | "options"> {
  readonly voters: Voters;
  readonly leader: LeaderState;
  readonly admissions: Admissions;
}

/**
 * The primary holds requests until all members in reach equal it, and then calls an election that merges them. The merge is what keeps
 * every acknowledged write. The equality shows that it will be short and can succeed, which matters because it needs all voters.
 */
export class HistoryStart {
  readonly #parts: Parts;
  readonly #failoverMs: number;
  #attempt: Attempt;
  /** When a member without voters last answered. */
  #unfitMs: number;

  constructor(parts: Parts, nowMs: number) {
    this.#parts = parts;
    this.#failoverMs = parts.options.failoverMs;
    this.#attempt = { is: "waiting", untilMs: nowMs };
    this.#unfitMs = nowMs;
  }

  review({ peers, now, nowMs }: View): StartStep {
    const { voters, leader, admissions, copy } = this.#parts;
    if (voters.hasOneHistory || !admissions.areVotersReady(peers, nowMs)) return "not-now";
    const step = this.#nextStep(peers, nowMs);
    if (step !== "not-now") leader.isHolding = true;
    if (step === "holding") copy.pusher.hurry(peers.length, now);
    if (step !== "begun") return step;
    leader.end = "drained";
    // Nobody counts under the new list, and nobody has a point, so the next election merges all voters.
    voters.establish(leader.claim.term, true);
    return step;
  }

  #nextStep(peers: readonly ElectionPeer[], nowMs: number): StartStep {
    const { leader, copy } = this.#parts;
    const members = peers.filter((peer) => peer.voter !== undefined && peer.isReached(nowMs));
    if (this.#attempt.is === "waiting" && nowMs < this.#attempt.untilMs) return "not-now";
    if (this.#awaitsMember(peers, nowMs) || members.some((peer) => leader.confirmedBy(peer, nowMs) < 0)) return this.#waitUntil(nowMs);
    if (this.#attempt.is === "waiting") this.#attempt = { is: "holding", sinceMs: nowMs };
    const summary = copy.store.summary();
    if (leader.isDrained && leader.isSure(nowMs) && members.every((peer) => peer.isEqualTo(summary))) return "begun";
    const isOver = nowMs - this.#attempt.sinceMs >= leaseMsOf(this.#failoverMs, true);
    return isOver ? this.#waitUntil(nowMs + RETRY_FACTOR * this.#failoverMs) : "holding";
  }

  /** Afterwards, the writes of a member without voters could no longer be merged. */
  #awaitsMember(peers: readonly ElectionPeer[], nowMs: number): boolean {
    const unfit = peers.filter(({ member, voter }) => member.name !== "" && voter === undefined);
    if (unfit.some(({ member }) => member.isUp || member.problem?.cause === "no-voters")) this.#unfitMs = nowMs;
    return unfit.length > 0 && nowMs - this.#unfitMs < RESTART_FACTOR * this.#failoverMs;
  }

  #waitUntil(untilMs: number): "not-now" {
    this.#attempt = { is: "waiting", untilMs };
    return "not-now";
  }
}

/**
 * Makes a new primary's timestamps later than any that its predecessor can have given, even if their clocks differ. Without one history, an
 * unanswered write that merges late could hide a value that was written after it.
 */
export class TimestampFence {
  readonly #store: Store;
  readonly #leaseMs: number;
  /** The last primary that this node followed, and the latest timestamp that it can give under this node's promise. */
  #last = { instance: "", ms: 0 };

  constructor(store: Store, leaseMs: number) {
    this.#store = store;
    this.#leaseMs = leaseMs;
  }

  /** For this node's heartbeats. */
  clockMs({ wallMs }: Now): number {
    return Math.ceil(Math.max(wallMs, this.#store.latestMs, this.#last.ms));
  }

  /** `accepted`: this node's claim. */
  onHeartbeat({ state, voter }: ElectionPeer, accepted: Claim): void {
    if (state === undefined || voter === undefined) return;
    const { instance } = state;
    if (state.report !== undefined && sameClaim(state.claim, accepted)) this.#last = { instance, ms: voter.clockMs + this.#leaseMs };
    // It has resigned, so it writes no more.
    else if (state.report === undefined && instance === this.#last.instance) this.#last = { instance: "", ms: voter.clockMs };
  }

  /** This node begins to serve. */
  pass(peers: readonly ElectionPeer[], now: Now): void {
    for (const ms of [this.#last.ms, ...peers.map(({ voter }) => voter?.clockMs ?? 0)]) this.#store.writeAfter(Math.ceil(ms), now.wallMs);
  }
}
