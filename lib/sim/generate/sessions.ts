/** Generates many values that all expire at the same moment, while other clients keep writing. */
import type { PlannedOperation } from "../plan.ts";
import type { Prng } from "../prng.ts";

/** Start of the id range for these operations. */
const SESSION_IDS = 40_000;

/** More than a node can remove before the end if it sweeps only one slice per tick. */
export const SESSIONS_MAX = 80;

export function isSessions({ id }: PlannedOperation): boolean {
  return id >= SESSION_IDS;
}

export function generateSessions(prng: Prng, names: readonly string[], endMs: number): PlannedOperation[] {
  const batches = prng.chance(0.1) ? prng.between(4, 8) : 0;
  const expiresMs = prng.between(endMs - 15_000, endMs - 2_000);
  return Array.from({ length: batches }, (_, i): PlannedOperation => {
    const atMs = prng.between(0, expiresMs - 1_000);
    const plain = { kind: "put", demand: "none", token: "none", tokenNode: "", rewrite: false, valueBytes: 0 } as const;
    const parts = Array.from({ length: SESSIONS_MAX / 8 }, (__, j) => ({ ...plain, key: `session ${i} ${j}`, ttlMs: expiresMs - atMs }));
    return { id: SESSION_IDS + i, atMs, node: prng.pick(names), parts, copies: 1 };
  });
}
