/**
 * Ages the plans of some seeds. They begin with a used store, in which another key was overwritten after each new one, and delete many of
 * its keys at once. Their nodes take a new incarnation every second. The limits on gaps and ranges are so low that a few dozen keys reach
 * what needs millions in production.
 */
import type { Plan, PlannedOperation, PlannedPart } from "../plan.ts";
import { Prng } from "../prng.ts";

/** Start of the id range for these operations. */
const USED_IDS = 50_000;

/** One seed in ten. In `--primary`, the odd one has single failures. */
export function isUsedSeed(seed: number): boolean {
  return seed >= 100 && (seed % 20 === 15 || seed % 20 === 16);
}

export function withUsedStore(plan: Plan): Plan {
  const prng = new Prng(`used ${plan.seed}`);
  const { name: node, startMs } = plan.nodes[0]!;
  const keys = Array.from({ length: prng.between(30, 70) }, (_, i) => `order ${i}`);
  const plain = { demand: "none", token: "none", tokenNode: "", rewrite: false, ttlMs: 0, valueBytes: 0 } as const;
  const partsOf = (kind: PlannedPart["kind"], some: readonly string[]): PlannedPart[] => some.map((key) => ({ ...plain, kind, key }));
  const writes = keys.map((key, i) => ({ atMs: startMs + 500 + 60 * i, parts: partsOf("put", ["next id", key]) }));
  // A node misses the deletions only if a fault keeps it away.
  const deletedMs = plan.faults.length === 0 ? plan.endMs / 2 : prng.pick(plan.faults).atMs + 100;
  const deleted = keys.filter(() => prng.chance(0.5));
  const deletions = deleted.length === 0 ? [] : [{ atMs: Math.min(plan.endMs - 1, deletedMs), parts: partsOf("delete", deleted) }];
  const added = [...writes, ...deletions].map((one, i): PlannedOperation => ({ ...one, id: USED_IDS + i, node, copies: 1 }));
  const settings = {
    ...plan.settings,
    // With one entry per page, this many keys would take too long to converge.
    answerBytesMax: Math.max(1_000, plan.settings.answerBytesMax),
    answerStepMax: 32,
    windowGapsMax: prng.pick([4, 12, 40]),
    pingRangesMax: prng.pick([1, 8]),
    rotatesEachTick: prng.chance(0.5),
    // Only the smallest sketch is then worth its bytes.
    ...(prng.chance(0.6) && { entryBytes: 4, firstCells: 4 }),
  };
  return { ...plan, settings, operations: [...plan.operations, ...added].sort((a, b) => a.atMs - b.atMs || a.id - b.id) };
}
