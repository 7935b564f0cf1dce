/** What a node saves about its members, and how the next run adds them to the configured peers. */
import { addressOf, polledRoute } from "../../core/peer-routes.ts";
import type { Now } from "../../core/ports.ts";
import type { Remembered, SavedMember } from "../../core/wire/member-gossip.ts";
import { MESSAGES } from "../../core/wire/message.ts";
import type { ConfiguredAddresses } from "./configured-addresses.ts";
import type { ClusterMember } from "./member.ts";
import type { Membership } from "./membership.ts";
import { hasAnswered, memberOfRow } from "./relays.ts";

/** `contactMs`: see contacts.ts. */
export function rowToSave(membership: Membership, saved: SavedMember, contactMs: number | undefined): SavedMember {
  const { contactMs: _contact, isDormant: wasDormant, isSpoke: wasSpoke, ...row } = saved;
  const member = membership.findNode({ id: row.id, instance: "" });
  // A peer that has pinged this node but not answered it yet is known only by its address.
  const isPinged = member !== undefined || row.addresses.some((address) => membership.find(address)?.id === "");
  // A node that has just made contact may not be a peer yet.
  const isSilent = contactMs !== undefined || wasDormant === true;
  const { storesMembers, storesStreams, storesGroups } = member ?? {};
  return {
    ...row,
    ...(storesMembers !== undefined && { storesMembers, storesStreams, storesGroups }),
    ...(contactMs !== undefined && { contactMs }),
    ...((member?.isSpoke ?? wasSpoke) === true && { isSpoke: true }),
    ...(row.belongs === "here" && !row.hasJoined && !isPinged && isSilent && { isDormant: true }),
  };
}

/** Differs whenever the state must be saved again. */
export function changesIn({ cluster, members, configured }: Remembered): string {
  const rows = members.map((row) => {
    const abilities = [row.storesMembers, row.storesStreams, row.storesGroups, row.isCapable];
    return [row.id, row.version, row.belongs, ...abilities, row.contactMs, row.isDormant, row.isSpoke].join();
  });
  return [JSON.stringify(configured), ...cluster.ids, String(cluster.isAlone), ...rows].join();
}

/** A member that was forgotten is not contacted, even if it is a configured peer. */
export function restoreMembers(membership: Membership, rows: readonly SavedMember[], configured: ConfiguredAddresses, now: Now): void {
  const here = rows.filter(({ belongs, isDormant }) => belongs === "here" && isDormant !== true);
  const used = new Set(here.flatMap(({ addresses }) => addresses));
  const forgotten = rows.flatMap(({ belongs, addresses }) => (belongs === "forgotten" ? addresses : []));
  const gone = configured.saved.flatMap(({ fate, address }) => (fate === "gone" ? address : []));
  for (const address of [...forgotten, ...gone]) {
    const member = membership.find(address);
    if (member === undefined || used.has(address)) continue;
    configured.onGone(member);
    membership.remove(member);
  }
  const moves = configured.saved.filter((record) => record.fate === "moved").filter(({ address }) => !used.has(address));
  for (const { id, name, addresses, isSpoke = false } of here) {
    const ownMoves = moves.filter((move) => move.id === id);
    const known = [...addresses, ...ownMoves.map(({ address }) => address)];
    const listed = known.map((address) => membership.find(address)).find((member) => member?.id === "");
    const learn = (address: string) => membership.learn(address, now.wallMs);
    const addressed = listed ?? addresses.map(learn).find((learned) => learned !== undefined);
    // Spokes often share one address.
    const member = addressed ?? (isSpoke && addresses.length > 0 ? learn(polledRoute(addressOf(addresses[0]!), id)) : undefined);
    if (member === undefined) continue;
    Object.assign(member, { id, name, isSpoke });
    member.lastSeenMs = now.monotonicMs;
    for (const address of addresses) membership.addRoute(member, address);
    for (const { address, to } of ownMoves) restoreMove(membership, member, address, to);
  }
}

/** The old address stays a fallback, as it was before the restart. */
function restoreMove(membership: Membership, member: ClusterMember, from: string, to: string): void {
  const duplicate = membership.find(from);
  if (duplicate !== undefined && duplicate.id === "") membership.remove(duplicate);
  for (const address of [from, to]) membership.addRoute(member, address);
  if (!member.routes.includes(to)) return;
  member.dropRoute(to);
  member.routes.unshift(to);
  member.currentAddress = to;
}

/** A peer that has not answered this process gets the abilities that the member list reports. */
export function adoptAbilities(membership: Membership, rows: readonly SavedMember[]): void {
  if (membership.members().every((member) => hasAnswered(member) || member.reads > 0)) return;
  for (const row of rows) {
    const member = row.isCapable === true && row.belongs === "here" ? memberOfRow(membership, row) : undefined;
    if (member === undefined || hasAnswered(member)) continue;
    member.storesMembers = member.storesStreams = member.storesGroups = true;
    member.reads = MESSAGES.publish.number;
  }
}

/** A list without a cluster name was saved by 0.2.0, so its members count as that old until they say otherwise. */
export function restoreSupport(membership: Membership, { cluster, members }: Remembered): void {
  for (const { id, storesMembers, storesStreams, storesGroups } of members) {
    const member = membership.findNode({ id, instance: "" });
    if (member === undefined) continue;
    member.storesMembers = cluster.name === undefined ? false : storesMembers;
    member.storesStreams = storesStreams === true;
    member.storesGroups = storesGroups === true;
  }
}
