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
  /** Opens the gate if the round is complete. */
  check(): void;
}

/** `othersAreReady` returns false while another part of the node is still starting. */
export function createFirstRound(
  replica: Pick<Replica, "membership" | "repairingWith" | "load">,
  waitMsMax: number,
  othersAreReady: () => boolean,
): FirstRound {
  let isOpen = false;
  let open: () => void = () => undefined;
  const opened = new Promise<void>((resolve) => (open = resolve));
  const end = (): void => {
    isOpen = true;
    clearTimeout(timer);
    open();
  };
  const timer = setTimeout(end, waitMsMax);
  const isComplete = (): boolean => {
    if (replica.repairingWith !== undefined || replica.load.wantedPulls > 0 || !othersAreReady()) return false;
    return replica.membership.members().every(({ status }) => status !== "unknown");
  };
  const check = (): void => void (!isOpen && isComplete() && end());
  return {
    gate: {
      get isOpen() {
        return isOpen;
      },
      opened,
    },
    check,
    onEvent: ({ kind }) => void (kind !== "members-changed" && check()),
    onTick: check,
    notReady: () => (isOpen ? undefined : "the first round with the peers is not over"),
    drain: end,
  };
}
