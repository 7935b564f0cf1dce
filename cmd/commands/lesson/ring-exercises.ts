/** The exercises of the lesson on the ring. They judge the layout as the queried node reports it. */
import type { PartitionsStatus } from "../../../lib/core/interface/ring-status.ts";
import type { ClusterView, Missing } from "./cluster-view.ts";
import type { Exercise } from "./exercises.ts";

/** The page's button writes key1 to key100. */
const KEYS = 100;

/** The goal also needs all keys, and all copies of each. */
function onRing(goal: string, judge: (ring: PartitionsStatus, view: ClusterView) => Missing): Exercise {
  return {
    goal,
    async check(view) {
      const ring = view.nodes[0]?.status?.partitions;
      if (ring === undefined) return "these nodes are no ring: start them with the command of this lesson";
      const missing = judge(ring, view);
      if (missing !== undefined) return missing;
      if (ring.short.length > 0) return "some partitions are short of copies: start the stopped nodes, and check again in a moment";
      const count = await view.count("key");
      return count < KEYS ? `the ring has ${count} of the keys key1 to key${KEYS}: press "Write ${KEYS} keys"` : undefined;
    },
  };
}

export const RING: readonly Exercise[] = [
  onRing(`Each of the ${KEYS} keys is on three nodes.`, ({ copies, nodes }) => {
    if (copies !== 3) return `the ring keeps ${copies} ${copies === 1 ? "copy" : "copies"} of each key`;
    return nodes < 3 ? "three copies need three nodes: add a node" : undefined;
  }),
  onRing(`node2 has left the ring, and none of the ${KEYS} keys is lost.`, (_, { nodes }) =>
    nodes.some(({ name }) => name === "node2") ? "node2 is still in the ring; a node that is only stopped keeps its partitions" : undefined,
  ),
];
