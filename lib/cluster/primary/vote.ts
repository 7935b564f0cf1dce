/** The claim that this node has accepted, and its promise to accept no other for the time of a lease. */
import { LEASES_PER_FAILOVER } from "../../core/interface/voters.ts";
import { invariant } from "../../core/history/invariant.ts";
import { compareClaims, NOBODY, sameClaim, type Claim } from "../../core/wire/heartbeat.ts";
import type { ElectionPeer } from "./peer.ts";

export function leaseMsOf(failoverMs: number, hasQuorum: boolean): number {
  return hasQuorum ? failoverMs / LEASES_PER_FAILOVER : failoverMs;
}

export class Vote {
  /** The highest claim that this node has made or accepted. One that was read from the disk names no process. */
  #claim: Claim;
  /** Without `to`: any promise of this node's earlier run. */
  #promise: { readonly to?: ElectionPeer; readonly untilMs: number } | undefined;

  constructor(stored: Omit<Claim, "instance">, boundUntilMs: number) {
    this.#claim = { ...stored, instance: NOBODY };
    this.#promise = { untilMs: boundUntilMs };
  }

  get claim(): Claim {
    return this.#claim;
  }

  accept(claim: Claim): void {
    invariant(compareClaims(claim, this.#claim) >= 0, "a node's claim never decreases");
    this.#claim = claim;
  }

  promise(to: ElectionPeer, untilMs: number): void {
    // The promise of an earlier run may be the longer one.
    this.#promise = { to, untilMs: Math.max(untilMs, this.#promise?.untilMs ?? untilMs) };
  }

  /** Ends the promise early if its holder has given up its claim. Without a quorum, a refused connection is taken as proof of that. */
  review(hasQuorum: boolean): void {
    const to = this.#promise?.to;
    if (to === undefined || to.holds(this.claim)) return;
    if (!hasQuorum || to.hasResigned(this.claim)) this.#promise = undefined;
  }

  isBound(nowMs: number): boolean {
    return this.#promise !== undefined && nowMs < this.#promise.untilMs;
  }

  mayAccept(claim: Claim, nowMs: number): boolean {
    const order = compareClaims(claim, this.claim);
    // A later primary may already have counted this node.
    if (order < 0) return false;
    // A promise only excludes other claims.
    if (sameClaim(claim, this.claim)) return true;
    // The disk keeps no instance, so after a restart this is the claim to which the earlier run may have made its promise.
    if (order === 0 && this.claim.instance === NOBODY) return true;
    // Until the promise ends, its holder answers reads without asking this node.
    return !this.isBound(nowMs);
  }
}
