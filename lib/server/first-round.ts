/**
 * The first round with the peers: after startup, clients wait until every peer has replied or refused the connection, and all differences
 * are repaired.
 *
 * Otherwise a node that was down for an hour would serve stale values for the tenth of a second that it needs to catch up. The wait has a
 * limit, because a node must also serve clients when its peers do not respond.
 *
 * A load balancer can use other nodes meanwhile, so the node stays unready for longer than clients wait. That happens only once: after a
 * network split, both sides repair, and both would leave the load balancer.
 */
import type { StartupGate } from "../api/http/app.ts";
import type { Replica } from "../cluster/replica/replica.ts";
import type { NodePart } from "./parts.ts";

export interface FirstRound extends NodePart {
  readonly gate: StartupGate;
  /** Opens no later than `gate`. A node that fetches keys on demand need not hold its clients for a long first repair. */
  readonly clientGate: StartupGate;
  /** Opens the gate if the round is complete. */
  check(): void;
}

export interface FirstRoundDeps {
  readonly replica: Pick<Replica, "membership" | "repairingWith" | "load">;
  /** How long clients wait at most. */
  readonly waitMsMax: number;
  /** How long the node is unready at most. It is always unready while clients wait. */
  readonly unreadyMsMax: number;
  /** Returns false while another part of the node is still starting. */
  readonly othersAreReady: () => boolean;
  readonly fetchesOnDemand: () => boolean;
}

export function createFirstRound({ replica, waitMsMax, unreadyMsMax, othersAreReady, fetchesOnDemand }: FirstRoundDeps): FirstRound {
  const gate = createGate();
  const clientGate = createGate();
  const end = (): void => {
    clearTimeout(timer);
    gate.open();
    clientGate.open();
  };
  const timer = setTimeout(end, waitMsMax);
  const hasMetAll = (): boolean => othersAreReady() && replica.membership.peers().every(({ status }) => status !== "unknown");
  const unreadyUntilMs = performance.now() + unreadyMsMax;
  let hasCaughtUp = false;
  const check = (): void => {
    if (hasCaughtUp || replica.repairingWith !== undefined || replica.load.wantedPulls > 0) return;
    if (!gate.isOpen && hasMetAll()) end();
    hasCaughtUp = gate.isOpen;
  };
  return {
    gate,
    clientGate,
    check,
    onEvent: ({ kind }) => {
      if (kind !== "members-changed") check();
    },
    onTick() {
      check();
      if (!clientGate.isOpen && fetchesOnDemand() && hasMetAll()) clientGate.open();
    },
    notReady() {
      if (!gate.isOpen) return "the first round with the peers is not over";
      check();
      return hasCaughtUp || performance.now() >= unreadyUntilMs ? undefined : "this node is still catching up with its peers";
    },
    drain: end,
  };
}

function createGate(): StartupGate & { open(): void } {
  const { promise: opened, resolve } = Promise.withResolvers<void>();
  const gate = {
    isOpen: false,
    opened,
    open(): void {
      gate.isOpen = true;
      resolve();
    },
  };
  return gate;
}
