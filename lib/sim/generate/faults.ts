/** Generates the faults of a plan: one to three of each chosen kind, with durations on both sides of the product's timeouts. */
import type { DiskFate, FaultName, PlannedFault, PlannedOperation } from "../plan.ts";
import type { Prng } from "../prng.ts";
import { HOUR_MS } from "../../core/durations.ts";

interface Scene {
  readonly prng: Prng;
  readonly names: readonly string[];
  readonly endMs: number;
  readonly diskMs: number;
  /** The moments that faults aim at. */
  readonly operations: readonly Pick<PlannedOperation, "node" | "atMs">[];
}

export function generateFaults(chosen: ReadonlySet<FaultName>, scene: Scene): PlannedFault[] {
  const faults: PlannedFault[] = [];
  for (const name of chosen) {
    // Each kind has its own random stream, so that adding a kind does not change the others.
    const prng = scene.prng.fork(name);
    const times = name === "one-side" ? 1 : prng.between(1, 3);
    for (let i = 0; i < times; i++) faults.push(...generateFault(name, { ...scene, prng }));
  }
  return faults.sort((a, b) => a.atMs - b.atMs);
}

function generateCrashInMove({ prng, diskMs }: Scene, atMs: number): PlannedFault {
  const state = prng.pick(["filling", "closed", "dropping"] as const);
  const afterMs = state === "filling" ? prng.skewed(0, 3_000) : prng.between(0, 3 * diskMs);
  return { kind: "crash-in-move", atMs: Math.max(0, atMs - 5_000), state, afterMs, downMs: prng.skewed(1, 30_000) };
}

function generateWrongHour(prng: Scene["prng"], node: string, atMs: number): PlannedFault {
  const sign = prng.chance(0.6) ? 1 : -1;
  return { kind: "clock", atMs: prng.chance(0.5) ? 0 : atMs, node, offsetMs: sign * (HOUR_MS + prng.below(60_000)) };
}

function generateFault(name: FaultName, scene: Scene): PlannedFault[] {
  const { prng, names, endMs } = scene;
  const { node, atMs } = momentOf(scene);
  const untilMs = Math.min(endMs, atMs + prng.skewed(500, 40_000));
  const restart = (disk: DiskFate, at = atMs): PlannedFault => {
    const downMs = prng.chance(0.5) ? prng.between(1, 900) : prng.between(1_000, 30_000);
    return { kind: "restart", atMs: at, node, downMs, disk };
  };
  switch (name) {
    case "loss":
    case "duplicate":
    case "reorder":
    case "delay":
    case "stale-sketch":
      return [{ kind: name, atMs, untilMs: prng.chance(0.3) ? endMs : untilMs, share: prng.pick([0.05, 0.3, 0.8]) }];
    case "cut-one-way":
    case "cut-asymmetric":
    case "split":
      return generateCut(name, prng, names, atMs, untilMs);
    case "wrong-address":
      return [{ kind: name, atMs, untilMs, machines: pickMachines(scene, node) }];
    case "crash":
      return [restart("kept")];
    case "restart-empty":
    case "restart-lost-entries":
    case "restart-flipped-bits":
      return [restart(name.slice("restart-".length) as DiskFate)];
    case "flip-bits":
      return [{ kind: "flip-bits", atMs, node, records: prng.skewed(1, 6), scrubAfterMs: prng.skewed(1, 20_000) }];
    case "restart-copy":
      return [{ kind: "copy", atMs, node }, restart("copy", prng.between(atMs + 1, endMs - 1))];
    case "disk-failed":
    case "disk-full": {
      const how = name === "disk-full" ? "full" : "failed";
      return [{ kind: "disk", how, atMs, node, forMs: prng.between(100, 20_000), applied: prng.chance(0.5) }];
    }
    case "slow-disk":
      return [{ kind: "slow-disk", atMs, untilMs, node, delayMs: prng.between(200, 8_000) }];
    case "pause":
      return [{ kind: "pause", atMs, node, forMs: Math.min(prng.between(100, 30_000), endMs - atMs) }];
    case "clock-hour":
      return [generateWrongHour(prng, node, atMs)];
    case "restart-clock": {
      const { downMs } = restart("kept") as { readonly downMs: number };
      const offsetMs = prng.pick([HOUR_MS, -HOUR_MS, prng.between(-60_000, 60_000)]);
      return [{ kind: "restart-clock", atMs, node, downMs, offsetMs, reboots: prng.chance(0.6) }];
    }
    case "clock-back":
      return [{ kind: "clock", atMs, node, offsetMs: -prng.skewed(1, 600_000) }];
    case "crash-in-move":
      return [generateCrashInMove(scene, atMs)];
    case "forged":
      return [{ kind: "forged", atMs, node }];
    case "restart-twin":
      return names.length > 1 ? [restart("twin")] : [];
    case "discovered":
    case "left":
    case "moved":
    case "forgotten":
      return generateMembers(name, scene, node, atMs);
    // These three are part of the nodes' configuration and start times.
    case "different-peers":
    case "late-start":
    case "spelled-peers":
      return [];
    // Planned last, around the other faults (leaves.ts), or only for a ring (ring.ts).
    case "leave":
    case "retire":
    case "set-copies":
      return [];
    case "one-side":
      return [{ kind: "one-side", atMs: 0, links: generateOneSide(prng, names), ...(prng.chance(0.4) && { opensAtMs: untilMs }) }];
  }
}

function pickMachines({ prng, names }: Scene, node: string): string[] {
  const other = prng.pick(names);
  return names.filter((one) => one === node || one === other || prng.chance(0.5));
}

/** Half of all faults start just after a write, while it is in flight to the disk and the peers. */
function momentOf({ prng, names, endMs, diskMs, operations }: Scene): { readonly node: string; readonly atMs: number } {
  const anywhere = { node: prng.pick(names), atMs: prng.between(0, endMs - 2_000) };
  if (operations.length === 0 || prng.chance(0.5)) return anywhere;
  const { node, atMs } = prng.pick(operations);
  return { node: prng.chance(0.8) ? node : anywhere.node, atMs: Math.min(endMs - 2_000, atMs + prng.skewed(0, 2 * diskMs)) };
}

/** Membership changes. */
function generateMembers(
  kind: "discovered" | "left" | "moved" | "forgotten",
  { prng, names }: Scene,
  node: string,
  atMs: number,
): PlannedFault[] {
  if (kind === "discovered") {
    // A node connects to the broker, and it and the nodes already there discover each other.
    const others = names.filter((other) => other !== node && prng.chance(0.8));
    return others.flatMap((other) => [
      { kind, atMs: atMs + prng.below(50), node, other },
      { kind, atMs: atMs + prng.below(50), node: other, other: node },
    ]);
  }
  const downMs = prng.between(2_000, 30_000);
  if (kind === "left") return [{ kind, atMs, node, downMs }];
  // Always move the same node: two nodes that both moved while disconnected cannot find each other.
  if (kind === "moved") return [{ kind, atMs, node: names.at(-1)!, downMs }];
  const next = names.indexOf(node) + 1;
  return names.slice(next, next + 1).map((other) => ({ kind, atMs, node, other }));
}

/** In each pair of nodes, at least one can connect to the other. */
function generateOneSide(prng: Prng, names: readonly string[]): [string, string][] {
  const pairs = names.flatMap((name, i) => names.slice(i + 1).map((other): [string, string] => [name, other]));
  const sure = prng.below(Math.max(1, pairs.length));
  return pairs
    .filter((_, i) => i === sure || prng.chance(0.4))
    .map(([one, other]): [string, string] => (prng.chance(0.5) ? [one, other] : [other, one]));
}

function generateCut(
  shape: "cut-one-way" | "cut-asymmetric" | "split",
  prng: Prng,
  names: readonly string[],
  atMs: number,
  untilMs: number,
): PlannedFault[] {
  if (names.length < 2) return [];
  const shuffled = names.map((name) => ({ name, at: prng.uint32() })).sort((a, b) => a.at - b.at);
  const [first, second] = shuffled.map(({ name }) => name) as [string, string];
  const links: [string, string][] = [];
  if (shape === "cut-one-way") {
    links.push([first, second]);
  } else if (shape === "cut-asymmetric") {
    // Two nodes cannot reach each other, though a third may reach both. Some random one-way cuts are added.
    links.push([first, second], [second, first]);
    for (const from of names) for (const to of names) if (from !== to && prng.chance(0.2)) links.push([from, to]);
  } else {
    const size = prng.between(1, names.length - 1);
    const inside = new Set(shuffled.slice(0, size).map(({ name }) => name));
    for (const from of names) for (const to of names) if (inside.has(from) !== inside.has(to)) links.push([from, to]);
  }
  return [{ kind: "cut", shape, atMs, untilMs, links }];
}
