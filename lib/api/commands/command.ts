/**
 * What a command is: its name, what it takes, whether it reads or writes, and what it does. It knows nothing of connections, so that other faces can
 * run the same commands.
 */
import type { KvValue } from "../../core/interface/kv.ts";
import type { Changes } from "./transactions/changes.ts";
import type { Channels } from "../redis/channels.ts";
import type { Counters } from "./counters.ts";
import type { Cursors } from "./cursors.ts";
import type { KeyEvents } from "../redis/key-events.ts";
import { Refused, type Reply } from "./reply.ts";
import type { Scripts } from "./scripting/scripts.ts";
import type { Values } from "./values.ts";

/**
 * `read`: answers from what is durable. `write`: hands the node a write as soon as it is called, so that several can be on their way.
 * `change`: reads, and writes what comes of it.
 */
export type Effect = "read" | "write" | "change";

export interface Store {
  readonly values: Values;
  readonly changes: Changes;
  readonly counters: Counters;
  readonly cursors: Cursors;
  readonly channels: Channels;
  readonly keyEvents: KeyEvents;
  readonly scripts: Scripts;
  /** By the time that all nodes share. */
  readonly nowMs: () => number;
}

export interface Command {
  /** In capitals. */
  readonly name: string;
  /** What follows the name, as people write it down. */
  readonly takes: string;
  /** How many arguments that can be. */
  readonly count: readonly [least: number, most: number];
  readonly effect: Effect;
  /** Where its keys stand among the arguments, as COMMAND tells it: the first, the last, and how far apart. */
  readonly keys: readonly [first: number, last: number, step: number];
  readonly about: string;
  /** It may look at any key, and so cannot be a part of a transaction, which knows what it has read. */
  readonly looksAtAll?: boolean;
  /** Throws, and rejects with, what `refusedBy` knows. */
  run(store: Store, given: readonly Buffer[]): Reply | Promise<Reply>;
}

export const MANY = Infinity;
export const NO_KEYS = [0, 0, 0] as const;
export const ONE_KEY = [1, 1, 1] as const;
export const ALL_KEYS = [1, -1, 1] as const;

/** The keys among a command's arguments. */
export function keysOf({ name, keys: [first, last, step] }: Pick<Command, "name" | "keys">, given: readonly Buffer[]): readonly Buffer[] {
  // A script is followed by the number of its keys.
  if (name.startsWith("EVAL")) return given.slice(2, 2 + Math.max(0, Number(String(given[1])) || 0));
  if (first === 0) return [];
  return given.slice(first - 1, last < 0 ? given.length : last).filter((_, i) => i % step === 0);
}

export function syntaxError(problem: string): Refused {
  return new Refused(`ERR syntax error: ${problem}`);
}

/** Throws Refused. */
export function wholeNumber(given: Buffer): number {
  const text = given.toString("latin1");
  const number = /^-?\d{1,16}$/.test(text) ? Number(text) : NaN;
  if (Number.isSafeInteger(number)) return number;
  throw new Refused("ERR value is not an integer or out of range: whole numbers go to 2^53 - 1 here");
}

/** Throws Refused. */
export function checkCount(
  { name, count: [least, most], takes }: Pick<Command, "name" | "count" | "takes">,
  given: readonly unknown[],
): void {
  if (given.length >= least && given.length <= most) return;
  throw new Refused(`ERR wrong number of arguments for '${name.toLowerCase()}' command: ${name} ${takes}`.trimEnd());
}

/** An option's name. */
export function wordOf(given: Buffer | undefined): string {
  return given === undefined ? "" : given.toString("latin1").toUpperCase();
}

/** What never expires counts as the longest time. */
export function mayExpire(option: string, heldMs: number | undefined, ttlMs: number): boolean {
  if (option === "NX") return heldMs === undefined;
  if (option === "XX") return heldMs !== undefined;
  if (option === "GT") return ttlMs > (heldMs ?? Infinity);
  return option !== "LT" || ttlMs < (heldMs ?? Infinity);
}

/** Options that are followed by a time. */
export const TIMES: readonly string[] = ["EX", "PX", "EXAT", "PXAT"];

/** As long as the store takes (node/kv.ts). */
const TTL_MS_MAX = 100 * 366 * 86_400_000;

/** Milliseconds from now. Throws Refused. */
export function timeToLive(unit: string, given: Buffer | undefined, nowMs: number, command: string): number {
  if (given === undefined) throw syntaxError(`${unit} is followed by a time`);
  // What is no number at all is said to be none.
  const [large, sign] = /^(-?)\d{17,19}$/.exec(given.toString("latin1")) ?? [];
  const number = large === undefined ? wholeNumber(given) : sign === "-" ? -Infinity : Infinity;
  const ms = unit.startsWith("P") ? number : number * 1000;
  const ttlMs = unit.endsWith("AT") ? ms - nowMs : ms;
  if (ttlMs <= TTL_MS_MAX) return ttlMs;
  throw new Refused(`ERR invalid expire time in '${command.toLowerCase()}' command: a hundred years are the most`);
}

/** For a write that leaves the key's TTL alone. */
export function keepTime(held: KvValue | undefined): { readonly ttlMs?: number; readonly keptExpiryMs: number } {
  const keptExpiryMs = held?.expiresAtMs ?? 0;
  return held?.expiresInMs === undefined ? { keptExpiryMs } : { keptExpiryMs, ttlMs: Math.max(1, held.expiresInMs) };
}
