/**
 * Makes a new primary's timestamps later than any that its predecessor can have given, even if their clocks differ. Without one history, an
 * unanswered write that merges late could hide a value that was written after it.
 */
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import { sameClaim, type Claim } from "../../core/wire/heartbeat.ts";
import type { ElectionPeer } from "./peer.ts";

export class TimestampFence {
  readonly #store: Store;
  readonly #leaseMs: number;
  /** The last primary that this node followed, and the latest timestamp that it can give under this node's promise. */
  #last = { instance: "", ms: 0 };

  constructor(store: Store, leaseMs: number) {
    this.#store = store;
    this.#leaseMs = leaseMs;
  }

  /** For this node's heartbeats. */
  clockMs({ wallMs }: Now): number {
    return Math.ceil(Math.max(wallMs, this.#store.latestMs, this.#last.ms));
  }

  /** `accepted`: this node's claim. */
  onHeartbeat({ state, voter }: ElectionPeer, accepted: Claim): void {
    if (state === undefined || voter === undefined) return;
    const { instance } = state;
    if (state.report !== undefined && sameClaim(state.claim, accepted)) this.#last = { instance, ms: voter.clockMs + this.#leaseMs };
    // It has resigned, so it writes no more.
    else if (state.report === undefined && instance === this.#last.instance) this.#last = { instance: "", ms: voter.clockMs };
  }

  /** This node begins to serve. */
  pass(peers: readonly ElectionPeer[], now: Now): void {
    for (const ms of [this.#last.ms, ...peers.map(({ voter }) => voter?.clockMs ?? 0)]) this.#store.writeAfter(Math.ceil(ms), now.wallMs);
  }
}
