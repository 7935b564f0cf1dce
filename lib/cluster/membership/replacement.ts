/**
 * Decides what it means when a node answers in the place of a member with another id. Either it has replaced that member, as after the
 * loss of a disk, or the address is wrong for now: a name is stale, or an IP address was reused. Then the member is only down.
 */
import type { GossipMember } from "../../core/wire/member-gossip.ts";
import type { Ping } from "../../core/wire/message.ts";
import { dialledAt } from "../../core/peer-routes.ts";

export interface Answer extends Pick<Ping, "name" | "address" | "isPolled"> {
  /** The route that was pinged. */
  readonly route: string;
  /** The id of the peer that has this route. */
  readonly expected: string | undefined;
  /** The id of the dead peer at the address that the answer advertises. */
  readonly deadThere: string | undefined;
  /** It comes from this node itself, or from one that was already a member when the row's was last seen. */
  readonly hasCoexisted: boolean;
}

/** What a node without `--address` advertises, wherever it runs. */
const LOCALHOST = /^https?:\/\/localhost\b/;

/** Returns a clause about the answering node, or undefined if the row's member stays. */
export function whyReplaced(row: Pick<GossipMember, "id" | "name" | "addresses" | "hasJoined">, answer: Answer): string | undefined {
  const [own] = row.addresses;
  const at = dialledAt(answer.route);
  const isPolled = answer.isPolled === true;
  // Spokes at different sites may advertise the same address, and nobody dials it. So only their names tell them apart.
  if (isPolled && row.name !== answer.name) return undefined;
  // An emptied spoke gets a suffixed route if it starts before its last run is seen to be down.
  const isSuccessor = isPolled && row.id === answer.deadThere;
  if (!isSuccessor && row.id !== answer.expected && own !== at) return undefined;
  if (answer.hasCoexisted) return undefined;
  if (answer.address === at || answer.address === own) return "advertises its address";
  if (at === own) return LOCALHOST.test(answer.address) && !LOCALHOST.test(at) ? "answers at its address, and has no --address" : undefined;
  // A name in --peers may outlast its machine's IP address. One in --join may be a load balancer.
  return row.hasJoined ? undefined : "answers at the address that is configured for it";
}
