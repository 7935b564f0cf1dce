/**
 * A star whose shops are off at night, and boot offline with any clock. NTP corrects a clock at any later moment, or never. The hubs
 * reboot too, so that no node may be left that knows the time (checks/reboots.ts).
 */
import type { Plan, PlannedFault } from "../plan.ts";
import { Prng } from "../prng.ts";
import { EPOCH_MS } from "../world/clock.ts";
import { starOf } from "./star.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

/** The first night begins when the nodes have agreed on the time. Each night and its day take this long, without their leaps. */
const FIRST_NIGHT_MS = 20_000;
const ROUND_MS = 70_000;

/** One seed in twenty, among those that no test pins. */
export function hasReboots(seed: number): boolean {
  return seed >= 3_000 && seed % 20 === 9;
}

export function rebootsSizeOf(seed: number): number {
  return new Prng(`reboots size ${seed}`).between(2, 5);
}

export function withReboots(plan: Plan): Plan {
  const prng = new Prng(`reboots ${plan.seed}`);
  const names = plan.nodes.map(({ name }) => name);
  const hubs = names.length > 3 ? prng.between(1, 2) : 1;
  const { nodes, nat } = starOf(names, hubs);
  const nights = prng.between(1, 3);
  const faults = Array.from({ length: nights }, (_, night) => nightOf(prng, names, hubs, night)).flat();
  return {
    ...plan,
    hubs,
    nodes,
    settings: { ...plan.settings, answerBytesMax: 100_000, answerStepMax: 32, pushKeysMax: 10_000 },
    operations: [],
    endMs: FIRST_NIGHT_MS + nights * ROUND_MS,
    shops: { reboots: true },
    faults: [nat, ...faults].sort((a, b) => a.atMs - b.atMs),
  };
}

function nightOf(prng: Prng, names: readonly string[], hubs: number, night: number): PlannedFault[] {
  const at = (from: number, to = from) => FIRST_NIGHT_MS + night * ROUND_MS + prng.between(1_000 * from, 1_000 * to);
  const lastsMs = prng.pick([HOUR_MS, 12 * HOUR_MS, 3 * DAY_MS]);
  // No two wrong clocks agree, because the nodes rightly believe a majority.
  const skewOf = (node: string) => 3 * MINUTE_MS * (1 + night * names.length + names.indexOf(node));
  const aheadOf = (node: string) => prng.pick([5 * HOUR_MS, 3_000 * DAY_MS]) + skewOf(node);
  const reboot = (node: string, atMs: number, offsetMs: number): PlannedFault => {
    return { kind: "restart-clock", atMs, node, downMs: prng.between(2_000, 5_000), offsetMs, reboots: true };
  };
  const correct = (node: string, atMs: number): PlannedFault => ({ kind: "clock", atMs, node, offsetMs: 0 });
  const ofShop = (shop: string): PlannedFault[] => {
    const links = names.slice(0, hubs).flatMap((hub) => [[shop, hub] as const, [hub, shop] as const]);
    const offsetMs = prng.pick([0, skewOf(shop) - EPOCH_MS, -lastsMs - skewOf(shop), aheadOf(shop), aheadOf(shop)]);
    return [
      { kind: "cut", shape: "split", atMs: at(0), untilMs: at(25, 60), links },
      reboot(shop, at(1), offsetMs),
      ...(prng.chance(0.7) ? [correct(shop, at(8, 65))] : []),
    ];
  };
  const ofHub = (hub: string): PlannedFault[] =>
    prng.chance(0.75) ? [reboot(hub, at(5, 40), 0)] : [reboot(hub, at(5, 10), aheadOf(hub)), correct(hub, at(16, 65))];
  return [
    { kind: "leap", atMs: at(2), byMs: lastsMs },
    { kind: "leap", atMs: at(15), byMs: 11 * MINUTE_MS },
    { kind: "leap", atMs: at(45), byMs: prng.pick([MINUTE_MS, 2 * HOUR_MS]) },
    ...names.slice(hubs).flatMap((shop) => (prng.chance(0.85) ? ofShop(shop) : [])),
    ...names.slice(0, hubs).flatMap((hub) => (prng.chance(0.7) ? ofHub(hub) : [])),
  ];
}
