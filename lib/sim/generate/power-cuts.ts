/**
 * Power cuts in any mode: all machines reboot together, with any clocks, of which several may be equally wrong. Between the cuts, clocks
 * are set, links fail and the primary changes. The checks then play the operator who corrects all clocks (checks/one-time.ts).
 */
import type { Plan, PlannedFault } from "../plan.ts";
import { Prng } from "../prng.ts";
import { EPOCH_MS } from "../world/clock.ts";
import { starOf } from "./star.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

/** A single node confirms its first time after 30 s. Each round takes this long, without its leaps. */
export const FIRST_CUT_MS = 36_000;
const ROUND_MS = 36_000;

/** From the last round to the plan's end. */
export const ENDING_MS = 45_000;

/** The peers' reports outlast this leap. */
export const SHORT_LEAP_MS = 4 * MINUTE_MS;

/** One seed in twenty, among those that no test pins. */
export function hasPowerCuts(seed: number): boolean {
  return seed >= 3_000 && seed % 20 === 3;
}

export function powerCutsSizeOf(seed: number, { ring, primary }: { readonly ring?: unknown; readonly primary?: unknown }): number {
  const prng = new Prng(`power cuts size ${seed}`);
  if (primary === true) return 2;
  return prng.pick(primary === "voters" ? [3, 3, 5] : ring ? [3, 4] : [1, 2, 2, 3, 3, 4]);
}

export function withPowerCuts(plan: Plan): Plan {
  const prng = new Prng(`power cuts ${plan.seed}`);
  const names = plan.nodes.map(({ name }) => name);
  const star = plan.ring === undefined && plan.primary === undefined && names.length > 1 && prng.chance(0.3) ? starOf(names, 1) : undefined;
  const rounds = prng.between(1, 2);
  const faults: PlannedFault[] = [
    ...(star === undefined ? [] : [star.nat]),
    { kind: "leap", atMs: FIRST_CUT_MS - 3_000, byMs: prng.pick([0, 2 * DAY_MS]) },
    ...Array.from({ length: rounds }, (_, round) => roundOf(prng, plan, round)).flat(),
  ];
  return {
    ...plan,
    ...(star && { hubs: 1 }),
    ...(plan.primary && { primary: { ...plan.primary, hasSingleFailures: false } }),
    nodes: star?.nodes ?? plan.nodes.map((node) => ({ ...node, startMs: 0, ...(node.zone && { zone: { ...node.zone, fromMs: 0 } }) })),
    settings: { ...plan.settings, pingEveryMs: 2_000, answerBytesMax: 100_000, answerStepMax: 32, pushKeysMax: 10_000 },
    operations: [],
    endMs: FIRST_CUT_MS + rounds * ROUND_MS + ENDING_MS,
    hasPowerCuts: true,
    faults: faults.sort((a, b) => a.atMs - b.atMs),
  };
}

function roundOf(prng: Prng, { nodes, primary }: Plan, round: number): PlannedFault[] {
  const at = (from: number, to = from) => FIRST_CUT_MS + round * ROUND_MS + prng.between(1_000 * from, 1_000 * to);
  const names = nodes.map(({ name }) => name);
  const offForMs = prng.pick([10_000, 8 * HOUR_MS]);
  const wrongClock = () => prng.pick([20_000, 90_000, 90_000, 2 * HOUR_MS, -2 * HOUR_MS, 3_000 * DAY_MS, -offForMs, -EPOCH_MS]);
  const sharedMs = prng.chance(0.3) ? wrongClock() : undefined;
  const anyClock = () => (prng.chance(0.4) ? 0 : (sharedMs ?? wrongClock()));
  const restart = (node: string, atMs: number, reboots: boolean): PlannedFault => {
    return { kind: "restart-clock", atMs, node, downMs: prng.between(1_500, 4_000), offsetMs: anyClock(), reboots };
  };
  const setClock = (node: string): PlannedFault =>
    prng.chance(0.5) ? restart(node, at(6, 12), prng.chance(0.5)) : { kind: "clock", atMs: at(6, 12), node, offsetMs: anyClock() };
  const [first, ...others] = names as [string, ...string[]];
  const links = others.flatMap((other) => [[first, other] as const, [other, first] as const]);
  // Without voters, a split gives a lock two owners anyway.
  const maySplit = others.length > 0 && (primary === undefined || primary.voters !== undefined);
  const leapsMs = prng.pick([[SHORT_LEAP_MS, SHORT_LEAP_MS, SHORT_LEAP_MS], [12 * MINUTE_MS], [2 * HOUR_MS, MINUTE_MS]]);
  return [
    ...names.map((node) => restart(node, at(0), true)),
    { kind: "leap", atMs: at(1), byMs: offForMs },
    ...names.filter(() => prng.chance(0.2)).map(setClock),
    ...(maySplit && prng.chance(0.3) ? [{ kind: "cut", shape: "split", atMs: at(0), untilMs: at(6, 24), links } as const] : []),
    ...leapsMs.map((byMs, index) => ({ kind: "leap", atMs: at(16 + 3 * index), byMs }) as const),
    ...[27, 31].flatMap((second) =>
      primary === undefined ? [] : ({ kind: "failure", atMs: at(second), how: "hand-over", victim: "primary", forMs: 1 } as const),
    ),
  ];
}
