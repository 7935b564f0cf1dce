/** Checks that a node removes no member by itself, also while addresses lead to the wrong nodes. */
import type { Remembered } from "../../core/wire/member-gossip.ts";
import { machineAt } from "../world/address-aliases.ts";
import type { World } from "../world/world.ts";

export function checkMembersKept(world: World, name: string, remembered: Remembered | undefined, next: Remembered): void {
  // Under a new cluster name, a node without peers takes its folder for a copy, and waits until its members call.
  const { peers } = world.plan.nodes.find((node) => node.name === name)!;
  if (peers.every((peer) => peer === name) && remembered?.cluster.name !== next.cluster.name) return;
  for (const { id, belongs, name: member } of remembered?.members ?? []) {
    const isKept = next.members.some((row) => row.id === id && row.belongs === "here");
    // Of two ids of one machine, each replaces the other when its message arrives, and a late message may be that of the old one.
    const isOnlyId = [...world.ids.values()].some((ids) => ids.size === 1 && ids.has(id));
    if (belongs === "here" && !isKept && isOnlyId && !world.moves.mayGo.has(id))
      world.fail("member-removed", `${name} has removed ${member}`);
  }
}

/**
 * "A node with an empty folder cannot recognise a wrong address" (membership.md). If n2 is the first to answer at a node's configured
 * address n1, the real n1 later looks like the new machine of n2. That verdict lasts until n2 refutes it.
 */
export function excuseMistakenMember(world: World, by: string, replaced: { readonly peer: string; readonly name: string }): void {
  const isConfigured = world.plan.nodes.some(({ name, peers }) => name === by && peers.includes(replaced.peer));
  const hasWrongAddresses = world.plan.faults.some(({ kind }) => kind === "wrong-address");
  if (!isConfigured || !hasWrongAddresses || machineAt(replaced.peer) === replaced.name) return;
  for (const id of world.ids.get(replaced.name) ?? []) world.moves.mayGo.add(id);
}
