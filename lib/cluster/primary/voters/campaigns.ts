/** The two ways in which a candidate wins with a quorum. The usual one is by points, as in Raft. points.ts chooses between them. */
import { DamagedRecordError } from "../../../core/rows/damaged.ts";
import type { History } from "../../../core/history/history.ts";
import { known } from "../../../core/history/invariant.ts";
import { damageFound } from "../../repair/puller.ts";
import { CatchUp } from "../catch-up.ts";
import { PENDING, type Campaign, type ElectionDeps, type Emit, type Progress, type View } from "../election-rules.ts";
import { SLOW_FACTOR, type Reached } from "../peer.ts";
import { leaseMsOf } from "../vote.ts";
import { hasWon, type OwnCopy, type WayToWin } from "./points.ts";
import type { Voters } from "./voters.ts";

export interface CampaignParts extends Pick<ElectionDeps, "self" | "options" | "copy" | "stepEntriesMax"> {
  readonly voters: Voters;
  readonly emit: Emit;
  /** This node's heartbeats go on with an older vote, until the new one is synced. */
  readonly isSaving: (nowMs: number) => boolean;
  readonly wayToWin: (view: View) => WayToWin;
}

export function ownCopyOf({ self, copy: { store } }: Pick<ElectionDeps, "self" | "copy">): OwnCopy {
  return { id: self.id, history: store.lineage.announced, point: store.history?.point, doubt: store.history?.doubt };
}

/** The candidate fetches nothing. If it is torn, it first returns to the point with which it has won. */
export class PointsCampaign implements Campaign {
  readonly catchUp = undefined;
  readonly #parts: CampaignParts;
  /** When it last had the votes that it needs. */
  #supportedMs: number;

  constructor(parts: CampaignParts, nowMs: number) {
    this.#parts = parts;
    this.#supportedMs = nowMs;
  }

  isPossible(view: View): boolean {
    return this.#parts.wayToWin(view) === "by-points";
  }

  review(votes: readonly Reached[], view: View): Progress {
    const { voters, copy, options } = this.#parts;
    const isElected = hasWon(voters, ownCopyOf(this.#parts), votes);
    if (isElected || awaitsDisks(this.#parts, votes, view)) this.#supportedMs = view.nowMs;
    if (view.nowMs - this.#supportedMs >= options.failoverMs) return { is: "hopeless", why: "no majority has voted for it" };
    if (!isElected) return PENDING;
    const history = known(copy.store.history, "a copy with a point keeps a history");
    return history.isTorn ? this.#undoSome(history) : { is: "won", votes };
  }

  #undoSome(history: History): Progress {
    const { emit, stepEntriesMax } = this.#parts;
    try {
      emit({ type: "changed", changes: history.undoSome(stepEntriesMax) }, { type: "continue" });
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
      history.dropPoint();
      emit(damageFound(error));
    }
    return PENDING;
  }
}

/** The candidate repairs from each of its voters, because no point proves that one copy has all acknowledged writes. */
export class MergingCampaign implements Campaign {
  readonly catchUp: CatchUp;
  readonly #parts: CampaignParts;
  /** When it began, without the time that the votes took to be synced. */
  #sinceMs: number;
  /** When it last had the votes that it needs. */
  #supportedMs: number;

  constructor(parts: CampaignParts, nowMs: number) {
    this.catchUp = new CatchUp(parts.copy.store, parts.copy.puller, true);
    this.#parts = parts;
    this.#sinceMs = this.#supportedMs = nowMs;
  }

  isPossible(view: View): boolean {
    return this.#parts.wayToWin(view) === "by-merging";
  }

  review(accepted: readonly Reached[], view: View): Progress {
    const { copy, emit } = this.#parts;
    // A member with a history must not bring its data into a new cluster, whose copies have none.
    const votes = accepted.filter(({ history }) => history === undefined || copy.store.lineage.announced !== undefined);
    if (awaitsDisks(this.#parts, votes, view)) this.#supportedMs = this.#sinceMs = view.nowMs;
    emit(...this.catchUp.fetch(votes, view.peers, view.now));
    return this.#isElected(votes, view) ? { is: "won", votes } : this.#reviewProgress(votes, view.nowMs);
  }

  /** Peers beyond a quorum may hold unanswered writes, which would otherwise merge late. They get one lease. */
  #isElected(votes: readonly Reached[], { peers, reached, nowMs }: View): boolean {
    const { catchUp } = this;
    const { options } = this.#parts;
    if (catchUp.isBlocked(peers, nowMs) || !this.#suffice(votes, (peer) => catchUp.isDone(peer))) return false;
    return reached.every((peer) => catchUp.hasEnded(peer)) || nowMs - this.#sinceMs >= leaseMsOf(options.failoverMs, true);
  }

  /** Of two machines with one name, either may hold acknowledged writes. So if both have voted, "all voters" needs the data of both. */
  #suffice(votes: readonly Reached[], isSource: (peer: Reached) => boolean): boolean {
    const { voters } = this.#parts;
    const sources = votes.filter(isSource);
    return voters.isQuorum(sources) && (voters.isMajority(sources) || votes.every((peer) => isSource(peer) || !voters.isListed(peer)));
  }

  #reviewProgress(votes: readonly Reached[], nowMs: number): Progress {
    const { options, copy } = this.#parts;
    if (this.#suffice(votes, (peer) => !this.catchUp.hasFailed(peer))) this.#supportedMs = nowMs;
    if (nowMs - this.#supportedMs >= options.failoverMs) return { is: "hopeless", why: "no majority has voted for it and sent its data" };
    const isStuck = nowMs - Math.max(this.#sinceMs, copy.puller.advancedMs) >= SLOW_FACTOR * options.failoverMs;
    return isStuck ? { is: "hopeless", why: "its repairs make no progress" } : PENDING;
  }
}

/** A vote takes several syncs. That time does not count against the candidate, because any other would need it too. */
function awaitsDisks({ voters, isSaving }: CampaignParts, votes: readonly Reached[], { reached, nowMs }: View): boolean {
  const saving = reached.filter((peer) => peer.copy?.isSaving === true && !votes.includes(peer));
  return isSaving(nowMs) || (saving.length > 0 && voters.isQuorum([...votes, ...saving]));
}
