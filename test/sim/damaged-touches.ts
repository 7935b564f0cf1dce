/** Plans in which damage meets extensions of TTLs. Random damage hits a touched value, and the right one, only once in hundreds of seeds. */
import { entryAt } from "../../lib/core/data/layout.ts";
import { prefixOf } from "../../lib/core/partitions/partition-rows.ts";
import { partitionOf } from "../../lib/core/partitions/slots.ts";
import { generateYoungPlan, type PlanLimits } from "../../lib/sim/generate/generate.ts";
import type { Plan, PlannedFault, PlannedOperation } from "../../lib/sim/plan.ts";
import { Prng } from "../../lib/sim/prng.ts";

const KEYS = ["k0", "k1", "k2", "k3", "k4", "k5"];
const HOUR_MS = 3_600_000;

export function damagedTouches(seed: number, limits: PlanLimits = {}): Plan {
  const prng = new Prng(`damaged touches ${seed}`);
  const plan = generateYoungPlan(seed, { nodes: prng.between(2, 4), ...limits, operations: 0, faults: ["split", "crash", "cut-one-way"] });
  const names = plan.nodes.map(({ name }) => name);
  const operations = Array.from({ length: 50 }, (_, at): PlannedOperation => {
    const kind = prng.pick(["put", "put", "touch", "touch", "touch", "delete"] as const);
    const ttlMs = prng.pick(kind === "put" ? [0, 0, 8_000, HOUR_MS] : [0, 8_000, HOUR_MS, HOUR_MS]);
    const token = kind === "touch" ? "none" : prng.pick(["none", "none", "elsewhere"] as const);
    const plain = { demand: "none", rewrite: false, valueBytes: 0 } as const;
    const part = { ...plain, key: prng.pick(KEYS), kind, token, tokenNode: prng.pick(names), ttlMs };
    return { id: at + 1, atMs: prng.between(0, plan.endMs - 1), node: prng.pick(names), parts: [part], copies: 1 };
  });
  const rowOf = (key: string) => (plan.ring === undefined ? "" : prefixOf(partitionOf(key, plan.ring.partitions))) + entryAt(key);
  const touches = operations.filter(({ parts }) => parts[0]!.kind === "touch");
  const flips = touches.slice(0, 5).map(({ atMs, node, parts }): PlannedFault => {
    const hitMs = Math.min(plan.endMs - 1, atMs + prng.between(100, 5_000));
    return { kind: "flip-bits", atMs: hitMs, node, records: [rowOf(parts[0]!.key)], scrubAfterMs: prng.between(1, 2_000) };
  });
  const byTime = (a: { atMs: number }, b: { atMs: number }) => a.atMs - b.atMs;
  return { ...plan, operations: operations.toSorted(byTime), faults: [...plan.faults, ...flips].toSorted(byTime), endsEarly: true };
}
