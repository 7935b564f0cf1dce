/**
 * Convergence of a ring. After the faults stop, all nodes must use one table that lists exactly them. Each must hold its assignments and nothing
 * else, and the holders of each partition must agree with each other and with the ledger.
 */
import { ringOf, type Ring } from "../../cluster/ring/ring.ts";
import { isHolder, type Table } from "../../cluster/ring/table.ts";
import type { Partition } from "../../core/data/placement.ts";
import { allPartitions, partitionOf } from "../../core/partitions/slots.ts";
import { sameSummary } from "../../core/wire/message.ts";
import { checkHolders } from "../checks/convergence.ts";
import { machineAt } from "../world/address-aliases.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

/** What is not settled yet; undefined if the ring has converged. */
export function whyUnsettled(world: World, machines: readonly Machine[]): string | undefined {
  const busy = machines.find((machine) => !machine.isRunning || !machine.disk.isIdle || ringAt(machine).stores.pendingRows > 0);
  if (busy !== undefined) return `${busy.name} is down or still writing`;
  const first = ringAt(machines[0]!);
  const { table } = first;
  if (table === undefined) return `${machines[0]!.name} has no table`;
  const other = machines.find((machine) => ringAt(machine).table?.hash !== table.hash || ringAt(machine).origin !== first.origin);
  if (other !== undefined) return `${other.name} and ${machines[0]!.name} have different tables`;
  const listsAll = table.nodes.length === machines.length && table.nodes.every(({ id }) => machines.some((machine) => machine.id === id));
  if (!listsAll) return `the table's ${table.nodes.length} nodes are not the ${machines.length} that run`;
  if (machines.some((machine) => ringAt(machine).view(machine.running!.clock.now()).waitsForZones)) return "a node waits for more zones";
  const misplaced = machines.map((machine) => world.zones.whyUnsettled(ringAt(machine))).find((why) => why !== undefined);
  if (misplaced !== undefined) return misplaced;
  for (const partition of allPartitions(table.partitions)) {
    const holders = holdersOf(machines, table, partition);
    for (const machine of machines) {
      const state = ringAt(machine).stores.stateOf(partition);
      if (state !== (holders.includes(machine) ? "ready" : undefined))
        return `partition ${partition} is ${state ?? "missing"} at ${machine.name}`;
    }
    const summaries = holders.map((machine) => ringAt(machine).stores.get(partition)!.summary());
    if (!summaries.every((summary) => sameSummary(summary, summaries[0]!))) return `the holders of partition ${partition} differ`;
  }
  return undefined;
}

export function checkRing(world: World, machines: readonly Machine[]): void {
  const table = ringAt(machines[0]!).table!;
  const groups = allPartitions(table.partitions).map((partition) => holdersOf(machines, table, partition));
  for (const [partition, holders] of groups.entries()) {
    const left = machines.find((machine) => !holders.includes(machine) && machine.disk.rowsOf(partition).length > 0);
    if (left !== undefined) world.fail("copy-left-over", `${left.name} still has rows of partition ${partition}`);
  }
  checkHolders(world, groups, (key) => partitionOf(key, table.partitions));
  if (table.copies !== world.plan.ring!.copies && !world.moves.askedCopies.has(table.copies))
    world.fail("wrong-copies", `the ring keeps ${table.copies} copies, which no operator asked for`);
}

/**
 * The operator's duties once the faults have ended: forget the members that are gone for good, and declare a partition lost if no disk has
 * a complete copy of it. Only the loss of a disk may make that necessary.
 */
export function operateRing(world: World, machines: readonly Machine[]): void {
  const running = machines.filter(({ isRunning }) => isRunning);
  // A node that has both moved and lost its folder does not replace its former self.
  const hasMoved = (address: string) => (world.addresses.get(machineAt(address)) ?? address) !== address;
  // Nor does a member that takes over its address, as a copied folder does whose original is gone, or has taken a new id.
  const keepsCopiedId = ({ id, copiedId }: Machine) => id === copiedId && machines.filter((other) => other.id === id).length === 1;
  // Its address may be the only way to reach it, so the operator waits until it has met a peer.
  const hasMet = (machine: Machine) => machines.length === 1 || machine.running!.node.replica.membership.peers().some(({ isUp }) => isUp);
  const takers = running.filter(keepsCopiedId).filter(hasMet);
  const isTakenOver = (id: string, address: string) => id !== "" && takers.some(({ name }) => name === machineAt(address));
  const isGone = (id: string, address: string) =>
    machines.every((machine) => machine.id !== id) && (hasMoved(address) || isTakenOver(id, address));
  // Forgetting the old address of a moved node removes it from the table, until it has reported its new one.
  for (const { name, id } of machines) if (world.addresses.has(name) && id !== undefined) world.moves.mayGo.add(id);
  for (const machine of running) machine.forgetRetired(isGone);
  if (running.length < machines.length || running.some((machine) => ringAt(machine).table === undefined)) return;
  const isLost = (partition: Partition) => !machines.some(({ disk }) => disk.isComplete(partition));
  const lost = machines.every(({ disk }) => disk.isIdle) ? allPartitions(world.plan.ring!.partitions).filter(isLost) : [];
  if (lost.length === 0) return;
  const unexplained = lost.find((partition) => world.losses.excuseForCopy(partition, 0) === undefined);
  if (unexplained !== undefined)
    return world.fail("no-complete-copy", `no node has partition ${unexplained}, although no disk has lost it`);
  world.coverage.count("declared-lost");
  for (const machine of running) machine.operate({ type: "declare-lost", partitions: lost });
}

/** Call this just before the nodes of a zone fail. */
export function checkZoneOutage(world: World, machines: readonly Machine[], zone: string): void {
  if (whyUnsettled(world, machines) !== undefined) return;
  const survivors = machines.filter(({ name }) => world.zones.zoneOf(name) !== zone);
  world.zones.checkOutage(zone, ringAt(machines[0]!).table!, survivors.map(ringAt));
}

function holdersOf(machines: readonly Machine[], table: Table, partition: Partition): Machine[] {
  return machines.filter(({ id }) => isHolder(table, partition, id!));
}

function ringAt({ running }: Machine): Ring {
  return ringOf(running!.node.replica)!;
}
