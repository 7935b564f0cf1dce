/**
 * Tests a merge rule against many schedules with partitions, crashes, and delayed, duplicated or lost messages. The first failing schedule
 * is shrunk, so that the cause is easy to see.
 */
import { Prng } from "../prng.ts";
import { reduce } from "../shrink.ts";
import { play, type Flaw } from "./play.ts";
import type { Held, MergeRule } from "./rule.ts";
import { generateSchedule, type Step } from "./schedule.ts";

export interface Verdict {
  readonly seeds: number;
  readonly failed:
    | {
        readonly seed: number;
        readonly flaw: Flaw;
        /** The shrunk schedule: no step can be removed. */
        readonly steps: readonly Step[];
        /** Number of steps before shrinking. */
        readonly stepsBefore: number;
      }
    | undefined;
}

export async function judge(rule: MergeRule, from: number, count: number): Promise<Verdict> {
  for (let seed = from; seed < from + count; seed++) {
    const all = generateSchedule(seed);
    if (play(rule, all) === undefined) continue;
    const steps = await shorten(rule, all);
    return { seeds: seed - from + 1, failed: { seed, flaw: play(rule, steps)!, steps, stepsBefore: all.length } };
  }
  return { seeds: count, failed: undefined };
}

async function shorten(rule: MergeRule, all: readonly Step[]): Promise<readonly Step[]> {
  let steps = all;
  const accept = async (rest: readonly Step[]): Promise<boolean> => {
    const flaw = play(rule, rest);
    if (flaw !== undefined) steps = rest.slice(0, flaw.step + 1);
    return flaw !== undefined;
  };
  for (let before = Infinity; steps.length < before;) {
    before = steps.length;
    await reduce(() => steps, accept);
  }
  return steps;
}

const ROUNDS = 300;

export interface Weight {
  readonly writes: number;
  readonly values: number;
  /** Size of the node's state, counting each character and each number as one. */
  readonly kept: number;
}

/** Measures a node's state after many writes that leave few live values. */
export function weigh(rule: MergeRule): Weight {
  const prng = new Prng("weight");
  const held: [Held, Held] = [rule.NOTHING, rule.NOTHING];
  for (let count = 1; count <= ROUNDS; count++) {
    for (const [i, by] of (["a", "b"] as const).entries()) {
      const dot = { by, count };
      const key = `key${prng.below(3)}`;
      const isThere = held[i]!.entries.some((entry) => entry.key === key);
      const before = structuredClone(held[i]!);
      held[i] = isThere && count % 2 === 0 ? rule.remove(before, key, dot) : rule.write(before, { key, value: "red", dot });
    }
    held[0] = rule.merge(structuredClone(held[0]), structuredClone(held[1]));
    held[1] = rule.merge(structuredClone(held[1]), structuredClone(held[0]));
  }
  return { writes: 2 * ROUNDS, values: held[0].entries.length, kept: sizeOfData(held[0]) };
}

function sizeOfData(data: unknown): number {
  if (typeof data === "string") return data.length;
  if (typeof data !== "object" || data === null) return 1;
  const parts = data instanceof Map || data instanceof Set ? [...data.entries()] : Object.entries(data);
  return parts.flat().reduce<number>((sum, part) => sum + sizeOfData(part), 0);
}
