/** All that a node needs only if its data is partitioned (../modes.ts). */
import type { PlacementPlan } from "../../cluster/replica/placement.ts";
import { onRing, ringOf } from "../../cluster/ring/ring.ts";
import { createForwarding, type Forwarding, type ForwardingDeps } from "../forwarding/forwarding.ts";
import type { Lag } from "../forwarding/lag.ts";
import { RingServers } from "../forwarding/ring-servers.ts";
import { RingRouter } from "../forwarding/router.ts";
import type { LinkLimits } from "../links/http-links.ts";
import type { NodeData } from "../node-data.ts";
import { primarySettingsOf, type NodeOptions, type ServeOptions } from "../options.ts";

export { ringShareOf } from "../../cluster/maintenance/ring-share.ts";
export { discardConversion } from "../../core/partitions/conversion.ts";
export { lagOf } from "../forwarding/lag.ts";
export { partitionedLineOf, partitionedView } from "./events.ts";
export { openRingData } from "./open-data.ts";
export { ringOperationsOf } from "./operations.ts";

/** The base protocol assumes all keys on each node, and reverse polls carry no requests of clients. */
export const RING_LINK_LIMITS: LinkLimits = {
  neverPolls: true,
  baseRefusal: "a partitioned cluster does not replicate with stores that speak only the base protocol",
};

/** The partitions in the form that a replica takes. */
export function placementOf({ stores, copies }: NonNullable<NodeData["ring"]>, options: NodeOptions): PlacementPlan {
  // No existing ring can know a port that the system has only just picked.
  const isUnknown = "port" in options && options.port === 0 && options.address === undefined;
  return onRing(stores, { ...(isUnknown && { foundAfterMs: 0 }), ...options.ringTuning, copies, zone: options.zone });
}

/** Undefined if the node is not partitioned. */
export function ringForwardingOf(deps: ForwardingDeps, lag: Lag | undefined, options: Partial<ServeOptions>): Forwarding | undefined {
  const { replica } = deps.node;
  const ring = ringOf(replica);
  if (ring === undefined || lag === undefined) return undefined;
  const hasPrimaries = primarySettingsOf(options) !== undefined;
  const { forwarding, holder, inbox, servers, router } = createForwarding(deps, options, ring.stores, (own, client) => {
    const finder = new RingServers(ring, own, client, () => replica.self.id, hasPrimaries, lag);
    return { servers: finder, router: new RingRouter(ring.stores, finder, replica.members.level) };
  });
  return {
    ...forwarding,
    onEvent(event) {
      if (event.kind === "ring-routes") for (const part of [holder, servers, router]) part.onRoutes();
    },
    retire: () => inbox.handBack(),
    // Other nodes turn to other holders, and this node's own requests can still finish.
    drain() {
      inbox.stop();
      router.stopWatching();
    },
    async close() {
      servers.close();
      await forwarding.close?.();
    },
  };
}
