/**
 * Takes a node with a full disk out of a load balancer, while another node has room. Its clients would get 507 for each write, and would
 * miss the values that other nodes have stored. With a primary or on a ring, a full node forwards requests, and stays ready.
 */
import type { Peer } from "../../cluster/membership/peer.ts";
import type { Replica } from "../../cluster/replica/replica.ts";
import type { Clock } from "../../core/ports.ts";
import { isNearlyFull } from "../../core/rows/disk-space.ts";
import type { NodePart } from "../parts.ts";

export function watchFullDisk({ placement, membership }: Replica, clock: Clock): NodePart {
  let fullSinceMs = Infinity;
  // Disks of equal size fill together. If older pongs counted, each node would leave for the others, and none would serve reads.
  const hasRoom = ({ answeredPingMs, unfit }: Peer): boolean => answeredPingMs > fullSinceMs && unfit !== "full" && unfit !== "leaving";
  return {
    onTick() {
      fullSinceMs = isNearlyFull(placement.reader) ? Math.min(fullSinceMs, clock.now().monotonicMs) : Infinity;
    },
    notReady() {
      const isSpared = membership.peers().some((peer) => canTakeClients(peer) && hasRoom(peer));
      return isSpared ? "this node's disk is full, and another node has room" : undefined;
    },
  };
}

/** A hub or a spoke is at another site, and a peer without an instance is another kind of store. */
function canTakeClients({ isUp, instance, isHub, isSpoke }: Peer): boolean {
  return isUp && instance !== "" && isHub !== true && !isSpoke;
}
