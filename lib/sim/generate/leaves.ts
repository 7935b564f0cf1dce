/** Plans nodes that leave the cluster: alone, at the same moment, or one after the other, and often in the middle of another fault. */
import type { PlannedFault, PlannedOperation } from "../plan.ts";
import type { Prng } from "../prng.ts";

interface Scene {
  readonly names: readonly string[];
  readonly endMs: number;
  readonly operations: readonly PlannedOperation[];
  readonly faults: readonly PlannedFault[];
}

/** One seed in twenty. Chosen by remainder rather than randomly, so that it is easy to see which pinned seeds have leaves. */
export function hasLeaves(seed: number): boolean {
  // From 3,000 on, the remainder 14 belongs to long absences, which choose their own faults.
  return seed % 20 === (seed < 3_000 ? 14 : 8);
}

export function generateLeaves(prng: Prng, { names, endMs, operations, faults }: Scene): PlannedFault[] {
  // A node that its peers cannot connect to would not be found again after they have dropped it.
  const mayReturn = !faults.some(({ kind }) => kind === "one-side");
  const leaveOf = (node: string, atMs: number, timeoutMs = prng.pick([5_000, 120_000])): PlannedFault => ({
    kind: "leave",
    atMs: Math.max(0, Math.min(atMs, endMs - 2_000)),
    node,
    timeoutMs,
    ...(mayReturn && prng.chance(0.6) && { returnsAfterMs: prng.between(500, 15_000) }),
  });
  return Array.from({ length: prng.between(1, 4) }).flatMap(() => {
    const anchors = faults.length > 0 && prng.chance(0.6) ? faults : operations;
    const atMs = anchors.length === 0 ? prng.below(endMs) : prng.pick<{ atMs: number }>(anchors).atMs + prng.between(-500, 1_500);
    const first = prng.pick(names);
    const followers = names.filter((name) => name !== first && prng.chance(0.5));
    // A second attempt after a timeout meets the late messages of the first.
    const attempts = prng.chance(0.5)
      ? [leaveOf(first, atMs, 500), leaveOf(first, atMs + prng.between(1_600, 4_000))]
      : [leaveOf(first, atMs)];
    return [...attempts, ...followers.map((name) => leaveOf(name, atMs + prng.skewed(0, 5_000)))];
  });
}
