/**
 * Keeps some nodes down, or apart from the others, for longer than the product's durations. The plan still lasts a minute: in the middle
 * of the absence, all clocks leap.
 */
import type { FaultName, Plan, PlannedFault } from "../plan.ts";
import { Prng } from "../prng.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

const LEAPS_MS = [20_000, 35 * MINUTE_MS, 3 * HOUR_MS, 3 * HOUR_MS, 2 * DAY_MS, 40 * DAY_MS, 400 * DAY_MS];

/** None of these loses an acknowledged write or misleads a clock, so a client knows what each key must hold. */
export const LOSSLESS_FAULTS: readonly FaultName[] = [
  ...(["loss", "duplicate", "reorder", "delay", "cut-one-way", "cut-asymmetric", "split"] as const),
  ...(["crash", "disk-failed", "disk-full", "slow-disk", "pause"] as const),
];

export const LOSSLESS_RING_FAULTS: readonly FaultName[] = [...LOSSLESS_FAULTS, "leave", "set-copies", "crash-in-move"];

/** One seed in ten, among those that no test pins. */
export function hasLongAbsence(seed: number): boolean {
  return seed >= 3_000 && (seed % 20 === 2 || seed % 20 === 14);
}

export function withLongAbsence(plan: Plan): Plan {
  const prng = new Prng(`absence ${plan.seed}`);
  const names = plan.nodes.map(({ name }) => name);
  const first = prng.pick(names);
  const away = names.filter((name) => name === first || prng.chance(0.15));
  const others = names.filter((name) => !away.includes(name));
  const atMs = Math.round(plan.endMs * 0.4);
  const leapAtMs = Math.round(plan.endMs * 0.7);
  const backMs = prng.between(leapAtMs + 1, plan.endMs);
  const down = (node: string, fromMs: number, untilMs: number): PlannedFault => {
    return { kind: "restart", atMs: fromMs, node, downMs: untilMs - fromMs, disk: "kept" };
  };
  const links = away.flatMap((one) => others.flatMap((other) => [[one, other] as const, [other, one] as const]));
  const absence = prng.pick<PlannedFault[]>([
    away.map((node) => down(node, atMs, backMs)),
    [{ kind: "cut", shape: "split", atMs, untilMs: backMs, links }],
    // The stalest nodes start first.
    [...away.map((node) => down(node, atMs, leapAtMs + 1)), ...others.map((node) => down(node, leapAtMs - 1, plan.endMs))],
  ]);
  const leap: PlannedFault = { kind: "leap", atMs: leapAtMs, byMs: prng.pick(LEAPS_MS) };
  // The sliding clients write hundreds of entries, which would take minutes to repair in tiny pages or steps.
  const settings = { ...plan.settings, answerBytesMax: Math.max(1_000, plan.settings.answerBytesMax), answerStepMax: 32 };
  return { ...plan, settings, faults: [...plan.faults, ...absence, leap].sort((a, b) => a.atMs - b.atMs) };
}
