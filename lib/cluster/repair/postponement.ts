/**
 * Postpones repairs while pushes explain the difference. Under load, two summaries are never equal. A repair would then fetch what is
 * already on its way, and could deliver a part of a transaction ahead of its push.
 *
 * While writes flow, a ping carries its sender's context. If everything in it has arrived by the next ping, nothing was lost. The pings of
 * a ring have no room for the contexts of its partitions. There, a lost push shows as a gap in the receiver's own context. A
 * writer's last push leaves none, so that writer asks for the repair (../ring/repairs.ts).
 */
import type { Context } from "../../core/data/context.ts";
import type { Incarnation } from "../../core/data/dot.ts";
import type { Now } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";

/** Contexts do not show every difference, so the digests are verified at least this often. */
export const POSTPONED_MS_MAX = 300_000;

/** More than the nodes that write at one time in most clusters, and about 400 bytes. */
const LATEST_WRITERS = 32;

export interface PostponementOptions {
  readonly pingEveryMs: number;
  /** A ping carries the whole context only up to this many ranges. */
  readonly pingRangesMax: number;
}

export class Postponement {
  readonly #store: Store;
  readonly #options: PostponementOptions;
  readonly #areAllUp: () => boolean;
  /** When each peer's summary was last equal, or a repair from it succeeded. */
  readonly #verifiedMs = new Map<string, number>();
  /** For each peer, its latest context, or else the first that has not arrived here completely. */
  readonly #seen = new Map<string, { readonly context: Context; readonly atMs: number }>();
  /** Each writer's highest counter at the last ping. Those that have changed most recently come last. */
  readonly #highest = new Map<Incarnation, number>();
  /** When a slow push to or from each peer was first and last reported, since the peer was verified. */
  readonly #slow = new Map<string, { readonly firstMs: number; readonly lastMs: number }>();
  #pushedMs = -Infinity;

  constructor(store: Store, options: PostponementOptions, areAllUp: () => boolean) {
    this.#store = store;
    this.#options = options;
    this.#areAllUp = areAllUp;
  }

  /** The context to send with a ping; undefined while no writes flow. Of a large one, only the latest writes of the latest writers. */
  contextToSend(now: Now): Context | undefined {
    const { context } = this.#store;
    if (!this.#isBusy(now)) return undefined;
    if (context.rangeCount <= this.#options.pingRangesMax) return context.clone();
    for (const incarnation of context.incarnations()) {
      if (this.#highest.get(incarnation) === context.highest(incarnation)) continue;
      this.#highest.delete(incarnation);
      this.#highest.set(incarnation, context.highest(incarnation));
    }
    return context.only([...this.#highest.keys()].slice(-LATEST_WRITERS)).lastRanges();
  }

  explains(peer: string, now: Now): boolean {
    const isVerified = now.monotonicMs - (this.#verifiedMs.get(peer) ?? -Infinity) < POSTPONED_MS_MAX;
    return this.#isSlow(peer, now) || (isVerified && this.isInFlight(peer, now));
  }

  /** Whether writes flow, and the contexts show that none of the peer's was lost. */
  isInFlight(peer: string, now: Now): boolean {
    const { context } = this.#store;
    if (!this.#isBusy(now)) return false;
    const seen = this.#seen.get(peer);
    if (seen === undefined) return context.exceptionCount === 0 && this.#areAllUp();
    // A ping and a pong may follow each other closely.
    return context.covers(seen.context) || now.monotonicMs - seen.atMs < this.#options.pingEveryMs / 2;
  }

  /** A push has been received or acknowledged. */
  onPush({ monotonicMs }: Now): void {
    this.#pushedMs = monotonicMs;
  }

  /** Returns true if that postpones repairs. */
  onSlowPush(peer: string, now: Now): boolean {
    this.#slow.set(peer, { firstMs: this.#slow.get(peer)?.firstMs ?? now.monotonicMs, lastMs: now.monotonicMs });
    return this.#isSlow(peer, now);
  }

  /** Call this after `explains` has judged the same ping. */
  onPing(peer: string, context: Context | undefined, { monotonicMs }: Now): void {
    const earlier = this.#seen.get(peer);
    // A deposed primary discards writes that it has shown. Those never arrive.
    const wasDiscarded = this.#store.history !== undefined && earlier !== undefined && context?.covers(earlier.context) === false;
    if (earlier !== undefined && !wasDiscarded && !this.#store.context.covers(earlier.context)) return;
    if (context === undefined) this.#seen.delete(peer);
    else this.#seen.set(peer, { context, atMs: monotonicMs });
  }

  onVerified(peer: string, { monotonicMs }: Now): void {
    this.#verifiedMs.set(peer, monotonicMs);
    this.#seen.delete(peer);
    this.#slow.delete(peer);
  }

  /** A repair has failed, or a peer is down and its last pushes may have reached only some nodes. */
  reset(): void {
    this.#verifiedMs.clear();
    this.#seen.clear();
  }

  #isSlow(peer: string, { monotonicMs }: Now): boolean {
    const { firstMs = -Infinity, lastMs = -Infinity } = this.#slow.get(peer) ?? {};
    return monotonicMs - lastMs < this.#options.pingEveryMs && monotonicMs - firstMs < POSTPONED_MS_MAX;
  }

  #isBusy({ monotonicMs }: Now): boolean {
    return monotonicMs - this.#pushedMs < this.#options.pingEveryMs;
  }
}
