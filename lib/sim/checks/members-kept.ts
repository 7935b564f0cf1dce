/** Checks that a node removes no member by itself, also while addresses lead to the wrong nodes. */
import type { Remembered } from "../../core/wire/member-gossip.ts";
import type { Excuse } from "../excuses.ts";
import { machineAt } from "../world/address-aliases.ts";
import type { World } from "../world/world.ts";

/** Each member that goes from a node's list is one case. */
export function checkMembersKept(world: World, name: string, remembered: Remembered | undefined, next: Remembered): void {
  const { peers } = world.plan.nodes.find((node) => node.name === name)!;
  const isRenamed = peers.every((peer) => peer === name) && remembered?.cluster.name !== next.cluster.name;
  for (const { id, belongs, name: member } of remembered?.members ?? []) {
    if (belongs !== "here" || next.members.some((row) => row.id === id && row.belongs === "here")) continue;
    const isWanted = world.moves.mayGo.has(id) && !world.mistaken.has(id);
    if (world.shares.judges("member-removed", isWanted ? undefined : excuseFor(world, id, isRenamed)) && !isWanted)
      world.fail("member-removed", `${name} has removed ${member}`);
  }
}

function excuseFor({ ids, mistaken }: World, id: string, isRenamed: boolean): Excuse | undefined {
  if (isRenamed) return "cluster-renamed";
  if (mistaken.has(id)) return "wrong-address";
  // Of two ids of one machine, each replaces the other when its message arrives.
  return ids.values().some((ofMachine) => ofMachine.size === 1 && ofMachine.has(id)) ? undefined : "late-identity";
}

/**
 * If n2 is the first to answer at a node's configured address n1, the real n1 later looks like the new machine of n2. That verdict lasts
 * until n2 refutes it.
 */
export function excuseMistakenMember(world: World, by: string, replaced: { readonly peer: string; readonly name: string }): void {
  const isConfigured = world.plan.nodes.some(({ name, peers }) => name === by && peers.includes(replaced.peer));
  const hasWrongAddresses = world.plan.faults.some(({ kind }) => kind === "wrong-address");
  if (!isConfigured || !hasWrongAddresses || machineAt(replaced.peer) === replaced.name) return;
  for (const id of world.ids.get(replaced.name) ?? []) {
    world.mistaken.add(id);
    world.moves.mayGo.add(id);
  }
}
