/** After a restart of the cluster, the nodes wait for the last primary: it may have accepted writes after they had stopped. */
import type { PrimaryEvent } from "../../core/interface/primary.ts";
import { compareClaims, NOBODY, type Claim } from "../../core/wire/heartbeat.ts";
import type { ElectionPeer, Reached } from "./peer.ts";

/** The longest wait, in failover times from the start of this node. */
const WAIT_FACTOR = 20;

export class LastPrimary {
  /** The name of the last primary, if this node has made a claim without it. */
  missed: string | undefined;
  readonly #untilMs: number;
  #missing: string | undefined;
  #wait: "running" | "over" | "overruled" = "running";

  constructor(failoverMs: number, startedMs: number) {
    this.#untilMs = startedMs + WAIT_FACTOR * failoverMs;
  }

  /** The name of the node that this one waits for. */
  get awaited(): string | undefined {
    return this.#wait === "running" ? this.#missing : undefined;
  }

  get isOverruled(): boolean {
    return this.#wait === "overruled" && this.#missing !== undefined;
  }

  /** The operator wants this node to go on. */
  overrule(): void {
    if (this.awaited !== undefined) this.#wait = "overruled";
  }

  /** Call this while no node in reach has a claim. `own`: this node's last one. */
  review(own: Claim, peers: readonly ElectionPeer[], reached: readonly Reached[], nowMs: number): PrimaryEvent[] {
    const before = this.awaited;
    const claims = [own, ...reached.map(({ state }) => state.claim)].sort((a, b) => compareClaims(b, a));
    // A claim that was read from a disk names no process. A node that knows the process has seen it end, and takes over as usual.
    const wasSeen = claims.some((claim) => compareClaims(claim, claims[0]!) === 0 && claim.instance !== NOBODY);
    const holder = wasSeen ? undefined : peers.find(({ member }) => member.id === claims[0]!.id);
    const isMissing = holder !== undefined && !holder.isOutside && holder.isAbsent(nowMs);
    this.#missing = isMissing ? holder.member.name || holder.member.address : undefined;
    if (this.#wait === "running" && nowMs >= this.#untilMs) this.#wait = "over";
    const { awaited } = this;
    return awaited === undefined || awaited === before ? [] : [{ kind: "primary-awaited", name: awaited, leftMs: this.#untilMs - nowMs }];
  }

  /** This node is about to make a claim. */
  onClaim(): PrimaryEvent[] {
    if (this.#missing === undefined) return [];
    this.missed = this.#missing;
    return [{ kind: "primary-missed", name: this.missed }];
  }

  /** This node has made or accepted a claim. */
  forget(): void {
    this.#missing = undefined;
  }
}
