/** Checked every few seconds: whatever is bounded is within its bound. */
import { INBOX_MAX } from "../cluster/node/node.ts";
import { REPLICA_DEFAULTS } from "../cluster/config.ts";
import type { Machine } from "./world/machine.ts";
import type { World } from "./world/world.ts";

export function checkLimits(world: World, machine: Machine): void {
  if (machine.life === undefined) return;
  const { replica, backlog } = machine.life.node;
  const { settings } = world.plan;
  const members = replica.membership.members();
  const { pushKeys, waitingWrites, wantedPulls } = replica.load;
  const bounded: readonly (readonly [string, number, number])[] = [
    ["keys waiting to be pushed", pushKeys, settings.pushKeysMax * members.length],
    ["writes waiting for copies", waitingWrites, REPLICA_DEFAULTS.waitingWritesMax],
    ["peers to repair from", wantedPulls, members.length],
    ["inputs waiting", backlog.inbox, INBOX_MAX],
    ["writes waiting", backlog.writes, INBOX_MAX],
    ["members", members.length, membersMax(world)],
    ["recent deletions", replica.store.recentDeletions.size, settings.recentDeletionsMax],
  ];
  for (const [what, size, max] of bounded) {
    if (size > max) world.fail("limit-exceeded", `${machine.name} has ${size} ${what}, ${max} at most`);
  }
}

/** Nobody but the planned nodes ever pings. Each address of theirs that somebody knows may be a node of its own until something has answered there. */
function membersMax({ plan: { nodes, faults } }: World): number {
  const addresses = new Set(nodes.flatMap(({ name, peers }) => [name, ...peers]));
  const atBroker = new Set(faults.map((fault) => (fault.kind === "sighted" ? fault.other : "")));
  const moves = faults.filter(({ kind }) => kind === "moved").length;
  return addresses.size + atBroker.size + moves;
}
