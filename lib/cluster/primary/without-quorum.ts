/** The rules of `--primary` alone (PROTOCOL.md). Any node may hold the only copy of a write, so a candidate waits for all, and merges them. */
import type { PrimaryEvent } from "../../core/interface/primary.ts";
import { compareClaims, NOBODY, type Claim, type ElectionState } from "../../core/wire/heartbeat.ts";
import { CatchUp } from "./catch-up.ts";
import { PENDING, type Campaign, type ElectionDeps, type ElectionRules, type Emit, type Progress, type View } from "./election-rules.ts";
import type { LastPrimary } from "./last-primary.ts";
import type { LeaderState } from "./leader-state.ts";
import { isAnyAwaited, type Reached } from "./peer.ts";
import type { Splits } from "./splits.ts";

interface Parts extends Pick<ElectionDeps, "copy" | "awaitsFirstAnswer"> {
  readonly lastPrimary: LastPrimary;
  readonly splits: Splits;
  readonly emit: Emit;
}

export class RulesWithoutQuorum implements ElectionRules {
  readonly maySplit = true;
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  takesPart(): boolean {
    return true;
  }

  whyIneligible(): undefined {
    return undefined;
  }

  abstains(): boolean {
    return false;
  }

  awaitsPeer(accepted: Claim, { peers, reached, nowMs }: View): boolean {
    const { lastPrimary, copy, awaitsFirstAnswer } = this.#parts;
    // As the primary of an empty store, it would call the cluster's keys missing, and give its locks second owners.
    if (copy.store.context.isEmpty && awaitsFirstAnswer()) return true;
    this.#report(lastPrimary.review(accepted, peers, reached, nowMs));
    return lastPrimary.awaited !== undefined || isAnyAwaited(peers, nowMs);
  }

  onClaimant(accepted: Claim, claimant: ElectionState, { peers, reached }: View): void {
    this.#report(this.#parts.lastPrimary.onClaimant(accepted, claimant, peers, reached));
  }

  campaign(accepted: Claim, _term: number, { peers, reached }: View): Campaign {
    const { copy, lastPrimary } = this.#parts;
    this.#report(lastPrimary.onClaim(accepted, peers, reached));
    const catchUp = new CatchUp(copy.store, copy.puller, false);
    return { catchUp, isPossible: () => true, review: (votes, view) => this.#merge(catchUp, votes, view) };
  }

  onElected(): void {
    // Its replies need one follower, which is the default of its state.
  }

  onYielded(leader: LeaderState, { claim, report }: ElectionState, { peers, now, nowMs }: View): Claim | undefined {
    // A primary that was only paused has answered nothing meanwhile.
    if (!leader.isAlone && !leader.isSure(nowMs)) return undefined;
    const kept = peers.find(({ member }) => member.id === claim.id)?.member.name ?? "";
    this.#report(this.#parts.splits.onYielded(kept, Math.max(leader.sinceMs, report?.sinceMs ?? 0), now.wallMs));
    // Outbids the other primary, so that it fetches this side's writes before it goes on.
    return compareClaims(claim, leader.claim) >= 0 ? { term: claim.term + 1, id: NOBODY, instance: NOBODY } : undefined;
  }

  #merge(catchUp: CatchUp, votes: readonly Reached[], { peers, reached, now, nowMs }: View): Progress {
    this.#parts.emit(...catchUp.fetch(votes, peers, now));
    const hasAll = reached.every((peer) => catchUp.hasEnded(peer));
    return hasAll && !catchUp.isBlocked(peers, nowMs) && !isAnyAwaited(peers, nowMs) ? { is: "won", votes } : PENDING;
  }

  #report(events: readonly PrimaryEvent[]): void {
    for (const event of events) this.#parts.emit({ type: "event", event });
  }
}
