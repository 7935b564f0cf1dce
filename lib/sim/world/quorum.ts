/** How many copies a read or a write may request. A node refuses more. */
import { ringOf } from "../../cluster/ring/ring.ts";
import type { Machine } from "./machine.ts";

export function quorumMax({ running }: Machine): number {
  const replica = running?.node.replica;
  return replica === undefined ? 0 : (ringOf(replica)?.table?.holders[0]!.length ?? 1 + replica.membership.peers().length);
}

/** Gives the lowest that this can have been since the call. A member may go, and another come, while a request is queued. */
export function watchQuorum(machine: Machine): () => number {
  const { departures } = machine;
  const atStart = quorumMax(machine);
  return () => Math.min(quorumMax(machine), atStart - (machine.departures - departures));
}
