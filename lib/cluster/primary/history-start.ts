/**
 * Decides when the primary of voters without one history begins it: after a conversion, or an upgrade from 0.6.0.
 *
 * It holds requests until all members in reach equal it, and then calls an election that merges them. The merge is what keeps every
 * acknowledged write. The equality shows that it will be short and can succeed, which matters because it needs all voters.
 */
import { LACKS_VOTERS } from "../../core/interface/voters.ts";
import type { Store } from "../../core/store/store.ts";
import type { LeaderState } from "./leader-state.ts";
import type { ElectionPeer } from "./peer.ts";
import { leaseMsOf } from "./vote.ts";

/** After an attempt in which the members differed, the next one waits for this many failover times. */
const RETRY_FACTOR = 5;

/** A member that has stopped gets this many failover times to return with a new version or new flags. */
const RESTART_FACTOR = 20;

type Attempt = { readonly is: "waiting"; readonly untilMs: number } | { readonly is: "holding"; readonly sinceMs: number };

export type StartStep = "not-now" | "hold" | "begin";

export class HistoryStart {
  readonly #store: Store;
  readonly #leader: LeaderState;
  readonly #failoverMs: number;
  #attempt: Attempt;
  /** When a member that cannot keep a history last answered. */
  #unfitMs: number;

  constructor(store: Store, leader: LeaderState, failoverMs: number, nowMs: number) {
    this.#store = store;
    this.#leader = leader;
    this.#failoverMs = failoverMs;
    this.#attempt = { is: "waiting", untilMs: nowMs };
    this.#unfitMs = nowMs;
  }

  /** Call this only while all voters follow. */
  review(peers: readonly ElectionPeer[], nowMs: number): StartStep {
    const leader = this.#leader;
    const members = peers.filter((peer) => peer.knowsHistory && peer.isReached(nowMs));
    if (this.#attempt.is === "waiting" && nowMs < this.#attempt.untilMs) return "not-now";
    if (this.#awaitsMember(peers, nowMs) || members.some((peer) => leader.confirmedBy(peer, nowMs) < 0)) return this.#waitUntil(nowMs);
    if (this.#attempt.is === "waiting") this.#attempt = { is: "holding", sinceMs: nowMs };
    const summary = this.#store.summary();
    if (leader.isDrained && leader.isSure(nowMs) && members.every((peer) => peer.isEqualTo(summary))) return "begin";
    const isOver = nowMs - this.#attempt.sinceMs >= leaseMsOf(this.#failoverMs, true);
    return isOver ? this.#waitUntil(nowMs + RETRY_FACTOR * this.#failoverMs) : "hold";
  }

  /** A member of 0.6.0 would get no more data, and the writes of one without voters could no longer be merged. */
  #awaitsMember(peers: readonly ElectionPeer[], nowMs: number): boolean {
    const unfit = peers.filter(({ member, knowsHistory }) => member.name !== "" && !knowsHistory);
    if (unfit.some(({ member }) => member.isUp || member.whyDown === LACKS_VOTERS)) this.#unfitMs = nowMs;
    return unfit.length > 0 && nowMs - this.#unfitMs < RESTART_FACTOR * this.#failoverMs;
  }

  #waitUntil(untilMs: number): "not-now" {
    this.#attempt = { is: "waiting", untilMs };
    return "not-now";
  }
}
