/** Plans the failures that aim at a role: the node that is the primary at that moment, or one of its followers. */
import type { PlannedFailure } from "../plan.ts";
import type { Prng } from "../prng.ts";

const WAYS: readonly PlannedFailure["how"][] = [
  "kill",
  "lose-disk",
  "pause",
  "stall",
  "fill-disk",
  "cut-off",
  "stop",
  "leave",
  "hand-over",
];

export function generateFailures(prng: Prng, endMs: number, failoverMs: number, isSingle: boolean): PlannedFailure[] {
  // The other faults of a plan decide where nodes may leave, and which disks may be lost.
  const allowed = WAYS.filter((how) => isSingle || (how !== "leave" && how !== "lose-disk"));
  return generateFailuresOf(allowed, prng, endMs, failoverMs);
}

/** A failure lasts for less or for more than the failover time, and often for about that long. */
export function generateFailuresOf(allowed: typeof WAYS, prng: Prng, endMs: number, failoverMs: number): PlannedFailure[] {
  const ways = [prng.pick(allowed), ...allowed.filter(() => prng.chance(0.3))];
  return Array.from({ length: prng.between(2, 7) }, (): PlannedFailure => {
    const forMs = prng.pick([prng.between(1, failoverMs), failoverMs + prng.between(-600, 900), prng.between(failoverMs, 4 * failoverMs)]);
    const victim = prng.chance(0.7) ? "primary" : "follower";
    return { kind: "failure", atMs: prng.between(2_000, endMs - 5_000), how: prng.pick(ways), victim, forMs };
  });
}
