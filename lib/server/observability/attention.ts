/**
 * What a person has to decide or to mend, in one sentence each: what is the matter, and what to do about it. The status lists them, and `/readyz`,
 * which answers to everybody and names no addresses, says that there are some.
 */
import type { NodeStatus } from "../../core/interface/kv.ts";
import type { RepairReceipt } from "../../core/interface/output.ts";

export function attentionOf({ repairs, peers }: Pick<NodeStatus, "repairs" | "peers">): string[] {
  const differing = new Set(peers.filter(({ inSync }) => inSync !== true).map(({ address }) => address));
  return repairs.filter(({ peer, kept }) => kept > 0 && differing.has(peer)).map(keptText);
}

/** `/readyz` of a node that is ready. */
export const SEE_STATUS = "this node needs a decision: concord status, or GET /status, says which";

/** Of a repair that the breaker has stopped (store/guards.ts). */
export function keptText({ peer, kept }: Pick<RepairReceipt, "peer" | "kept">): string {
  const values = kept === 1 ? "1 value" : `${kept} values`;
  return (
    `${peer} has seen ${values} that it does not hold, and cannot show that they were deleted, so they stay here. ` +
    `If it has lost them, stop it, delete its data folder and start it again: it is filled from here. ` +
    `If they are to go: concord repair --peer=${peer} --accept-removals`
  );
}
