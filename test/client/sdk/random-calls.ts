/**
 * Random calls on a few keys, and the results that a Map gives them. The calls are started without waiting for each other. Every object that
 * is passed or received is changed right afterwards, so a call that shares one with its caller gets a wrong result.
 */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import * as fc from "fast-check";
import { ClientError, type Connection, type Session } from "../../../lib/client/sdk/connect.ts";

/** For the nodes. */
export const MERGE = [{ prefix: "record/", policy: "fields" }] as const;

type Store = Connection | Session;
type Model = Map<string, { value: unknown; expires: boolean }>;

interface Call {
  readonly name: string;
  readonly keys: readonly string[];
  /** The next call is made in a later turn of the event loop. */
  readonly pauses: boolean;
  readonly n: number;
}

interface Method {
  readonly on: "value" | "counter" | "record" | "many";
  run(store: Store, keys: string[], n: number): Promise<unknown>;
  expect(model: Model, keys: readonly string[], n: number): unknown;
}

const TTL_MS = 3_600_000;

/** Some are too large to share a request, and some are bytes. */
function valueOf(n: number): object {
  return n % 11 === 0 ? Uint8Array.of(n, 10, 255) : { n, text: n % 13 === 0 ? "x".repeat(20_000) : 'é\n"' };
}

function spoil(value: unknown): void {
  if (value instanceof Uint8Array) value.fill(7);
  else if (typeof value === "object" && value !== null) {
    Object.values(value).forEach(spoil);
    if (Array.isArray(value)) value.length = 0;
    else Object.assign(value, { n: -1, ttlMs: 1, key: "spoilt" });
  }
}

function passing<A extends object, T>(given: A, call: (given: A) => T): T {
  const result = call(given);
  spoil(given);
  return result;
}

/** Each element is copied only after the earlier ones have been changed. */
function received(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(received);
  const copy = structuredClone(value);
  spoil(value);
  return copy;
}

function set(model: Model, key: string, value: unknown, expires = false): void {
  model.set(key, { value, expires });
}

function next(old: unknown, n: number): object {
  return { n, before: old instanceof Uint8Array ? "bytes" : ((old as { n?: number } | undefined)?.n ?? null) };
}

const done = (): undefined => undefined;
const json = { contentType: "application/json" };

const expectUpdate: Method["expect"] = (model, [key], n) => {
  set(model, key!, next(model.get(key!)?.value, n), model.get(key!)?.expires);
  return model.get(key!)!.value;
};

function onOneKey(on: Method["on"]): Record<string, Method> {
  return {
    [`read ${on}`]: {
      on,
      run: (store, [key]) =>
        store.read(key!).then((found) => found && { value: received(found.value), expires: found.expiresInMs !== undefined }),
      expect: (model, [key]) => structuredClone(model.get(key!)),
    },
    [`delete ${on}`]: { on, run: (store, [key]) => store.delete(key!), expect: (model, [key]) => model.delete(key!) },
    [`touch ${on}`]: {
      on,
      run: (store, [key], n) => store.touch(key!, n % 2 === 0 ? TTL_MS : undefined),
      expect(model, [key], n) {
        if (model.has(key!)) model.get(key!)!.expires = n % 2 === 0;
        return model.has(key!);
      },
    },
  };
}

const METHODS: Record<string, Method> = {
  ...onOneKey("value"),
  ...onOneKey("counter"),
  ...onOneKey("record"),
  get: { on: "value", run: (store, [key]) => store.get(key!).then(received), expect: (model, [key]) => model.get(key!)?.value },
  put: {
    on: "value",
    run: (store, [key], n) =>
      passing([valueOf(n), n % 3 === 0 ? { ttlMs: TTL_MS } : {}] as const, (args) => store.put(key!, ...args)).then(done),
    expect: (model, [key], n) => set(model, key!, valueOf(n), n % 3 === 0),
  },
  "put invalid JSON": {
    on: "value",
    run: (store, [key]) => store.put(key!, Uint8Array.of(0x7b), json),
    expect: () => "invalid",
  },
  create: {
    on: "value",
    run: (store, [key], n) => store.put(key!, valueOf(n), { ifAbsent: true }).then(done),
    expect: (model, [key], n) => (model.has(key!) ? "condition-failed" : set(model, key!, valueOf(n))),
  },
  update: { on: "value", run: (store, [key], n) => store.update(key!, (old) => next(old, n), json), expect: expectUpdate },
  "async update": {
    on: "value",
    run: (store, [key], n) => store.update(key!, (old) => Promise.resolve(next(old, n)), json),
    expect: expectUpdate,
  },
  increment: {
    on: "counter",
    run: (store, [key], n) => store.increment(key!, n).then(({ value }) => value),
    expect(model, [key], n) {
      set(model, key!, Number(model.get(key!)?.value ?? 0) + n, model.get(key!)?.expires);
      return model.get(key!)!.value;
    },
  },
  patch: {
    on: "record",
    run: (store, [key], n) => passing({ [`f${n % 3}`]: { n } }, (changes) => store.patch(key!, changes)).then(done),
    expect: (model, [key], n) =>
      set(model, key!, { ...(model.get(key!)?.value as object), [`f${n % 3}`]: { n } }, model.get(key!)?.expires),
  },
  getMany: {
    on: "many",
    run: (store, keys) => passing([...keys, keys[0]!], (twice) => store.getMany(twice)).then(received),
    expect: (model, keys) => [...keys, keys[0]!].map((key) => model.get(key)?.value),
  },
  putMany: {
    on: "many",
    run: (store, keys, n) =>
      passing(
        keys.map((key) => ({ key, value: valueOf(n) })),
        (entries) => store.putMany(entries),
      ).then(done),
    expect: (model, keys, n) => keys.forEach((key) => set(model, key, valueOf(n))),
  },
  deleteMany: {
    on: "many",
    run: (store, keys) => passing(keys, (given) => store.deleteMany(given)),
    expect: (model, keys) => keys.filter((key) => model.delete(key)).length,
  },
};

/** The last value cannot be named in a URL. */
const KEYS = { value: ["a", "a", "b/é", "c\n"], counter: ["count"], record: ["record/r"] };

/** Runs of plain writes are what the client combines. */
const NAMES = [...Object.keys(METHODS), ...Array<string[]>(4).fill(["put", "put", "increment", "delete value"]).flat()];

const anyCall: fc.Arbitrary<Call> = fc.constantFrom(...NAMES).chain((name) => {
  const { on } = METHODS[name]!;
  const keys = on === "many" ? fc.subarray(KEYS.value.slice(1), { minLength: 1 }) : fc.constantFrom(...KEYS[on]).map((key) => [key]);
  return fc.record({ name: fc.constant(name), keys, pauses: fc.nat(9).map((n) => n === 9), n: fc.integer({ min: 1, max: 99 }) });
});

export const anyCalls = fc.array(anyCall, { minLength: 1, maxLength: 60, size: "max" });

let runs = 0;

/** Resolves with the number of calls that a network fault has failed. After one that may be stored, its keys are no longer checked. */
export async function checkCalls(store: Store, calls: readonly Call[], how: "alone" | "together" | "with faults"): Promise<number> {
  const suffix = ` ${++runs}`;
  const outcomes: Promise<unknown>[] = [];
  for (const { name, keys, pauses, n } of calls) {
    const named = keys.map((key) => key + suffix);
    outcomes.push(METHODS[name]!.run(store, named, n).catch((error: unknown) => error));
    if (how === "alone") await outcomes.at(-1);
    else if (pauses) await setImmediate();
  }
  const model: Model = new Map();
  const uncertain = new Set<string>();
  let faults = 0;
  for (const [at, outcome] of (await Promise.all(outcomes)).entries()) {
    const { name, keys, n } = calls[at]!;
    if (how === "with faults" && outcome instanceof ClientError && outcome.code === "unreachable") {
      faults++;
      if (outcome.mayBeStored) for (const key of keys) uncertain.add(key);
      continue;
    }
    const expected = METHODS[name]!.expect(model, keys, n);
    if (keys.some((key) => uncertain.has(key))) continue;
    assert.deepEqual(outcome instanceof ClientError ? outcome.code : outcome, expected, `call ${at}, ${how}: ${name} of ${keys.join()}`);
  }
  return faults;
}
