/**
 * What a person has to decide or to mend, in one sentence each: what is the matter, and what to do about it. The status lists them, and `/readyz`,
 * which answers to everybody and names no addresses, says that there are some.
 */
import type { NodeStatus } from "../../core/interface/kv.ts";
import type { RepairReceipt, UnreachedPeer } from "../../core/interface/output.ts";
import type { MemberExchange } from "../../cluster/replica/member-exchange.ts";

export function attentionOf({ repairs, peers }: Pick<NodeStatus, "repairs" | "peers">): string[] {
  const differing = new Set(peers.filter(({ inSync }) => inSync !== true).map(({ address, formerAddress }) => formerAddress ?? address));
  return repairs.filter(({ peer, kept }) => kept > 0 && differing.has(peer)).map(keptText);
}

/** A node that refuses others, or is alone although its flags name peers. */
export function attentionOfMembers({ refused, unreached }: Pick<MemberExchange, "refused" | "unreached">): string[] {
  const silent = unreached.filter(({ address }) => !refused.some(({ peer }) => peer === address));
  return [...refused.map(refusedText), ...(silent.length > 0 ? [aloneText(silent)] : [])];
}

export function refusedText({ peer, why }: { readonly peer: string; readonly why: string }): string {
  return (
    `This node refuses ${peer}: ${why}. ` +
    `If they should be one cluster, restart the nodes of both with the same --cluster=NAME, which merges their data. ` +
    `If not, take the wrong address out of --peers or --join, and run concord forget where it is still listed as a member.`
  );
}

export function aloneText(unreached: readonly UnreachedPeer[]): string {
  const tried = unreached.map(({ address, why }) => `${address} (${why})`).join(", ");
  return (
    `This node has joined nobody, so its writes have no second copy. It keeps trying ${tried}. ` +
    `Start a member there, or name a running member in --join or --peers. To run alone, start it with --peers= and without --join.`
  );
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
