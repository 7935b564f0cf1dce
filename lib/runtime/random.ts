/**
 * Random numbers from the operating system. Incarnations must never collide, even on machines cloned from one image, so a time-seeded
 * generator is not enough. Numbers are fetched in blocks, because each call costs microseconds.
 */
import { randomFillSync } from "node:crypto";
import type { Random } from "../core/ports.ts";

const BLOCK = 256;

export function createSystemRandom(): Random {
  const block = new Uint32Array(BLOCK);
  let used = BLOCK;
  return {
    uint32() {
      if (used === BLOCK) {
        randomFillSync(block);
        used = 0;
      }
      return block[used++] as number;
    },
  };
}
