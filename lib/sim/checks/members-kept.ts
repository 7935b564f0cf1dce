/** Wrong addresses remove no member. Exempt are plans in which a node may take the wrong one for a peer that it has never met. */
import type { Remembered } from "../../core/wire/member-gossip.ts";
import type { World } from "../world/world.ts";

/** Nodes without faults have met by then, even over the slowest links. */
const MET_ALL_MS = 10_000;

export function checkMembersKept(world: World, name: string, remembered: Remembered | undefined, next: Remembered): void {
  const { faults, nodes } = world.plan;
  const metMs = Math.max(...nodes.map(({ startMs }) => startMs)) + MET_ALL_MS;
  if (!faults.some(({ kind }) => kind === "wrong-address") || faults.some(({ atMs }) => atMs < metMs)) return;
  for (const { id, belongs, name: member } of remembered?.members ?? []) {
    const isKept = next.members.some((row) => row.id === id && row.belongs === "here");
    if (belongs === "here" && !isKept && !world.moves.mayGo.has(id)) world.fail("member-removed", `${name} has removed ${member}`);
  }
}
