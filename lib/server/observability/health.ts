/** The health of a node: why it is not ready, and how much input it has rejected. */
import type { Gate } from "../../api/http/app.ts";
import type { Meter } from "../../net/listener/meter.ts";
import type { Store } from "../../core/store/store.ts";
import type { Node } from "../../cluster/node/node.ts";
import { ringOf } from "../../cluster/ring/ring.ts";
import type { EventCounters } from "./counters.ts";

/** Undefined if the node is ready for clients. */
export function notReadyReason(node: Pick<Node, "stopped" | "replica">, gate: Pick<Gate, "isOpen">): string | undefined {
  if (node.stopped !== undefined) return node.stopped.message;
  if (!gate.isOpen) return "the first round with the peers is not over";
  const ring = ringOf(node.replica);
  return ring !== undefined && ring.table === undefined
    ? "the ring has no layout table yet; it needs an answer from every listed peer"
    : undefined;
}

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
