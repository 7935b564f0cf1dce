/** Plans a ring: its size, the nodes that join while it runs, and the operator's changes. Few partitions keep a run short. */
import { RING_FAULT_NAMES, type FaultName, type PlannedFault, type PlannedNode, type PlannedOperation, type PlannedRing } from "../plan.ts";
import type { Prng } from "../prng.ts";
import { generateLeaves } from "./leaves.ts";

/** Large rings are rare, because each node pings all others. */
const SIZES = [3, 3, 3, 4, 4, 4, 4, 4, 5, 5, 5, 5, 6, 6, 7, 9];
const LARGE_SHARE = 0.04;
const NODES_MAX = 20;

/** The faults that change the table or aim at a move. Most seeds have one. */
const CHANGES: readonly FaultName[] = ["leave", "retire", "set-copies", "restart-empty", "crash-in-move"];

export interface RingScene {
  readonly ring: PlannedRing;
  readonly nodes: readonly PlannedNode[];
}

export function chooseRingFaults(prng: Prng, only: readonly FaultName[] | undefined): Set<FaultName> {
  const allowed = only ?? RING_FAULT_NAMES.filter((name) => name !== "wrong-address");
  const share = only === undefined ? prng.pick([0.05, 0.12, 0.12, 0.25]) : 0.5;
  const chosen = new Set(allowed.filter((name) => prng.chance(only === undefined && CHANGES.includes(name) ? 0.3 : share)));
  if (allowed.length > 0) chosen.add(prng.pick(allowed));
  return chosen;
}

/** The founders list each other, or all nodes join the first. The other nodes start later, often several at once. */
export function generateRing(prng: Prng, fixed: number | undefined, endMs: number): RingScene {
  const count = fixed ?? (prng.chance(LARGE_SHARE) ? prng.between(10, NODES_MAX) : prng.pick(SIZES));
  const names = Array.from({ length: count }, (_, i) => `n${i + 1}`);
  const founders = names.slice(0, Math.max(1, count - prng.between(0, 3)));
  const joins = prng.chance(0.4);
  const rushMs = prng.between(5_000, endMs - 5_000);
  const nodes = names.map((name): PlannedNode => {
    const lateMs = prng.chance(0.5) ? rushMs + prng.skewed(0, 3_000) : prng.between(5_000, endMs - 2_000);
    const startMs = founders.includes(name) ? 0 : lateMs;
    return joins ? { name, peers: name === "n1" ? [] : ["n1"], startMs, joins: name !== "n1" } : { name, peers: founders, startMs };
  });
  const ring = {
    copies: prng.pick([1, 2, 2, 2, 3, 3]),
    partitions: prng.pick(count > 9 ? [8, 16] : [2, 4, 4, 8]),
    dropRowsMax: prng.pick([1, 8, 512]),
  };
  return { ring, nodes };
}

interface Scene {
  readonly names: readonly string[];
  readonly endMs: number;
  readonly operations: readonly PlannedOperation[];
}

/** The first node never goes for good, because the others may join through it. */
export function generateChanges(prng: Prng, chosen: ReadonlySet<FaultName>, scene: Scene): PlannedFault[] {
  const { names, endMs } = scene;
  const moment = (random: Prng) => random.between(4_000, endMs - 2_000);
  const changes: PlannedFault[] = [];
  if (chosen.has("leave") && names.length > 1) {
    const random = prng.fork("leave");
    const leavers = [...new Set(Array.from({ length: 3 }, () => random.pick(names.slice(1))))];
    changes.push(...generateLeaves(random, { ...scene, names: leavers, faults: [] }));
  }
  if (chosen.has("retire") && names.length > 1) {
    const random = prng.fork("retire");
    changes.push({ kind: "retire", atMs: moment(random), node: random.pick(names.slice(1)), forgetAfterMs: random.between(1_000, 25_000) });
  }
  const random = prng.fork("set-copies");
  for (let left = chosen.has("set-copies") ? random.between(1, 4) : 0, atMs = moment(random); left > 0; left--) {
    changes.push({ kind: "set-copies", atMs, node: random.pick(names), copies: random.between(1, 4) });
    atMs = Math.min(endMs - 1, atMs + random.skewed(0, 20_000));
  }
  return changes;
}

/** Moments at which copies are probably moving, in the form that generateFaults aims at. */
export function duringMoves(prng: Prng, nodes: readonly PlannedNode[], changes: readonly PlannedFault[]): { node: string; atMs: number }[] {
  const starts = [...nodes.flatMap(({ startMs }) => (startMs > 0 ? startMs + 1_000 : [])), ...changes.map(({ atMs }) => atMs)];
  return starts.flatMap((atMs) => Array.from({ length: 30 }, () => ({ node: prng.pick(nodes).name, atMs: atMs + prng.skewed(0, 8_000) })));
}
