/** Implements `Replication` with the acknowledgements of pushes. It sends no messages of its own. */
import type { Replication } from "../../core/interface/replication.ts";
import type { Clock } from "../../core/ports.ts";
import type { Replica } from "../replica/replica.ts";

export class NodeReplication implements Replication {
  readonly #replica: Replica;
  readonly #clock: Clock;
  readonly #wake: () => void;
  readonly #listeners = new Set<() => void>();

  /** `wake` makes the node run a batch, at whose end it sends the pushes that are due. */
  constructor(replica: Replica, clock: Clock, wake: () => void) {
    this.#replica = replica;
    this.#clock = clock;
    this.#wake = wake;
  }

  now(): number {
    return this.#clock.now().monotonicMs;
  }

  barrier(sinceMs: number, peers?: number): () => number {
    const { placement, membership } = this.#replica;
    const now = this.#clock.now();
    const counts = [...placement.copies].flatMap(({ pusher }) => pusher.barrier(sinceMs, now, peers) ?? []);
    if (counts.length === 0) return () => membership.peers().filter(({ isUp }) => isUp).length;
    this.#wake();
    // Partitions have different holders.
    return () => Math.min(...counts.map((count) => count()));
  }

  peersInMemory(): number {
    return this.#replica.membership.peers().filter(({ isUp, unfit }) => isUp && unfit === "memory").length;
  }

  onProgress(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The node calls this after each batch. */
  notify(): void {
    if (this.#listeners.size > 0) for (const listener of this.#listeners) listener();
  }
}
