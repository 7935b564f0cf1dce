/**
 * INCR and related commands. Concurrent increments of one key are combined into one write, but each caller still gets a distinct result.
 *
 * Increments from other nodes count as soon as they arrive, so two nodes may return the same number at the same moment. The final sum
 * includes every increment.
 */
import { ConcordError } from "../../core/errors.ts";
import type { Kv, KvValue } from "../../core/interface/kv.ts";
import { addDecimals, decimalOf, negative, textOfDecimal, ZERO, type Decimal } from "../../core/policy/decimal.ts";
import { CommandError } from "./reply.ts";
import { textOf } from "./values.ts";

export interface Counters {
  /** Resolves with the new value. Rejects with CommandError if the key does not hold an integer. */
  add(key: string, by: number): Promise<number>;
  /** Like `add`, for decimal numbers. */
  addDecimal(key: string, by: Decimal): Promise<Decimal>;
}

interface Addition<By> {
  readonly by: By;
  readonly resolve: (sum: By) => void;
  readonly reject: (error: unknown) => void;
}

export function createCounters(kv: Kv): Counters {
  const increment = async (key: string, by: number | string): Promise<KvValue | undefined> =>
    (await kv.write([{ key, value: undefined, increment: by }], { withValues: true })).values![0];

  const addAll = async (key: string, additions: readonly Addition<number>[]): Promise<void> => {
    const all = additions.reduce((sum, { by }) => sum + by, 0);
    const value = await increment(key, all);
    let sum = (value === undefined ? all : Number(textOf(value.value))) - all;
    for (const { by, resolve } of additions) resolve((sum += by));
  };

  const addExactly = async (key: string, additions: readonly Addition<Decimal>[]): Promise<void> => {
    const all = additions.map(({ by }) => by).reduce(addDecimals);
    const value = await increment(key, textOfDecimal(all));
    resolveRunningSums(value === undefined ? all : numberOf(textOf(value.value)), all, additions);
  };

  const addInteger = batchByKey(addAll, NO_INTEGER);
  const addDecimal = batchByKey(addExactly, NO_FLOAT);
  return {
    add: (key, by) => new Promise((resolve, reject) => addInteger(key, { by, resolve, reject })),
    addDecimal: (key, by) => new Promise((resolve, reject) => addDecimal(key, { by, resolve, reject })),
  };
}

/** Allows one write per key at a time. Increments that arrive during a write are combined into the next one. */
function batchByKey<One extends Pick<Addition<never>, "reject">>(
  addAll: (key: string, additions: readonly One[]) => Promise<void>,
  errorText: string,
): (key: string, addition: One) => void {
  /** For each key with a write in flight, the increments for its next write. */
  const waiting = new Map<string, One[]>();

  const addOrReject = async (key: string, additions: readonly One[]): Promise<void> => {
    try {
      await addAll(key, additions);
    } catch (error) {
      // One invalid increment fails the whole batch, so retry them singly. After any other error the batch may have been stored.
      const isInvalid = error instanceof ConcordError && error.code === "invalid";
      if (isInvalid && additions.length > 1) for (const one of additions) await addOrReject(key, [one]);
      else for (const { reject } of additions) reject(isInvalid ? notAdded(error, errorText) : error);
    }
  };

  const drain = async (key: string): Promise<void> => {
    for (let next = waiting.get(key)!; next.length > 0; next = waiting.get(key)!) {
      waiting.set(key, []);
      await addOrReject(key, next);
    }
    waiting.delete(key);
  };

  return (key, addition) => {
    const others = waiting.get(key);
    if (others !== undefined) return void others.push(addition);
    waiting.set(key, [addition]);
    void drain(key);
  };
}

function resolveRunningSums(after: Decimal, all: Decimal, additions: readonly Addition<Decimal>[]): void {
  let sum = addDecimals(after, negative(all));
  for (const { by, resolve } of additions) resolve((sum = addDecimals(sum, by)));
}

function numberOf(text: string): Decimal {
  return decimalOf(text) ?? ZERO;
}

/** Clients match on these Redis error texts. */
const NO_INTEGER = "value is not an integer or out of range";
const NO_FLOAT = "value is not a valid float";

function notAdded({ message }: Error, errorText: string): CommandError {
  return new CommandError(`ERR ${message.startsWith("the sum") ? "increment or decrement would overflow" : errorText}: ${message}`);
}
