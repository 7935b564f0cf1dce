/** The part of a node that sends its clients' requests to the primary. lib/cluster/primary decides which node that is. */
import type { PrimaryAdmin } from "../../api/http/operator.ts";
import type { HttpServer } from "../../net/listener/server.ts";
import type { FirstRound } from "../first-round.ts";
import { createForwarding, type Forwarding, type ForwardingDeps } from "../forwarding/forwarding.ts";
import type { HolderDeps } from "../forwarding/holder.ts";
import type { ServeOptions } from "../options.ts";
import type { Assembled } from "../parts.ts";
import { STALL_MS, watchPauses } from "../stalls.ts";
import { refusalOf } from "./gate.ts";
import { ALL_KEYS, PrimaryRouter } from "./router.ts";
import { PrimaryServers, type ForwardListener } from "./servers.ts";

export interface PrimaryPart extends Forwarding, PrimaryAdmin {
  watchForwards(listener: ForwardListener): void;
}

interface PrimaryDeps extends ForwardingDeps {
  readonly round: Pick<FirstRound, "check">;
  readonly server: Pick<HttpServer, "port" | "oldRequests">;
}

const NO_PRIMARY_IN_REACH = "this node reaches no primary that serves; see concord status";

const ONE_PARTITION: HolderDeps["stores"] = { partitions: 1, partitionOf: () => 0, isServing: () => true };

/** Undefined without the setting, and on a ring, which has no claims. */
export function primaryPartOf(deps: PrimaryDeps, options: Partial<ServeOptions>): PrimaryPart | undefined {
  const { primary, replica } = deps.node;
  if (primary === undefined) return undefined;
  const { oldRequests } = deps.server;
  // The clients of a single node have nowhere else to go.
  const hasPeers = (): boolean => replica.membership.peers().length > 0;
  const onStall = (): void => {
    if (hasPeers()) oldRequests.noteStall();
  };
  const expireConnections = (why: string): void => {
    if (!hasPeers()) return;
    deps.log.write("warn", `This node ${why}. It closes all connections, so that no old request runs`);
    oldRequests.expireConnections();
  };
  const pauses = watchPauses(oldRequests, deps.log, (ms) =>
    ms < primary.options.failoverMs ? onStall() : expireConnections(`was paused for ${(ms / 1000).toFixed(1)} s`),
  );
  const { forwarding, servers, router, inbox } = createForwarding(deps, options, ONE_PARTITION, (own, client) => {
    const finder = new PrimaryServers({ primary, replica, holder: own, client, onStall });
    return { servers: finder, router: new PrimaryRouter(primary, finder) };
  });
  let assembled: Assembled | undefined;
  let waitingSinceMs: number | undefined = performance.now();
  let ownTerm: number | undefined;
  let hasCaughtUp = false;
  primary.onChange(() => {
    if (ownTerm !== undefined && primary.current?.isSelf !== true && primary.wasDeposed(ownTerm)) expireConnections("has lost its role");
    ownTerm = router.ownTerm;
    if (performance.now() - (waitingSinceMs ?? Infinity) >= STALL_MS) onStall();
    waitingSinceMs = primary.route === "wait" ? (waitingSinceMs ?? performance.now()) : undefined;
    router.onChange();
    servers.update();
    deps.round.check();
    if (primary.route === "forward" || primary.whyCutOff !== undefined) assembled?.runner.store.blocking.recheck();
  });
  return {
    ...forwarding,
    watchForwards: (listener) => {
      servers.onForward = listener;
    },
    isPrimary: () => router.isServing,
    handOver(to) {
      // Any other name may be a typing error, or the very node that this one waits for.
      if (to !== undefined && [replica.self.name, replica.self.address, replica.self.id].includes(to)) primary.stopWaiting();
      return servers.call(ALL_KEYS, { method: "hand-over", to });
    },
    start(node) {
      assembled = node;
      const { election } = replica.primary!;
      const handover = {
        onDrained: () => deps.node.tick("wake"),
        isRunning: () => election.isHandingOver && deps.node.stopped === undefined,
        hasMoved: () => primary.current?.isSelf !== true,
      };
      election.pauseClients = () => node.runner.store.pause.hold(handover);
      return forwarding.start?.(node);
    },
    onTick: () => servers.update(),
    stop: pauses.stop,
    notReady() {
      if (primary.whyCutOff !== undefined) return refusalOf(primary);
      const { waitsFor, voters } = primary.status();
      if (waitsFor !== undefined) return `this node waits for ${waitsFor}, the last primary`;
      // A rolling restart must wait for this. Only once, because no voter counts for a moment when the list changes.
      const own = replica.primary!.election.quorum && voters!.members.find(({ name }) => name === replica.self.name);
      hasCaughtUp ||= own?.state === "counts" && own.behind === undefined;
      if (!hasCaughtUp && own?.state === "joining") return "this voter has not caught up, so it does not count yet";
      if (!hasCaughtUp && own !== undefined) return `this voter has not caught up: it lacks about ${own.behind} writes`;
      // An ordinary takeover must not make a load balancer drop every node.
      return performance.now() - (waitingSinceMs ?? Infinity) > 2 * primary.options.failoverMs ? NO_PRIMARY_IN_REACH : undefined;
    },
    get isStarting() {
      return primary.route === "wait";
    },
    async retire() {
      await primary.retire();
      await assembled?.runner.store.pause.ended;
      if (primary.route === "forward") await inbox.finish();
    },
    drain() {
      inbox.stop();
      servers.drain();
    },
  };
}
