/** Membership checks: each node knows every other machine exactly once, meets it promptly, and has a unique id. */
import { addressOf, isBorrowed } from "../../core/peer-routes.ts";
import { SHARED_ADDRESS } from "../generate/shops.ts";
import type { Machine } from "../world/machine.ts";
import { machineAt } from "../world/address-aliases.ts";
import type { World } from "../world/world.ts";

/** Ticks come every second, and a node pings at its first one. */
const FIRST_PING_MS = 1_000;

/** Number of sequential frames that two nodes need to meet, with a margin for batching. */
const FRAMES = 12;

/** On either side, a pong can wait for a running sync, and then for the five that a new record of the voters takes. */
const SYNCS = 12;

/**
 * The machines that this node considers up, including those that reach it by reverse poll. `answered`: only those that answered the last
 * ping.
 */
function upAt({ running }: Machine, answered = false): string[] {
  const peers = running?.node.replica.membership.peers() ?? [];
  // A borrowed route names its receiver. Until the next ping it may lead to another machine, which then confirms nothing.
  const isNamed = (route: string): boolean => addressOf(route) === SHARED_ADDRESS || isBorrowed(route);
  return peers
    .filter(({ isUp, ping }) => isUp && !(answered && ping !== undefined))
    .map(({ route, name }) => (isNamed(route) ? name : machineAt(addressOf(route))));
}

/** Until the first fault, nodes must meet before the next ping round, whatever order they started in. */
export function expectMeeting(world: World, machines: readonly Machine[]): void {
  const { nodes, faults, settings, primary } = world.plan;
  const allListPeers = nodes.every(({ peers }) => new Set(peers.map(machineAt)).size >= nodes.length - 1);
  const startedMs = Math.max(...nodes.map(({ startMs }) => startMs));
  const syncsMs = SYNCS * (primary?.limits?.syncMs ?? 0);
  const dueMs = startedMs + 2 * FIRST_PING_MS + syncsMs + FRAMES * (settings.linkMs + Math.max(0, settings.gatherMs));
  if (startedMs === 0 || faults.some(({ atMs }) => atMs <= dueMs) || !allListPeers) return;
  world.events.at(dueMs, () => {
    // The kill of a voter in the middle of its catch-up is a fault that no plan lists.
    const unharmed = machines.filter(({ hasCrashed }) => !hasCrashed);
    for (const machine of unharmed) {
      const missing = unharmed.find((other) => other !== machine && !upAt(machine).includes(other.name));
      if (missing !== undefined) world.fail("met-late", `${machine.name} has not met ${missing.name}, though all have started`);
    }
  });
}

/** Two ping rounds after convergence, every node must know all others, and take those for up that it can connect to and that can call it. */
export function checkAllKnown(world: World, machines: readonly Machine[]): void {
  if (world.plan.hubs !== undefined) return checkStar(world, machines, world.plan.hubs);
  const oneWay = world.plan.faults.flatMap((fault) => (fault.kind === "one-side" ? fault.links : []));
  // Behind a one-way link, a node may be between two reverse polls.
  const isPolled = (a: Machine, b: Machine) => oneWay.some((link) => link.includes(a.name) && link.includes(b.name));
  for (const machine of machines) {
    const missing = machines.find((other) => other !== machine && !isPolled(machine, other) && !upAt(machine).includes(other.name));
    if (missing !== undefined) world.fail("member-unknown", `${machine.name} does not know ${missing.name}`);
  }
}

/** Each spoke is a peer of every hub, and every node shows all others as alive. */
function checkStar(world: World, machines: readonly Machine[], hubs: number): void {
  for (const [at, machine] of machines.entries()) {
    const { peers } = machine.running!.kv.status();
    for (const [otherAt, { name }] of machines.entries()) {
      const isShown = peers.some(
        (peer) => peer.name === name && peer.status !== "dead" && (peer.via === undefined) === Math.min(at, otherAt) < hubs,
      );
      if (otherAt !== at && !isShown) world.fail("member-unknown", `${machine.name} does not show ${name} as it is connected`);
    }
  }
}

/** Runs after convergence. */
export function checkPeers(world: World, machines: readonly Machine[]): void {
  for (const machine of machines) {
    const others = upAt(machine, true);
    const twice = others.find((name, i) => name === machine.name || others.indexOf(name) < i);
    if (twice !== undefined) world.fail("peer-twice", `${machine.name} counts ${twice} more than once`);
    const twin = machines.find((other) => other !== machine && other.id === machine.id && others.includes(other.name));
    if (twin !== undefined) world.fail("id-twice", `${machine.name} and ${twin.name} have the same id`);
  }
}

/**
 * Whether two clusters formed that cannot know they were meant to be one: their nodes have never met, and no two of them list each other.
 * To them this looks like a wrong address, so they are right to reject each other.
 */
export function haveFormedSeparately({ plan, clusterIds }: World, machines: readonly Machine[]): boolean {
  // No excuse if a node generated a cluster id before it had met all its configured peers.
  if ([...clusterIds.values()].includes(false)) return false;
  const lists = (a: Machine, b: Machine) => plan.nodes.some(({ name, peers }) => name === a.name && peers.map(machineAt).includes(b.name));
  // A node that restarted without its data and is still alone is recognised by its address.
  const isBack = (a: Machine) => a.met.size > 0 && (a.running?.node.replica.members ?? a).remembered?.cluster.isAlone === true;
  const areStrangers = (a: Machine, b: Machine) => !hasMet(a, b) && !(lists(a, b) && lists(b, a)) && !isBack(a);
  // Forgetting a member before the cluster has an id undoes both the meeting and the flag.
  const hasForgotten = (a: Machine, b: Machine) => a.remembered?.members.some(({ id, belongs }) => id === b.id && belongs === "forgotten");
  const areApart = (a: Machine, b: Machine) => areStrangers(a, b) || hasForgotten(a, b) === true || hasForgotten(b, a) === true;
  const formed = machines.filter((machine) => idsOf(machine).length > 0);
  const verdicts = formed.flatMap((a) => formed.filter((b) => !shareId(a, b)).map((b) => areApart(a, b)));
  return verdicts.length > 0 && verdicts.every(Boolean);
}

/** Whether two strangers have different ids only until the next ping between one of them and a member that has the other's id. */
export function areMerging(a: Machine, b: Machine, machines: readonly Machine[]): boolean {
  const hasBridge = (from: Machine, to: Machine) => machines.some((via) => shareId(via, to) && hasMet(from, via) && hasMet(via, from));
  return !hasMet(a, b) && !hasMet(b, a) && (hasBridge(a, b) || hasBridge(b, a));
}

const idsOf = ({ running, remembered }: Machine) => running?.node.replica.members.cluster.ids ?? remembered?.cluster.ids ?? [];
const shareId = (a: Machine, b: Machine) => idsOf(a).some((id) => idsOf(b).includes(id));
const hasMet = (a: Machine, b: Machine) => a.met.has(`${a.id}${b.id}`);
