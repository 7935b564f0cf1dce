/**
 * A stranger is a node whose data is of another family of histories (../../../core/history/lineage.ts): it has missed a restore, or belongs
 * to another cluster. Its claims, votes, confirmations and lists mean nothing here.
 */
import { areRelated, type Lineage } from "../../../core/history/lineage.ts";
import { compareClaims, type Claim } from "../../../core/wire/heartbeat.ts";
import { isClaimant, type ElectionPeer } from "../peer.ts";

export class Strangers {
  readonly #own: Lineage;
  readonly #accepted: () => Claim;

  /** `accepted` returns this node's claim. */
  constructor(own: Lineage, accepted: () => Claim) {
    this.#own = own;
    this.#accepted = accepted;
  }

  includes({ history, state }: Pick<ElectionPeer, "history" | "state">): boolean {
    const own = this.#own;
    if (own.announced === undefined || history === undefined || state === undefined || areRelated(own.announced, history)) return false;
    // A single restored voter catches up with a cluster that serves without it.
    if (own.isRestored && state.role === "primary") return false;
    // A node keeps to the claim that it has accepted, also if the claimant's family has changed. The repair then compares the contexts.
    return !(isClaimant(state) && compareClaims(state.claim, this.#accepted()) === 0);
  }

  whyIgnored({ copy }: ElectionPeer): string {
    if (copy?.isRestored === true) return "it was restored from a backup, and this node has the data of another history";
    if (this.#own.isRestored) return "this node was restored from a backup, and it has the data of another history";
    return "it holds writes from outside this node's history: one of the two has missed a restore, or belongs to another cluster";
  }
}
