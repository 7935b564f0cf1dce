/**
 * Nodes that stop in order, and so leave their writers with a peer (lib/cluster/replica/batons.ts). Some plans restart them every few seconds.
 * Their folders are copied while they are down, and return later as rollbacks or twins, beside repeated and late pings.
 */
import type { DiskFate, FaultName, Plan, PlannedFault } from "../plan.ts";
import { Prng } from "../prng.ts";

export const RESTART_FAULTS: readonly FaultName[] = [
  ...(["loss", "duplicate", "reorder", "delay", "split", "pause", "slow-disk", "disk-failed"] as const),
  ...(["flip-bits", "restart-flipped-bits", "restart-lost-entries", "restart-empty", "restart-clock", "forged"] as const),
];

/** One seed in ten, among those that no test pins. */
export function hasManyRestarts(seed: number): boolean {
  return seed >= 3_000 && (seed % 20 === 4 || seed % 20 === 5);
}

/** Also two thirds of the other seeds, apart from the ranges in which planted bugs pin some. */
export function stopsInOrder(seed: number): boolean {
  const isPinned = seed < 2e9 || (seed > 1e12 && seed < 1.7995e12);
  return hasManyRestarts(seed) || (!isPinned && seed % 3 !== 0);
}

export function withManyRestarts(plan: Plan): Plan {
  const prng = new Prng(`restarts ${plan.seed}`);
  const names = plan.nodes.map(({ name }) => name);
  const lossShare = prng.pick([0, 0.2, 0.4]);
  const faults: PlannedFault[] = [];
  let node = prng.pick(names);
  for (let atMs = prng.between(2_000, 5_000); atMs < plan.endMs - 2_000; atMs += prng.between(2_000, 5_000)) {
    if (prng.chance(0.5)) node = prng.pick(names);
    const downMs = prng.between(100, 1_500);
    const disk: DiskFate = prng.chance(lossShare) ? prng.pick(["copy", "copy", "copy", "twin"] as const) : "kept";
    faults.push({ kind: "restart", atMs, node, downMs, disk });
    if (prng.chance(0.5)) faults.push({ kind: "copy", atMs: atMs + 1, node });
    // A twin of a stopped node has the very state that the baton asks for.
    const twin = prng.pick(names);
    if (twin !== node && prng.chance(lossShare / 2))
      faults.push({ kind: "restart", atMs: atMs + 2, node: twin, downMs: prng.between(100, 1_500), disk: "twin", from: node });
  }
  return { ...plan, hasManyRestarts: true, faults: [...plan.faults, ...faults].sort((a, b) => a.atMs - b.atMs) };
}
