/**
 * INCR and its kin: each caller is told a number of its own, though the node adds what came together in one write.
 *
 * What is added at other nodes is in the numbers as soon as it is here; two nodes that are asked at the same moment may tell the same one. In the end
 * all of it is in the sum.
 */
import { ConcordError } from "../../core/errors.ts";
import type { Kv, KvValue } from "../../core/interface/kv.ts";
import { membersOf } from "../../core/json/json-parts.ts";
import { addDecimals, decimalOf, negative, textOfDecimal, ZERO, type Decimal } from "../../core/policy/decimal.ts";
import { Refused } from "./reply.ts";
import { lettersOf, textOf } from "./values.ts";

export interface Counters {
  /** The sum with this in it. Rejects with Refused when the key holds no whole number. */
  add(key: string, by: number): Promise<number>;
  /** The same with fractions. */
  addDecimal(key: string, by: Decimal): Promise<Decimal>;
  /** The same for a field of a hash. */
  addToField(key: string, field: string, by: Decimal): Promise<Decimal>;
}

interface Addition<By> {
  readonly by: By;
  readonly resolve: (sum: By) => void;
  readonly reject: (error: unknown) => void;
}

interface FieldAddition extends Addition<Decimal> {
  readonly field: string;
}

export function createCounters(kv: Kv): Counters {
  const addAll = async (key: string, additions: readonly Addition<number>[]): Promise<void> => {
    const all = additions.reduce((sum, { by }) => sum + by, 0);
    await kv.write([{ key, value: undefined, increment: all }]);
    const value = kv.get(key);
    let sum = (value === undefined ? all : Number(textOf(value.value))) - all;
    for (const { by, resolve } of additions) resolve((sum += by));
  };

  const addExactly = async (key: string, additions: readonly Addition<Decimal>[]): Promise<void> => {
    const all = additions.map(({ by }) => by).reduce(addDecimals);
    await kv.write([{ key, value: undefined, increment: textOfDecimal(all) }]);
    const value = kv.get(key);
    tellSums(value === undefined ? all : numberOf(textOf(value.value)), all, additions);
  };

  const addToFields = async (key: string, additions: readonly FieldAddition[]): Promise<void> => {
    const fields = new Map<string, FieldAddition[]>();
    for (const addition of additions) fields.set(addition.field, [...(fields.get(addition.field) ?? []), addition]);
    const sums = new Map([...fields].map(([field, its]) => [field, its.map(({ by }) => by).reduce(addDecimals)]));
    await kv.write([{ key, value: undefined, increments: new Map([...sums].map(([field, sum]) => [field, textOfDecimal(sum)])) }]);
    const held = fieldsOf(kv.get(key));
    for (const [field, its] of fields) {
      const json = held.get(field);
      tellSums(json === undefined ? sums.get(field)! : numberOf(lettersOf(json)), sums.get(field)!, its);
    }
  };

  const plain = gather(addAll, NO_INTEGER);
  const exact = gather(addExactly, NO_FLOAT);
  const inHash = gather(addToFields, NO_FLOAT);
  return {
    add: (key, by) => new Promise((resolve, reject) => plain(key, { by, resolve, reject })),
    addDecimal: (key, by) => new Promise((resolve, reject) => exact(key, { by, resolve, reject })),
    addToField: (key, field, by) => new Promise((resolve, reject) => inHash(key, { field, by, resolve, reject })),
  };
}

/** Carries out one addition to a key after the other; those that come meanwhile go together. */
function gather<One extends Pick<Addition<never>, "reject">>(
  addAll: (key: string, additions: readonly One[]) => Promise<void>,
  sentence: string,
): (key: string, addition: One) => void {
  /** Of keys that are being written: what is to be added next. */
  const waiting = new Map<string, One[]>();

  const addOrRefuse = async (key: string, additions: readonly One[]): Promise<void> => {
    try {
      await addAll(key, additions);
    } catch (error) {
      // One of them may be what is wrong with all. After any other failure they may be stored.
      const isRefused = error instanceof ConcordError && error.code === "invalid";
      if (isRefused && additions.length > 1) for (const one of additions) await addOrRefuse(key, [one]);
      else for (const { reject } of additions) reject(isRefused ? notAdded(error, sentence) : error);
    }
  };

  const work = async (key: string): Promise<void> => {
    for (let next = waiting.get(key)!; next.length > 0; next = waiting.get(key)!) {
      waiting.set(key, []);
      await addOrRefuse(key, next);
    }
    waiting.delete(key);
  };

  return (key, addition) => {
    const others = waiting.get(key);
    if (others !== undefined) return void others.push(addition);
    waiting.set(key, [addition]);
    void work(key);
  };
}

function tellSums(after: Decimal, all: Decimal, additions: readonly Addition<Decimal>[]): void {
  let sum = addDecimals(after, negative(all));
  for (const { by, resolve } of additions) resolve((sum = addDecimals(sum, by)));
}

function numberOf(text: string): Decimal {
  return decimalOf(text) ?? ZERO;
}

function fieldsOf(value: KvValue | undefined): ReadonlyMap<string, string> {
  return (value && membersOf(textOf(value.value))) ?? new Map<string, string>();
}

/** Clients look for the sentences of Redis. */
const NO_INTEGER = "value is not an integer or out of range";
const NO_FLOAT = "value is not a valid float";

function notAdded({ message }: Error, sentence: string): Refused {
  return new Refused(`ERR ${message.startsWith("the sum") ? "increment or decrement would overflow" : sentence}: ${message}`);
}
