/** Stars: spokes join one or two hubs, and nobody can dial a spoke. Some have more than the 16 members of a full mesh. */
import type { FaultName, Plan, PlannedFault, PlannedNode } from "../plan.ts";
import { Prng } from "../prng.ts";
import { LOSSLESS_FAULTS } from "./long-absence.ts";

/** The others change addresses or members, after which a spoke may know no node that it can dial. */
export const STAR_FAULTS: readonly FaultName[] = [
  ...LOSSLESS_FAULTS,
  ...([
    "stale-sketch",
    "restart-empty",
    "restart-copy",
    "restart-lost-entries",
    "restart-flipped-bits",
    "flip-bits",
    "clock-hour",
  ] as const),
];

/** One seed in fifteen, among those that no test pins. A quarter of them have a long absence too. */
export function isStar(seed: number): boolean {
  return seed >= 3_000 && (seed % 20 === 6 || seed % 60 === 14);
}

export function starSizeOf(seed: number): number {
  return new Prng(`star size ${seed}`).pick([3, 3, 4, 4, 5, 6, 8, 16, 17, 19]);
}

/** The first `hubs` nodes list each other, and the others join them. */
export function starOf(
  names: readonly string[],
  hubs: number,
): { readonly nodes: PlannedNode[]; readonly nat: Extract<PlannedFault, { readonly kind: "one-side" }> } {
  const peers = names.slice(0, hubs);
  const links = names.slice(hubs).flatMap((spoke) => names.flatMap((other) => (other === spoke ? [] : [[other, spoke] as const])));
  return { nodes: names.map((name, at) => ({ name, peers, startMs: 0, joins: at >= hubs })), nat: { kind: "one-side", atMs: 0, links } };
}

export function asStar(plan: Plan): Plan {
  const prng = new Prng(`star ${plan.seed}`);
  const names = plan.nodes.map(({ name }) => name);
  const hubs = names.length > 3 ? prng.between(1, 2) : 1;
  const { nodes, nat } = starOf(names, hubs);
  const absences = names.slice(hubs).flatMap((node): PlannedFault[] => {
    const atMs = prng.between(0, plan.endMs);
    return prng.chance(0.3) ? [{ kind: "restart", atMs, node, downMs: prng.between(1, plan.endMs - atMs + 1), disk: "kept" }] : [];
  });
  // A hub repairs from one spoke at a time, which would take minutes in tiny pages or steps.
  const settings = { ...plan.settings, answerBytesMax: Math.max(1_000, plan.settings.answerBytesMax), answerStepMax: 32 };
  return { ...plan, nodes, settings, hubs, faults: [nat, ...plan.faults, ...absences].sort((a, b) => a.atMs - b.atMs) };
}
