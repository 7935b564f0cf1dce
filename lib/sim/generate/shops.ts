/**
 * What operators do to a star of shops: they share one address, clone a folder, and empty, restore or fill the hub. Meanwhile one shop
 * extends the TTLs of another's carts while it is offline, or all shops write hashes that expire at once (checks/shops.ts).
 */
import type { DiskFate, Plan, PlannedFault, PlannedNode } from "../plan.ts";
import { Prng } from "../prng.ts";
import { starOf } from "./star.ts";

/** What the shops advertise if they share an address. It leads nowhere. */
export const SHARED_ADDRESS = "lan";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

/** The story of the carts, in seconds. The creator and the extender are online together only before `apart`, and after `extenderBack`. */
const AT = { cloned: 15, apart: 45, created: 55, handedOn: 62, extended: 95, operated: 100, creatorBack: 110, extenderBack: 165, end: 200 };

/** One seed in twenty, among those that no test pins. */
export function hasShops(seed: number): boolean {
  return seed >= 3_000 && seed % 20 === 19;
}

export function shopsSizeOf(seed: number): number {
  return new Prng(`shops size ${seed}`).between(5, 6);
}

/** `plan`: it has only faults of the network. */
export function withShops(plan: Plan): Plan {
  const prng = new Prng(`shops ${plan.seed}`);
  const names = plan.nodes.map(({ name }) => name);
  const hubs = prng.between(1, 2);
  const { nodes, nat } = starOf(names, hubs);
  const address = prng.chance(0.6) ? SHARED_ADDRESS : undefined;
  const star: Plan = {
    ...plan,
    hubs,
    nodes: nodes.map((node, at) => (at < hubs || address === undefined ? node : { ...node, address })),
    settings: { ...plan.settings, answerBytesMax: 100_000, answerStepMax: 32, pushKeysMax: 10_000 },
    faults: [{ ...nat, links: [...nat.links, ...names.map((name) => [name, SHARED_ADDRESS] as const)] }],
  };
  const story = prng.chance(0.75) ? withCarts(star, prng, plan.faults) : withTraffic(star, prng);
  return { ...story, faults: story.faults.toSorted((a, b) => a.atMs - b.atMs) };
}

function withTraffic(star: Plan, prng: Prng): Plan {
  const isFull = prng.chance(0.5);
  const endMs = 130_000;
  const hubs = isFull ? star.nodes.slice(0, prng.between(1, star.hubs!)) : [];
  const full = hubs.map(({ name }): PlannedFault => ({ kind: "no-space", atMs: 30_000, untilMs: endMs, node: name }));
  const traffic = { fromMs: 20_000, everyMs: isFull ? 1_000 : 250, ttlMs: isFull ? 15_000 : 2_000 };
  const settings = { ...star.settings, linkMs: prng.pick([5, 200]) };
  return { ...star, settings, operations: [], endMs, shops: { traffic }, faults: [...star.faults, ...full] };
}

function withCarts(star: Plan, prng: Prng, noise: readonly PlannedFault[]): Plan {
  const names = star.nodes.map(({ name }) => name);
  const hubs = names.slice(0, star.hubs);
  const [creator, extender, third] = names.slice(star.hubs) as [string, string, string];
  const offline = (shop: string, from: number, until: number): PlannedFault => {
    const links = hubs.flatMap((hub) => [[shop, hub] as const, [hub, shop] as const]);
    return { kind: "cut", shape: "split", atMs: 1_000 * from, untilMs: 1_000 * until, links };
  };
  const restart = (node: string, at: number, disk: DiskFate, from?: string): PlannedFault => {
    return { kind: "restart", atMs: 1_000 * at, node, downMs: prng.between(1, 3_000), disk, ...(from !== undefined && { from }) };
  };
  const origin = prng.pick(["own", "own", "clone", "older-clone", "newcomer"] as const);
  const clones = origin === "clone" || origin === "older-clone" ? [extender, third] : [];
  const fate = prng.pick(["kept", "empty", "restored"] as const);
  const operated = hubs.slice(0, prng.between(1, hubs.length));
  const startMsOf = ({ name }: PlannedNode): number => {
    if (clones.includes(name)) return 1_000 * AT.cloned + 1;
    return origin === "newcomer" && name === third ? 1_000 * (AT.creatorBack + 5) : 0;
  };
  // The hub notices an early cut before the leap, so its contact is older than the carts. Older clones need that time to separate.
  const leavesEarly = origin !== "older-clone" && new Prng(`shops cut ${star.seed}`).chance(0.5);
  const faults: PlannedFault[] = [
    ...clones.map((clone) => restart(clone, AT.cloned, origin === "clone" ? "twin" : "older-twin", creator)),
    offline(extender, leavesEarly ? AT.apart - 18 : AT.apart, AT.handedOn),
    { kind: "leap", atMs: 1_000 * (AT.apart + 5), byMs: 10 * MINUTE_MS },
    offline(creator, AT.handedOn, AT.creatorBack),
    // A third shop that stays online would learn the extender's contacts from the hub.
    ...names.slice(star.hubs! + 2).flatMap((shop) => (prng.chance(0.7) ? offline(shop, AT.apart, AT.creatorBack) : [])),
    offline(extender, AT.extended - 1, AT.extenderBack),
    ...operated.flatMap((node): PlannedFault[] => [{ kind: "copy", atMs: 1_000 * AT.extended, node }, restart(node, AT.operated, fate)]),
    { kind: "leap", atMs: 1_000 * (AT.operated + 5), byMs: 3 * HOUR_MS },
    ...noise.flatMap((fault) => ("share" in fault ? { ...fault, atMs: fault.atMs + 60_000, untilMs: fault.untilMs + 60_000 } : [])),
  ];
  // Twins with one address share the hub's pushes until they have noticed each other, so those promise no order.
  const sharesRoute = origin === "older-clone" && star.nodes.at(-1)!.address !== undefined;
  const isSplit = (atMs: number): boolean => sharesRoute && atMs > 1_000 * AT.cloned && atMs < 1_000 * AT.apart;
  const carts = { creator, createdMs: 1_000 * AT.created, extender, extendedMs: 1_000 * AT.extended, addsFromMs: 1_000 * AT.extenderBack };
  return {
    ...star,
    nodes: star.nodes.map((node) => ({ ...node, startMs: startMsOf(node) })),
    operations: star.operations.filter(({ atMs }) => !isSplit(atMs)),
    endMs: 1_000 * AT.end,
    shops: { carts },
    faults: [...star.faults, ...faults],
  };
}
