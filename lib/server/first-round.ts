/**
 * The first round with the peers: after startup, clients wait until every peer has replied or refused the connection, and all differences
 * are repaired.
 *
 * Otherwise a node that was down for an hour would serve stale values for the tenth of a second that it needs to catch up. The wait has a
 * limit, because a node must also serve clients when its peers do not respond.
 */
import type { Gate } from "../api/http/app.ts";
import type { Replica } from "../cluster/replica/replica.ts";
import type { NodePart } from "./parts.ts";

export interface FirstRound extends NodePart {
  readonly gate: Gate;
  /** Opens no later than `gate`. A node that fetches keys on demand need not hold its clients for a long first repair. */
  readonly clientGate: Gate;
  /** Opens the gate if the round is complete. */
  check(): void;
}

/** `othersAreReady` returns false while another part of the node is still starting. */
export function createFirstRound(
  replica: Pick<Replica, "membership" | "repairingWith" | "load">,
  waitMsMax: number,
  othersAreReady: () => boolean,
  fetchesOnDemand: () => boolean,
): FirstRound {
  const gate = createGate();
  const clientGate = createGate();
  const end = (): void => {
    clearTimeout(timer);
    gate.open();
    clientGate.open();
  };
  const timer = setTimeout(end, waitMsMax);
  const hasMetAll = (): boolean => othersAreReady() && replica.membership.peers().every(({ status }) => status !== "unknown");
  const isComplete = (): boolean => replica.repairingWith === undefined && replica.load.wantedPulls === 0 && hasMetAll();
  const check = (): void => {
    if (!gate.isOpen && isComplete()) end();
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
    notReady: () => (gate.isOpen ? undefined : "the first round with the peers is not over"),
    drain: end,
  };
}

function createGate(): Gate & { open(): void } {
  let resolve: () => void = () => undefined;
  const gate = {
    isOpen: false,
    opened: new Promise<void>((done) => (resolve = done)),
    open(): void {
      gate.isOpen = true;
      resolve();
    },
  };
  return gate;
}
