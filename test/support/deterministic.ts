/** Deterministic inputs for tests: a seeded random generator and a manual clock. */
import type { Clock, Now, Random } from "../../lib/core/ports.ts";

/** splitmix32. The seed is hashed first, or consecutive seeds would give the same sequence shifted by one. */
export function createRandom(seed: number): Random {
  let state = scatter(seed ^ 0x5bf03635);
  return {
    uint32() {
      state = (state + 0x9e3779b9) >>> 0;
      return scatter(state);
    },
  };
}

function scatter(bits: number): number {
  let mixed = Math.imul(bits ^ (bits >>> 16), 0x21f0aaad);
  mixed = Math.imul(mixed ^ (mixed >>> 15), 0x735a2d97);
  return (mixed ^ (mixed >>> 15)) >>> 0;
}

/** Returns these numbers first, then seeded random ones. */
export function createScriptedRandom(first: readonly number[]): Random {
  const rest = createRandom(1);
  let next = 0;
  return { uint32: () => first[next++] ?? rest.uint32() };
}

/** A reading of both clocks. The wall clock starts in 2001, and the monotonic clock at 0. */
export function at(elapsedMs: number): Now {
  return { wallMs: START_MS + elapsedMs, monotonicMs: elapsedMs };
}

export const START_MS = 1_000_000_000_000;

export interface ManualClock extends Clock {
  advance(ms: number): void;
}

export function createClock(): ManualClock {
  let elapsedMs = 0;
  return {
    now: () => at(elapsedMs),
    advance(ms) {
      elapsedMs += ms;
    },
  };
}
