/**
 * The memory budget that the stores of a partitioned node share, so that together they take about as much as a single store.
 *
 * The lists of recent changes are pooled, because one hot key can put all writes into one partition. Other structures grow with the number
 * of keys, and each store gets a fixed share.
 */
import { RingPool } from "../data/ring-buffer.ts";
import type { RecentDeletion } from "./recent.ts";
import { RemovalPool, RECENT_REMOVALS_MAX } from "./removals.ts";

export class StoreBudget {
  /** The largest number of stores. A power of two. */
  readonly stores: number;
  readonly deletions: RingPool<RecentDeletion>;
  readonly removals = new RemovalPool(RECENT_REMOVALS_MAX);

  constructor(stores: number, recentDeletionsMax: number) {
    this.stores = stores;
    this.deletions = new RingPool(recentDeletionsMax);
  }
}

/** One store's part of `whole`, but at least `least`. Without a budget it is the whole. */
export function shareOf(budget: StoreBudget | undefined, whole: number, least = 1): number {
  return Math.max(least, Math.floor(whole / (budget?.stores ?? 1)));
}
