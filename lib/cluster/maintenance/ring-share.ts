/** The share that a new or emptied node of a ring waits for (filling.ts): the partitions that the layout table gives it. */
import type { Replica } from "../replica/replica.ts";
import { isComplete } from "../ring/peers.ts";
import { ringOf } from "../ring/ring.ts";
import { hasNode, partitionsOf } from "../ring/table.ts";
import { SOURCE_DOWN, type Share } from "./share.ts";

/** Undefined if the node is not partitioned. */
export function ringShareOf(replica: Replica): Share | undefined {
  const { self } = replica;
  const ring = ringOf(replica);
  if (ring === undefined) return undefined;
  return {
    isEmpty: ring.stores.held().length === 0,
    progress() {
      const { table } = ring;
      if (table === undefined) return { kind: "unknown" };
      if (!hasNode(table, self.id)) return { kind: "filling", why: "this node is not in the layout table yet" };
      const assigned = partitionsOf(table, self.id);
      const missing = assigned.filter((partition) => !ring.stores.isServing(partition));
      // A ring of one may have been founded by an emptied node, which then loses to the real one.
      if (table.nodes.length === 1 && missing.length === 0) return { kind: "unknown" };
      if (missing.length === 0) return { kind: "filled" };
      const sources = missing.flatMap((partition) => ring.partition(partition)!.copies).filter(({ state }) => isComplete(state));
      if (sources.length === 0) return { kind: "unknown" };
      const why = `this node is still copying ${missing.length} of its ${assigned.length} partitions`;
      return { kind: "filling", why: sources.some(({ isUp }) => isUp) ? why : why + SOURCE_DOWN };
    },
  };
}
