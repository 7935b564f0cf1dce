/** How much input a node has rejected. */
import type { RejectionCounts } from "../../core/interface/node-report.ts";
import type { Meter } from "../../net/listener/meter.ts";
import type { Store } from "../../core/store/store.ts";
import type { EventCounters } from "./counters.ts";

export function refusedOf(meter: Meter, counters: EventCounters, stores: readonly Store[]): RejectionCounts {
  return {
    requests: Object.fromEntries(meter.refused),
    peers: Object.fromEntries(counters.refused),
    valuesKept: stores.reduce((sum, { removals }) => sum + removals.refused, 0),
    valuesFarAhead: counters.stampsFarAhead,
  };
}
