/**
 * What the role machine (election.ts) leaves to one of two sets of rules: without-quorum.ts for `--primary`, and voters/with-quorum.ts
 * once the node has a list of voters.
 */
import type { Output } from "../../core/interface/output.ts";
import type { PrimaryOptions } from "../../core/interface/primary.ts";
import type { VoterOptions } from "../../core/interface/voters.ts";
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import type { Claim, ElectionState } from "../../core/wire/heartbeat.ts";
import type { Remembered } from "../../core/wire/member-gossip.ts";
import type { Self } from "../membership/ping-sender.ts";
import type { Pusher } from "../push/pusher.ts";
import type { Puller } from "../repair/puller.ts";
import type { CatchUp } from "./catch-up.ts";
import type { LeaderState } from "./leader-state.ts";
import type { ElectionPeer, Reached } from "./peer.ts";

export interface ElectionDeps {
  readonly self: Self;
  readonly options: PrimaryOptions;
  readonly voters: VoterOptions | undefined;
  readonly copy: { readonly store: Store; readonly puller: Puller; readonly pusher: Pusher; readonly isFrozen: boolean };
  /** Entries that one step of an undo or a rewind changes. */
  readonly stepEntriesMax: number;
  /** The highest claim of this node's earlier runs. */
  readonly stored: Pick<Remembered, "term" | "primary" | "members"> | undefined;
  /** This node joins a cluster that has never answered. */
  readonly awaitsFirstAnswer: () => boolean;
  readonly storeClaim: (term: number, primary: string) => Output[];
}

/** Adds outputs to the current decision. */
export type Emit = (...outputs: Output[]) => void;

/** The peers at the time of one decision. */
export interface View {
  readonly peers: readonly ElectionPeer[];
  /** Those that answer, and take part in the election. */
  readonly reached: readonly Reached[];
  readonly now: Now;
  readonly nowMs: number;
}

export interface ElectionRules {
  /** Whether two primaries can serve at once. They are then ranked by their followers first, and a refused connection ends a promise. */
  readonly maySplit: boolean;
  takesPart(peer: ElectionPeer): boolean;
  /** Undefined if the node of this name may become the primary. */
  whyIneligible(name: string): string | undefined;
  /** Whether this node could not win now, so that the others must not wait for its claim. */
  abstains(view: View, isFollowing: boolean): boolean;
  /** While no peer has a claim: whether this node must wait for one that is away. */
  awaitsPeer(accepted: Claim, view: View): boolean;
  /** This node has met a claimant, and may follow it. */
  onClaimant(accepted: Claim, claimant: ElectionState, view: View): void;
  /** This node is about to make a claim for the term. `accepted`: its claim so far. */
  campaign(accepted: Claim, term: number, view: View): Campaign;
  onElected(leader: LeaderState, view: View): void;
  /** Returns the claim that this node accepts as it gives way to the other primary, if it needs one. */
  onYielded(leader: LeaderState, other: ElectionState, view: View): Claim | undefined;
}

/** One attempt to win, under one claim. */
export interface Campaign {
  /** The repairs of a candidate that merges the copies of its voters. Undefined if it wins with the data that it has. */
  readonly catchUp: CatchUp | undefined;
  isPossible(view: View): boolean;
  /** `votes`: the peers that have accepted the claim. */
  review(votes: readonly Reached[], view: View): Progress;
}

export type Progress =
  | { readonly is: "pending" }
  | { readonly is: "won"; readonly votes: readonly Reached[] }
  /** The candidate withdraws, and lets another node try. */
  | { readonly is: "hopeless"; readonly why: string };

export const PENDING: Progress = { is: "pending" };
