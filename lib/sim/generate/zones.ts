/** Gives zones to the nodes of a planned ring, and plans outages of whole zones. */
import type { Plan, PlannedFault, PlannedNode } from "../plan.ts";
import { Prng } from "../prng.ts";

/** Each node draws one letter. A dash stands for no zone. */
const LETTERS = ["ab", "ab", "abc", "abc", "aab", "aab-"];

/** In some seeds the ring starts without zones, and gets them in a rolling restart. */
export function withPlannedZones(plan: Plan): Plan {
  const prng = new Prng(`zones ${plan.seed}`);
  const letters = [...prng.pick(LETTERS)];
  const rollsFromMs = prng.chance(0.3) ? prng.between(5_000, plan.endMs - 15_000) : undefined;
  const nodes = plan.nodes.map((node): PlannedNode => {
    const name = prng.pick(letters);
    const fromMs = rollsFromMs === undefined ? 0 : Math.max(node.startMs + 1, rollsFromMs + prng.between(0, 12_000));
    return name === "-" ? node : { ...node, zone: { name, fromMs } };
  });
  const restarts = nodes.flatMap(({ name, zone }): PlannedFault[] =>
    zone === undefined || zone.fromMs === 0 ? [] : [{ kind: "restart", atMs: zone.fromMs, node: name, downMs: 500, disk: "kept" }],
  );
  const outages = Array.from({ length: prng.between(1, 3) }, (): PlannedFault => {
    const atMs = prng.between(5_000, plan.endMs - 1_000);
    const untilMs = Math.min(plan.endMs - 1, atMs + prng.skewed(500, 30_000));
    return { kind: "zone-outage", atMs, untilMs, zone: prng.pick(letters), how: prng.pick(["crash", "cut"] as const) };
  });
  const faults = [...plan.faults, ...restarts, ...outages].sort((a, b) => a.atMs - b.atMs);
  return { ...plan, nodes, faults, ring: { ...plan.ring!, zonesAfterMs: 20_000, idleBelow: prng.pick([1, 10]) } };
}
