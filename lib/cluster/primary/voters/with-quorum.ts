/** The rules of voters (../VOTERS.md). A node claims only if it can win, and wins with the votes of a quorum. */
import type { Claim } from "../../../core/wire/heartbeat.ts";
import type { Campaign, ElectionRules, View } from "../election-rules.ts";
import type { LeaderState } from "../leader-state.ts";
import type { ElectionPeer } from "../peer.ts";
import { MergingCampaign, ownCopyOf, PointsCampaign, type CampaignParts } from "./campaigns.ts";
import { WAY_BEFORE_HISTORY } from "./conversion.ts";
import { wayToWin, type WayToWin } from "./points.ts";
import type { Strangers } from "./strangers.ts";

interface Parts extends Omit<CampaignParts, "wayToWin"> {
  readonly strangers: Strangers;
}

export class RulesWithQuorum implements ElectionRules {
  readonly maySplit = false;
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Once a list is in effect, a node without one takes no part. Nor does a stranger. */
  takesPart(peer: ElectionPeer): boolean {
    const { voters, strangers } = this.#parts;
    if (strangers.includes(peer)) return false;
    return !voters.isInEffect || peer.voter?.list !== undefined;
  }

  whyIneligible(name: string): string | undefined {
    const { names } = this.#parts.voters;
    return names.includes(name) ? undefined : `${name} is not a voter; name one of ${names.join(", ")}`;
  }

  /** This does the job of Raft's pre-vote: a node that cannot win raises no term. */
  abstains(view: View, isFollowing: boolean): boolean {
    const { voters, copy } = this.#parts;
    // Behind a live primary, a follower's point lags without harm.
    if (copy.store.history === undefined || isFollowing) return !voters.mayClaim(view.reached);
    return this.#wayToWin(view) === "none";
  }

  /** A quorum has every acknowledged write. */
  awaitsPeer(): boolean {
    return false;
  }

  onClaimant(): void {
    // Nothing is missed, so there is nothing to report.
  }

  campaign(_accepted: Claim, term: number, view: View): Campaign {
    const { voters } = this.#parts;
    // The first election merges all voters anyway, so a new cluster never serves without one history.
    if (!voters.hasOneHistory && voters.areAllNew(view.reached)) voters.establish(term, true);
    const parts = { ...this.#parts, wayToWin: (now: View) => this.#wayToWin(now) };
    return this.#wayToWin(view) === "by-merging" ? new MergingCampaign(parts, view.nowMs) : new PointsCampaign(parts, view.nowMs);
  }

  onElected(leader: LeaderState, { nowMs }: View): void {
    leader.requireQuorum(this.#parts.voters, nowMs);
  }

  /** It has answered nothing since its lease ended, so there was no split. */
  onYielded(): undefined {
    return undefined;
  }

  #wayToWin({ reached }: View): WayToWin {
    const { voters, copy } = this.#parts;
    return copy.store.history === undefined ? WAY_BEFORE_HISTORY : wayToWin(voters, ownCopyOf(this.#parts), reached);
  }
}
