/** What this node sees of the voters, for its clients and for operators. Nothing here decides a vote or a confirmation. */
import type { VotersStatus } from "../../../core/interface/voters.ts";
import { isUnder, type Point } from "../../../core/wire/point.ts";
import type { Announcer } from "../announcer.ts";
import type { ElectionDeps } from "../election-rules.ts";
import type { Election } from "../election.ts";
import { isAnyAwaited, type ElectionPeer } from "../peer.ts";
import { Lag } from "./lag.ts";
import type { OneHistory } from "./one-history.ts";
import { votersStatusOf, whyNoPrimary, whyNoQuorum, type VotersView } from "./voters-status.ts";
import type { Voters } from "./voters.ts";

interface Parts extends Pick<ElectionDeps, "self" | "options" | "copy"> {
  readonly election: Election;
  readonly voters: Voters;
  readonly oneHistory: OneHistory;
  readonly announcer: Announcer;
}

export class QuorumWatch {
  /** See `Primary`. */
  whyCutOff: string | undefined;
  /** A voter without whose disk no quorum has space for new values. */
  fullVoter: string | undefined;
  readonly #parts: Parts;
  readonly #lag = new Lag();
  /** When this node last had a claim or followed one. */
  #claimedMs: number;

  constructor(parts: Parts, nowMs: number) {
    this.#parts = parts;
    this.#claimedMs = nowMs;
  }

  afterDecision(peers: readonly ElectionPeer[], nowMs: number): void {
    const { quorum } = this.#parts.election;
    if (quorum === undefined) return;
    const view = this.#viewOf(peers, nowMs);
    const hasQuorum = quorum.isQuorum(view.reached);
    const withSpace = view.reached.filter(({ voter }) => voter?.hasSpace === true);
    const full = hasQuorum && !quorum.isQuorum(withSpace) ? view.reached.find((peer) => !withSpace.includes(peer)) : undefined;
    this.fullVoter = full?.member.name;
    const isSearching = this.#parts.election.role(nowMs) === "searching";
    if (!isSearching) this.#claimedMs = nowMs;
    this.whyCutOff = isSearching ? this.#whySearchFails(view, hasQuorum, nowMs) : undefined;
  }

  reviewLags(peers: readonly ElectionPeer[], nowMs: number): void {
    const primary = this.#primaryPoint;
    if (primary === undefined) return;
    this.#lag.update(this.#parts.announcer.durablePoint, primary, nowMs);
    for (const { lag, point } of peers) lag.update(point, primary, nowMs);
  }

  status(peers: readonly ElectionPeer[], nowMs: number): VotersStatus {
    this.reviewLags(peers, nowMs);
    return votersStatusOf(this.#viewOf(peers, nowMs));
  }

  /** Undefined while a primary can be expected soon. */
  #whySearchFails(view: VotersView, hasQuorum: boolean, nowMs: number): string | undefined {
    const isLong = nowMs - this.#claimedMs >= 2 * this.#parts.options.failoverMs;
    if (hasQuorum) return isLong ? whyNoPrimary(view) : undefined;
    // In a conversion this node may be the first with a list. The other voters take part when the next heartbeat has brought it to them.
    const lacksList = (peer: ElectionPeer): boolean => peer.isReached(nowMs) && peer.voter !== undefined && peer.voter.list === undefined;
    const isHelpExpected = isAnyAwaited(view.peers, nowMs) || (view.voters.isInEffect && view.peers.some(lacksList));
    return isLong || this.whyCutOff !== undefined || !isHelpExpected ? whyNoQuorum(view) : undefined;
  }

  #viewOf(peers: readonly ElectionPeer[], nowMs: number): VotersView {
    const { self, copy, election, voters, oneHistory, announcer } = this.#parts;
    const { strangers } = election;
    const ignored = peers.flatMap((peer) =>
      peer.isReached(nowMs) && strangers?.includes(peer) === true ? { ...peer.named, why: strangers.whyIgnored(peer) } : [],
    );
    return {
      voters,
      peers,
      ownName: self.name,
      discardedWrites: oneHistory.discardedWrites,
      reached: election.reachedOf(peers, nowMs),
      primaryName: election.current?.name,
      strangers: ignored,
      hasSpace: announcer.hasSpace,
      isInDoubt: copy.store.history?.doubt !== undefined,
      behindOf: (peer) => this.#behindOf(peer, nowMs),
    };
  }

  /** The last durable point of the primary. Undefined without one history, and during a takeover. */
  get #primaryPoint(): Point | undefined {
    const { followed, serving, claim } = this.#parts.election;
    const point = serving === undefined ? followed?.point : this.#parts.announcer.durablePoint;
    return isUnder(point, claim) ? point : undefined;
  }

  /** How many writes the peer lacks, or this node. Undefined if it keeps up with the primary, or if there is none. */
  #behindOf(peer: ElectionPeer | undefined, nowMs: number): number | undefined {
    const { election, announcer, options } = this.#parts;
    if (this.#primaryPoint === undefined || (peer?.lag ?? this.#lag).hasAllUntil(nowMs - options.failoverMs)) return undefined;
    const ofPrimary = election.followed === undefined ? announcer.writes : election.followed.copy?.writes;
    const ofVoter = peer === undefined ? announcer.writes : peer.copy?.writes;
    return ofPrimary === undefined || ofVoter === undefined ? 0 : Math.max(0, ofPrimary - ofVoter);
  }
}
