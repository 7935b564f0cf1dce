/**
 * The initial data and each side's changes during the partition, generated from a seed. The shapes:
 *
 *   random       keys picked at random, each overwritten once: half of them on one side, half on the other
 *   clustered    the same with keys that are neighbours in key order
 *   one-sided    new keys, on one side alone
 *   overwritten  keys picked at random, each overwritten ten times, on one side alone
 *   deleted      keys picked at random and deleted: half of them on one side, half on the other
 *
 * No key is changed on both sides: the systems resolve conflicts differently.
 */
import { createRandom } from "../../support/deterministic.ts";

export const SHAPES = ["random", "clustered", "one-sided", "overwritten", "deleted"] as const;

export type Shape = (typeof SHAPES)[number];

/** `undefined` deletes the key. */
export interface Change {
  readonly key: string;
  readonly value: string | undefined;
}

export interface Workload {
  /** The initial data of both sides, in key order. */
  readonly before: ReadonlyMap<string, string>;
  /** Each side's changes, in rounds. A key occurs at most once per round. */
  readonly rounds: Readonly<Record<Side, readonly (readonly Change[])[]>>;
  /** The expected final data. */
  readonly after: ReadonlyMap<string, string>;
  /** The minimum bytes to transfer: the changed keys and their values. */
  readonly payloadBytes: number;
}

export type Side = "a" | "b";

export interface WorkloadOptions {
  readonly shape: Shape;
  readonly keys: number;
  /** Keys that differ afterwards. */
  readonly changes: number;
  readonly seed: number;
}

/** The same value size as in the other benchmarks. */
const VALUE_CHARS = 80;

/** Enough to reveal whether a system transfers obsolete history. */
const OVERWRITES = 10;

const ALPHABET = "abcdefghijklmnopqrstuvwxyz012345";

export function createWorkload({ shape, keys, changes, seed }: WorkloadOptions): Workload {
  const random = createRandom(seed);
  const uint32 = (): number => random.uint32();
  const value = (): string => Array.from({ length: VALUE_CHARS }, () => ALPHABET[uint32() % ALPHABET.length]).join("");
  const names = Array.from({ length: keys }, (_, i) => `key${String(i).padStart(8, "0")}`);
  const before = new Map(names.map((key) => [key, value()]));
  const put = (key: string): Change => ({ key, value: value() });
  const chosen = shape === "clustered" ? neighbours(names, changes, uint32) : picked(names, changes, uint32);
  const rounds = roundsOf(shape, chosen, put);

  const last = new Map([...rounds.a, ...rounds.b].flat().map((change) => [change.key, change.value]));
  const after = new Map(before);
  for (const [key, latest] of last) if (latest === undefined) after.delete(key);
  for (const [key, latest] of last) if (latest !== undefined) after.set(key, latest);
  const payloadBytes = [...last].reduce((sum, [key, latest = ""]) => sum + key.length + latest.length, 0);
  return { before, rounds, after, payloadBytes };
}

function roundsOf(shape: Shape, chosen: readonly string[], put: (key: string) => Change): Workload["rounds"] {
  const half = Math.ceil(chosen.length / 2);
  const [first, second] = [chosen.slice(0, half), chosen.slice(half)];
  switch (shape) {
    case "random":
    case "clustered":
      return { a: [first.map(put)], b: [second.map(put)] };
    case "one-sided":
      return { a: [chosen.map((key) => put(`${key}.new`))], b: [] };
    case "overwritten":
      return { a: Array.from({ length: OVERWRITES }, () => chosen.map(put)), b: [] };
    case "deleted":
      return { a: [first.map(removed)], b: [second.map(removed)] };
  }
}

function removed(key: string): Change {
  return { key, value: undefined };
}

function neighbours(names: readonly string[], count: number, uint32: () => number): string[] {
  const from = uint32() % (names.length - count + 1);
  return names.slice(from, from + count);
}

function picked(names: readonly string[], count: number, uint32: () => number): string[] {
  const found = new Set<string>();
  while (found.size < count) found.add(names[uint32() % names.length]!);
  return [...found];
}
