/** Checks every few seconds that each queue and list is within its limit. */
import { INBOX_MAX } from "../../cluster/node/node.ts";
import { REPLICA_DEFAULTS } from "../../cluster/config.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

export function checkLimits(world: World, machine: Machine): void {
  if (machine.running === undefined) return;
  const { replica, backlog } = machine.running.node;
  const { settings } = world.plan;
  const peers = replica.membership.peers();
  const { pushKeys, waitingWrites, wantedPulls } = replica.load;
  const copies = [...replica.placement.copies];
  const queues = peers.length * copies.length;
  const bounded: readonly (readonly [string, number, number])[] = [
    ["keys waiting to be pushed", pushKeys, settings.pushKeysMax * queues],
    ["writes waiting for copies", waitingWrites, REPLICA_DEFAULTS.waitingWritesMax],
    ["peers to repair from", wantedPulls, queues + (world.plan.ring === undefined ? 0 : 1)],
    ["inputs waiting", backlog.inbox, INBOX_MAX],
    ["writes waiting", backlog.writes, INBOX_MAX],
    ["members", peers.length, membersMax(world)],
    ["recent deletions", Math.max(0, ...copies.map(({ store }) => store.recentDeletions.size)), settings.recentDeletionsMax],
  ];
  for (const [what, size, max] of bounded) {
    if (size > max) world.fail("limit-exceeded", `${machine.name} has ${size} ${what}; the limit is ${max}`);
  }
}

/** Only planned nodes send pings, but each known address may count as a separate member until it has responded. */
function membersMax({ plan: { nodes, faults } }: World): number {
  const addresses = new Set(nodes.flatMap(({ name, peers }) => [name, ...peers]));
  const atBroker = new Set(faults.map((fault) => (fault.kind === "discovered" ? fault.other : "")));
  const moves = faults.filter(({ kind }) => kind === "moved").length;
  return addresses.size + atBroker.size + moves;
}
