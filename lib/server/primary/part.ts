/** The part of a node that sends its clients' requests to the primary. lib/cluster/primary decides which node that is. */
import type { PrimaryAdmin } from "../../api/http/operator.ts";
import type { FirstRound } from "../first-round.ts";
import { createForwarding, type Forwarding, type ForwardingDeps } from "../forwarding/forwarding.ts";
import type { HolderDeps } from "../forwarding/holder.ts";
import type { ServeOptions } from "../options.ts";
import type { Assembled } from "../parts.ts";
import { ALL_KEYS, PrimaryRouter } from "./router.ts";
import { PrimaryServers } from "./servers.ts";

export interface PrimaryPart extends Forwarding, PrimaryAdmin {}

interface PrimaryDeps extends ForwardingDeps {
  readonly round: Pick<FirstRound, "check">;
}

const NO_PRIMARY_IN_REACH = "this node reaches no primary that serves; see concord status";

const ONE_PARTITION: HolderDeps["stores"] = { partitions: 1, partitionOf: () => 0, isServing: () => true };

/** Undefined without the setting, and on a ring, which has no claims. */
export function primaryPartOf(deps: PrimaryDeps, options: Partial<ServeOptions>): PrimaryPart | undefined {
  const { primary, replica } = deps.node;
  if (primary === undefined) return undefined;
  const { forwarding, servers, router, inbox } = createForwarding(deps, options, ONE_PARTITION, (holder, client) => {
    const finder = new PrimaryServers({ primary, replica, holder, client });
    return { servers: finder, router: new PrimaryRouter(primary, finder) };
  });
  let assembled: Assembled | undefined;
  let waitingSinceMs: number | undefined = performance.now();
  primary.onChange(() => {
    waitingSinceMs = primary.route === "wait" ? (waitingSinceMs ?? performance.now()) : undefined;
    router.onChange();
    servers.update();
    deps.round.check();
    if (primary.route === "forward") assembled?.runner.store.blocking.recheck();
  });
  return {
    ...forwarding,
    isPrimary: () => router.isServing,
    handOver: (to) => servers.call(ALL_KEYS, { method: "hand-over", to }),
    start(node) {
      assembled = node;
      return forwarding.start?.(node);
    },
    onTick: () => servers.update(),
    // An ordinary takeover must not make a load balancer drop every node.
    notReady: () => (performance.now() - (waitingSinceMs ?? Infinity) > 2 * primary.options.failoverMs ? NO_PRIMARY_IN_REACH : undefined),
    get isStarting() {
      return primary.route === "wait";
    },
    async retire() {
      await primary.retire();
      if (primary.route === "forward") await inbox.finish();
    },
    drain() {
      inbox.stop();
      servers.drain();
    },
  };
}
