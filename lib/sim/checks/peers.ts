/** What must be true of the members of each node: the other machines, each once, met as soon as all have started, each with an id of its own. */
import type { Machine } from "../world/machine.ts";
import { machineAt } from "../world/spelling.ts";
import type { World } from "../world/world.ts";

/** Ticks come every second, and a node pings at its first one. */
const FIRST_PING_MS = 1_000;

/** Frames that are sent one after the other until two nodes have met, with room for those that gather. */
const FRAMES = 12;

/** The machines that its members which are up stand for, those that only visit it as well (node/visits.ts). `answered`: only those that have answered the last ping. */
function upAt({ life }: Machine, answered = false): string[] {
  const members = life?.node.replica.membership.members() ?? [];
  return members
    .filter(({ isUp, ping }) => isUp && !(answered && ping !== undefined))
    .map(({ route }) => machineAt(route.split("#", 1)[0]!));
}

/** Where nothing fails, nodes that have started in any order do not wait for the next round of pings. */
export function expectMeeting(world: World, machines: readonly Machine[]): void {
  const { nodes, faults, settings } = world.plan;
  const isTold = nodes.every(({ peers }) => new Set(peers.map(machineAt)).size >= nodes.length - 1);
  const startedMs = Math.max(...nodes.map(({ startMs }) => startMs));
  if (startedMs === 0 || faults.length > 0 || !isTold) return;
  world.events.at(startedMs + 2 * FIRST_PING_MS + FRAMES * (settings.linkMs + Math.max(0, settings.gatherMs)), () => {
    for (const machine of machines) {
      const missing = machines.find((other) => other !== machine && !upAt(machine).includes(other.name));
      if (missing !== undefined) world.fail("met-late", `${machine.name} has not met ${missing.name}, though all have started`);
    }
  });
}

/** Two rounds of pings later: whoever knows one knows all. Where some cannot connect to others, a visitor may be between two visits. */
export function checkAllKnown(world: World, machines: readonly Machine[]): void {
  if (world.plan.faults.some(({ kind }) => kind === "one-side")) return;
  for (const machine of machines) {
    const missing = machines.find((other) => other !== machine && !upAt(machine).includes(other.name));
    if (missing !== undefined) world.fail("member-unknown", `${machine.name} does not know ${missing.name}`);
  }
}

/** After all faults, when the nodes hold the same. */
export function checkPeers(world: World, machines: readonly Machine[]): void {
  for (const machine of machines) {
    const others = upAt(machine, true);
    const twice = others.find((name, i) => name === machine.name || others.indexOf(name) < i);
    if (twice !== undefined) world.fail("peer-twice", `${machine.name} counts ${twice} as one node too many`);
    const twin = machines.find((other) => other !== machine && other.id === machine.id && others.includes(other.name));
    if (twin !== undefined) world.fail("id-twice", `${machine.name} and ${twin.name} have one id`);
  }
}

/**
 * Whether there are two clusters that cannot know that they were meant to be one: no node of one has met a node of the other, and no two list each other.
 * To them it looks like a wrong address, and they are right to refuse (peers/belonging.ts).
 */
export function haveFormedApart({ plan, clusterIds }: World, machines: readonly Machine[]): boolean {
  // Who draws an id too soon has caused it.
  if ([...clusterIds.values()].includes(false)) return false;
  const idsOf = ({ life, remembered }: Machine) => life?.node.replica.members.cluster.ids ?? remembered?.cluster.ids ?? [];
  const lists = (a: Machine, b: Machine) => plan.nodes.some(({ name, peers }) => name === a.name && peers.map(machineAt).includes(b.name));
  const hasMet = (a: Machine, b: Machine) => a.met.has(`${a.id}${b.id}`);
  // One that is back without its folder, and still alone, is known by its address.
  const isBack = (a: Machine) => a.met.size > 0 && a.remembered?.cluster.isAlone === true;
  const areStrangers = (a: Machine, b: Machine) => !hasMet(a, b) && !(lists(a, b) && lists(b, a)) && !isBack(a);
  const formed = machines.filter((machine) => idsOf(machine).length > 0);
  const verdicts = formed.flatMap((a) =>
    formed.filter((b) => !idsOf(a).some((id) => idsOf(b).includes(id))).map((b) => areStrangers(a, b)),
  );
  return verdicts.length > 0 && verdicts.every(Boolean);
}
