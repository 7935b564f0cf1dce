/**
 * Decides what it means when a node answers at the address of a member with another id. Either it has replaced that member, as after the
 * loss of a disk, or the address is wrong for now: a name is stale, or an IP address was reused. Then the member is only down.
 */
import type { GossipMember } from "../../core/wire/member-gossip.ts";
import type { Ping } from "../../core/wire/message.ts";
import { addressOf } from "./member.ts";
import type { Membership } from "./membership.ts";

export interface Answer {
  /** The address that was pinged. */
  readonly at: string;
  /** The address that the answering node advertises. */
  readonly advertised: string;
  /** It is this node itself, or was already a member when the expected one was last seen. */
  readonly hasCoexisted: boolean;
}

/** What a node without `--address` advertises, wherever it runs. */
const LOCALHOST = /^https?:\/\/localhost\b/;

/** Spokes at different sites advertise the same localhost address, and nobody dials it. So only their names tell them apart. */
export function isOtherSpoke({ address, name }: Pick<Ping, "address" | "name">, member: { readonly name: string }): boolean {
  return LOCALHOST.test(address) && member.name !== "" && member.name !== name;
}

/** Whether the pong came from where this member is expected. `from`: the route that was pinged. */
export function isInPlaceOf(row: GossipMember, from: string, pong: Ping, membership: Membership): boolean {
  if (pong.isPolled === true) {
    if (isOtherSpoke(pong, row)) return false;
    // An emptied spoke gets a suffixed route if it starts before its last run is seen to be down.
    const former = membership.find(pong.address);
    if (former?.id === row.id && former.status === "dead" && row.name === pong.name) return true;
  }
  return row.id === membership.find(from)?.id || row.addresses[0] === addressOf(from);
}

export function hasReplaced({ at, advertised, hasCoexisted }: Answer, { addresses: [own], hasJoined }: GossipMember): boolean {
  if (hasCoexisted) return false;
  if (advertised === at || advertised === own) return true;
  if (at === own) return LOCALHOST.test(advertised) && !LOCALHOST.test(at);
  // A name in --peers may outlast its machine's IP address. One in --join may be a load balancer.
  return !hasJoined;
}
