/** Generates operations that must merge without loss: increments, additions to sets, and touches that race with writes and deletes. */
import { COLLECTED_COUNTER, COUNTED_OBJECT, LIMITED_COUNTER, MERGING_KEYS, RESET_COUNTER } from "../checks/merging.ts";
import type { PlannedOperation } from "../plan.ts";
import type { Prng } from "../prng.ts";

/** Start of the id range for these operations. */
const MERGING_IDS = 20_000;

/** Keys that are written, deleted and touched at nearly the same moment at different nodes. */
const TOUCHED_KEYS = ["session/a", "session/b", "session/c"] as const;
const TOUCHING_IDS = 30_000;

/** Each round is one write that has time to replicate, followed by several concurrent operations. */
function generateTouching(prng: Prng, names: readonly string[], endMs: number): PlannedOperation[] {
  const rounds = prng.chance(0.3) ? prng.between(1, 8) : 0;
  const operations: PlannedOperation[] = [];
  const plain = { demand: "none", tokenNode: "", rewrite: false, valueBytes: 0, token: "none" } as const;
  for (let round = 0; round < rounds; round++) {
    const key = prng.pick(TOUCHED_KEYS);
    let atMs = prng.between(0, Math.max(1, endMs - 8_000));
    const add = (kind: "put" | "delete" | "touch", ttlMs: number): void => {
      const part = { ...plain, key, kind, ttlMs };
      operations.push({ id: TOUCHING_IDS + operations.length, atMs, node: prng.pick(names), parts: [part], copies: 1 });
    };
    add("put", prng.chance(0.5) ? 0 : prng.between(20_000, 60_000));
    atMs += prng.between(1, 4_000);
    for (let crossing = prng.between(2, 4); crossing > 0; crossing--) {
      const kind = prng.pick(["touch", "touch", "delete", "put"] as const);
      add(kind, kind === "delete" ? 0 : prng.between(60_000, 600_000));
      atMs += prng.between(0, 30);
    }
  }
  return operations;
}

const COUNTING_IDS = 50_000;

/** Longer than any run, so that the limited counter never expires. */
const LIMIT_TTL_MS = 365 * 86_400_000;

/** Increments that race with resets or deletions of one counter, and with TTLs given to another. */
function generateCounting(prng: Prng, names: readonly string[], endMs: number): PlannedOperation[] {
  const count = prng.chance(0.1) ? prng.between(6, 30) : 0;
  const [emptied, emptying] = prng.fork("collected").chance(0.5)
    ? ([COLLECTED_COUNTER, "delete"] as const)
    : ([RESET_COUNTER, "put"] as const);
  let atMs = 0;
  return Array.from({ length: count }, (_, i): PlannedOperation => {
    atMs = prng.chance(0.25) ? prng.between(0, endMs - 1_000) : Math.min(endMs - 1, atMs + prng.between(0, 20));
    const key = prng.pick([emptied, LIMITED_COUNTER]);
    const kind = prng.chance(0.65) ? "increment" : key === emptied ? emptying : "touch";
    const plain = { demand: "none", tokenNode: "", rewrite: false, valueBytes: 0, token: "none" } as const;
    const part = { ...plain, key, kind, ttlMs: kind === "touch" ? LIMIT_TTL_MS : 0 } as const;
    return { id: COUNTING_IDS + i, atMs, node: prng.pick(names), parts: [part], copies: 1 };
  });
}

export function generateMerging(prng: Prng, names: readonly string[], endMs: number): PlannedOperation[] {
  const count = prng.chance(0.4) ? prng.between(5, 40) : 0;
  const countsInObject = prng.fork("object").chance(0.25);
  let atMs = 0;
  const merging = Array.from({ length: count }, (_, i): PlannedOperation => {
    // Half of the operations closely follow the previous one.
    atMs = prng.chance(0.5) ? prng.between(0, endMs - 1_000) : Math.min(endMs - 1, atMs + prng.between(0, 40));
    const picked = prng.pick(MERGING_KEYS);
    const key = countsInObject && picked === "count/a" ? COUNTED_OBJECT : picked;
    const isTouch = prng.chance(0.1);
    const kind = isTouch ? "touch" : picked.startsWith("count") ? "increment" : "add";
    const token = kind === "add" ? prng.pick(["here", "here", "old"] as const) : "none";
    const ttlMs = !isTouch && key.endsWith("expiring") ? prng.between(1, 40_000) : 0;
    const plain = { demand: "none", tokenNode: "", rewrite: false, valueBytes: 0 } as const;
    const copies = names.length > 1 && prng.chance(0.2) ? 2 : 1;
    return { id: MERGING_IDS + i, atMs, node: prng.pick(names), parts: [{ ...plain, key, kind, token, ttlMs }], copies };
  });
  return [...merging, ...generateTouching(prng, names, endMs), ...generateCounting(prng.fork("counting"), names, endMs)];
}
