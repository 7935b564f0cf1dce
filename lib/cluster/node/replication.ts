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

  barrier(sinceMs: number, peers?: number, onDisk = false): () => number {
    const { placement, membership } = this.#replica;
    const now = this.#clock.now();
    const isCounted = (address: string): boolean => !onDisk || membership.find(address)?.unfit !== "memory";
    // The fastest peers may be those that do not count.
    const hurried = onDisk ? Infinity : peers;
    const counts = [...placement.copies].flatMap(({ pusher }) => pusher.barrier(sinceMs, now, hurried, isCounted) ?? []);
    if (counts.length === 0) return () => membership.peers().filter(({ isUp, address }) => isUp && isCounted(address)).length;
    this.#wake();
    // Partitions have different holders.
    return () => Math.min(...counts.map((count) => count()));
  }

  hasPeerInMemory(): boolean {
    return this.#replica.membership.peers().some(({ unfit }) => unfit === "memory");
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
