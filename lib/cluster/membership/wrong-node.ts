/**
 * Decides what it means when a node answers at the address of a member with another id. Either it has replaced that member, as after the
 * loss of a disk, or the address is wrong for now: a name is stale, or an IP address was reused. Then the member is only down.
 */
import type { GossipMember } from "../../core/wire/member-gossip.ts";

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

export function hasReplaced({ at, advertised, hasCoexisted }: Answer, { addresses: [own], hasJoined }: GossipMember): boolean {
  if (hasCoexisted) return false;
  if (advertised === at || advertised === own) return true;
  if (at === own) return LOCALHOST.test(advertised) && !LOCALHOST.test(at);
  // A name in --peers may outlast its machine's IP address. One in --join may be a load balancer.
  return !hasJoined;
}
