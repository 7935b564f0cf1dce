/** How much input a node has rejected. */
import type { Meter } from "../../net/listener/meter.ts";
import type { Store } from "../../core/store/store.ts";
import type { EventCounters } from "./counters.ts";

export interface RejectionCounts {
  /** Rejected requests, by reason. */
  readonly requests: Readonly<Record<string, number>>;
  /** Rejected peer messages, by reason. */
  readonly peers: Readonly<Record<string, number>>;
  /** Values that were kept because a peer's removal of them was unexplained. */
  readonly valuesKept: number;
  /** Values with a timestamp too far in the future to advance the clock. They are still stored. */
  readonly valuesFarAhead: number;
}

export function refusedOf(meter: Meter, counters: EventCounters, stores: readonly Store[]): RejectionCounts {
  return {
    requests: Object.fromEntries(meter.refused),
    peers: Object.fromEntries(counters.refused),
    valuesKept: stores.reduce((sum, { removals }) => sum + removals.refused, 0),
    valuesFarAhead: counters.stampsFarAhead,
  };
}
