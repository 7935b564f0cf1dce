/** After a restart of the cluster, the nodes wait for the last primary: it may have accepted writes after they had stopped. */
import type { PrimaryEvent } from "../../core/interface/primary.ts";
import { compareClaims, NOBODY, type Claim, type ElectionState } from "../../core/wire/heartbeat.ts";
import type { Remembered } from "../../core/wire/member-gossip.ts";
import type { ElectionPeer, Reached } from "./peer.ts";
import { highestOf } from "./ranking.ts";

/** The longest wait, in failover times from the start of this node. */
const WAIT_FACTOR = 20;

export class LastPrimary {
  /** The name of the last primary, if this node has gone on without it. */
  missed: string | undefined;
  readonly #untilMs: number;
  readonly #ownId: string;
  /** The members of its last run. */
  readonly #saved: Remembered["members"];
  #missing: string | undefined;
  #wait: "running" | "over" | "overruled" = "running";

  constructor(ownId: string, saved: Remembered["members"], failoverMs: number, startedMs: number) {
    this.#ownId = ownId;
    this.#saved = saved;
    this.#untilMs = startedMs + WAIT_FACTOR * failoverMs;
  }

  /** The name of the node that this one waits for. */
  get awaited(): string | undefined {
    return this.#wait === "running" ? this.#missing : undefined;
  }

  get isOverruled(): boolean {
    return this.#wait === "overruled" && this.#missing !== undefined;
  }

  /** The operator wants this node to go on. Its own wait may be over, while a peer still waits. */
  overrule(): void {
    if (this.#missing !== undefined) this.#wait = "overruled";
  }

  /** Call this while no node in reach has a claim. `own`: this node's last one. */
  review(own: Claim, peers: readonly ElectionPeer[], reached: readonly Reached[], nowMs: number): PrimaryEvent[] {
    const before = this.awaited;
    const id = holderOf(own, reached);
    const holder = peers.find(({ member }) => member.id === id);
    const isMissing = holder !== undefined && !holder.isOutside && holder.isAbsent(nowMs);
    this.#missing = isMissing ? holder.member.name || holder.member.address : undefined;
    if (this.#wait === "running" && nowMs >= this.#untilMs) this.#wait = "over";
    const { awaited } = this;
    return awaited === undefined || awaited === before ? [] : [{ kind: "primary-awaited", name: awaited, leftMs: this.#untilMs - nowMs }];
  }

  /** This node is about to make a claim. Nobody waits for a last primary that was forgotten or has lost its folder, but it is missed too. */
  onClaim(own: Claim, peers: readonly ElectionPeer[], reached: readonly Reached[]): PrimaryEvent[] {
    return this.#record(holderOf(own, reached), peers, reached);
  }

  /** This node has met a claimant. One that began without knowing this node's saved claim has no higher term, or has just renewed it. */
  onClaimant(own: Claim, { claim, cause }: ElectionState, peers: readonly ElectionPeer[], reached: readonly Reached[]): PrimaryEvent[] {
    return claim.term <= own.term + (cause === "merge" ? 1 : 0) ? this.#record(holderOf(own, []), peers, reached) : [];
  }

  #record(id: string | undefined, peers: readonly ElectionPeer[], reached: readonly Reached[]): PrimaryEvent[] {
    const holder = peers.find(({ member }) => member.id === id);
    if (id === undefined || id === this.#ownId || holder?.isOutside === true || reached.some((peer) => peer === holder)) return [];
    const name = (holder?.member ?? this.#saved.find((member) => member.id === id))?.name || "a former member";
    if (name === this.missed) return [];
    this.missed = name;
    return [{ kind: "primary-missed", name }];
  }

  /** This node has made or accepted a claim. */
  forget(): void {
    this.#missing = undefined;
  }
}

/** The id in the highest claim, if that is known only from disks. A node that knows its process has seen it end, and takes over as usual. */
function holderOf(own: Claim, reached: readonly Reached[]): string | undefined {
  const claims = [own, ...reached.map(({ state }) => state.claim)];
  const highest = highestOf(claims);
  const wasSeen = claims.some((claim) => compareClaims(claim, highest) === 0 && claim.instance !== NOBODY);
  return wasSeen || highest.id === NOBODY ? undefined : highest.id;
}
