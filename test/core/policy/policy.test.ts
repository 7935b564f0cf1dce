/**
 * The merge policies and their laws: replicas with the same siblings show the same value, additions are kept, and removed parts stay
 * removed unless they were added concurrently. The property tests run random histories and compare the result with a model that keeps every
 * write.
 */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { Context } from "../../../lib/core/data/context.ts";
import type { Dot } from "../../../lib/core/data/dot.ts";
import { dotsOf, merge, NO_SIBLINGS, write as writeSibling, type Siblings } from "../../../lib/core/data/entry.ts";
import {
  increment,
  incrementFields,
  incrementFieldsError,
  incrementError,
  policyError,
  show,
  stored,
  mergesValues,
  type Expiries,
  type Stored,
} from "../../../lib/core/policy/policy.ts";
import { expiredDotsIn, expiriesIn } from "../../../lib/core/policy/stored.ts";
import { parsePolicyRule, Policies, POLICY_NAMES, type PolicyName } from "../../../lib/core/policy/names.ts";
import { holds } from "../../support/property.ts";
import { createSibling } from "../../support/states.ts";

const json = (value: unknown): Stored => ({ contentType: "", value: Buffer.from(JSON.stringify(value)) });

/** One key on one replica. */
class KeyReplica {
  siblings: Siblings = NO_SIBLINGS;
  readonly context = new Context();
  readonly #incarnation: string;
  readonly #policy: PolicyName;
  #ms = 0;

  constructor(name: string, policy: PolicyName) {
    this.#incarnation = name.repeat(8);
    this.#policy = policy;
  }

  put(value: unknown, options: { readonly read?: readonly Dot[]; readonly ms?: number; readonly expiries?: Expiries } = {}): Dot {
    const { dot, stamp } = this.#next(options.ms);
    const { read, expiries } = options;
    const what = stored(this.#policy, { ...json(value), held: this.siblings, read, expiries, dot, stamp });
    return this.#write(dot, stamp.ms, what, mergesValues(this.#policy) ? undefined : options.read);
  }

  increment(by: number | string): Dot {
    const { dot, stamp } = this.#next();
    return this.#write(dot, stamp.ms, increment(this.siblings, dot, by), undefined);
  }

  /** Increments properties of an object. */
  addTo(increments: Readonly<Record<string, number | string>>): Dot {
    const { dot, stamp } = this.#next();
    const by = new Map(Object.entries(increments).map(([name, one]) => [name, String(one)]));
    assert.equal(incrementFieldsError(this.siblings, by, 0), undefined);
    return this.#write(dot, stamp.ms, incrementFields({ held: this.siblings, dot, stamp }, by), undefined);
  }

  delete(): void {
    const { dot } = this.#next();
    this.context.add(dot);
    this.siblings = NO_SIBLINGS;
  }

  get ms(): number {
    return this.#ms;
  }

  mergeFrom(other: KeyReplica): void {
    this.siblings = merge(this.siblings, this.context, other.siblings, other.context);
    this.context.join(other.context);
    this.#ms = Math.max(this.#ms, other.#ms);
  }

  shown(policy = this.#policy, nowMs = 0): unknown {
    const found = show(policy, this.siblings, nowMs);
    return found === undefined ? undefined : JSON.parse(Buffer.from(found.value).toString());
  }

  #next(ms = this.#ms + 1): { readonly dot: Dot; readonly stamp: { readonly ms: number; readonly tick: number } } {
    this.#ms = Math.max(ms, this.#ms);
    return { dot: { incarnation: this.#incarnation, counter: this.context.highest(this.#incarnation) + 1 }, stamp: { ms, tick: 0 } };
  }

  #write(dot: Dot, ms: number, what: Stored, read: readonly Dot[] | undefined): Dot {
    const sibling = createSibling(dot, { ...what, stamp: { ms, tick: 0 }, writer: this.#incarnation[0]! });
    this.siblings = writeSibling(this.siblings, read ?? dotsOf(this.siblings), sibling);
    this.context.add(dot);
    return dot;
  }
}

function pair(policy: PolicyName): [KeyReplica, KeyReplica] {
  return [new KeyReplica("a", policy), new KeyReplica("b", policy)];
}

function sync(a: KeyReplica, b: KeyReplica): void {
  b.mergeFrom(a);
  a.mergeFrom(b);
}

test("latest: shows the sibling with the latest timestamp; the greater node name breaks ties", (t) => {
  const [a, b] = pair("latest");
  a.put("first", { ms: 5 });
  b.put("second", { ms: 4 });
  sync(a, b);
  t.is(a.shown(), "first");
  const [c, d] = pair("latest");
  c.put("of a", { ms: 5 });
  d.put("of b", { ms: 5 });
  sync(c, d);
  t.is(c.shown(), "of b");
});

test("max and min: show the greatest or least sibling, and a write that has seen all siblings replaces them", (t) => {
  for (const [policy, expected] of [["max", 10] as const, ["min", 9] as const]) {
    const [a, b] = pair(policy);
    a.put(9);
    b.put(10);
    sync(a, b);
    t.is(a.shown(), expected);
    a.put(9.5);
    sync(a, b);
    t.is(b.shown(), 9.5);
  }
});

/** What each policy shows for concurrent numbers with these texts. The last one is the latest. */
function extremesOf(...texts: string[]): string[] {
  const siblings = texts.map((text, at) =>
    createSibling({ incarnation: String(at).repeat(8), counter: 1 }, { value: Buffer.from(text), stamp: { ms: at, tick: 0 } }),
  );
  return (["min", "max"] as const).map((policy) => Buffer.from(show(policy, siblings, 0)!.value).toString());
}

test("max and min: numbers that round to the same double are told apart", (t) => {
  for (const ascending of [
    ["1800000000000000012", "1800000000000000057"],
    ["0.1", "0.10000000000000000001"],
    ["-2e400", "-1e400"],
    ["0", "1e-400"],
    ["9e99999999999999999998", "1e99999999999999999999"],
  ]) {
    t.deepEqual(extremesOf(...ascending), ascending);
    t.deepEqual(extremesOf(...ascending.toReversed()), ascending);
  }
  t.deepEqual(extremesOf("0", "-0.0e5"), ["-0.0e5", "-0.0e5"], "the latest of equal numbers");
});

test("max and min: the order is that of the exact values, however they are spelled", async (t) => {
  const PLACES = 25;
  const spell = (units: bigint, shift: number): string => {
    const digits = String(units < 0n ? -units : units).padStart(shift + 1, "0");
    const number = shift === 0 ? digits : `${digits.slice(0, -shift)}.${digits.slice(-shift)}`;
    return `${units < 0n ? "-" : ""}${number}e${shift - PLACES}`;
  };
  const units = fc.bigInt({ min: -(10n ** 30n), max: 10n ** 30n });
  const shift = fc.nat(40);
  const property = fc.property(units, fc.oneof(fc.bigInt({ min: -2n, max: 2n }), units), shift, shift, (first, step, one, other) => {
    const [a, b] = [spell(first, one), spell(first + step, other)];
    assert.deepEqual(extremesOf(a, b), [step > 0n ? a : b, step < 0n ? a : b]);
  });
  await holds(t, property, { numRuns: 1_000 });
});

test("max: falls back to the latest value if a sibling is not a number", (t) => {
  const [a, b] = pair("max");
  a.put("many", { ms: 9 });
  b.put(10, { ms: 5 });
  sync(a, b);
  t.is(a.shown(), "many");
});

test("fields: concurrent changes to different properties are kept, the later change to one property wins, and removals persist", (t) => {
  const [a, b] = pair("fields");
  a.put({ name: "hub", port: 1, old: true });
  sync(a, b);
  a.put({ name: "hub", port: 2 }, { ms: 10 });
  b.put({ name: "hub2", port: 3, old: true }, { ms: 11 });
  sync(a, b);
  t.deepEqual(a.shown(), { name: "hub2", port: 3 });
  t.deepEqual(b.shown(), a.shown());
});

test("fields: values keep their exact text, and unusual property names work", (t) => {
  const [a, b] = pair("fields");
  const { dot, stamp } = { dot: { incarnation: "aaaaaaaa", counter: 1 }, stamp: { ms: 1, tick: 0 } };
  const text = '{"__proto__":1.0,"a,\\"b":[1,{"c":"}"}],"big":12345678901234567890}';
  const what = stored("fields", { contentType: "", value: Buffer.from(text), held: [], read: undefined, dot, stamp });
  a.siblings = [createSibling(dot, what)];
  t.is(Buffer.from(show("fields", a.siblings, 0)!.value).toString(), text);
  b.put({ other: 1 });
  sync(a, b);
  t.is(Object.keys(b.shown() as object).length, 4);
});

test("union and fields: parts that differ only in white space are equal", async (t) => {
  /** With this indent, JSON.stringify puts white space everywhere that it is allowed, except before colons. */
  const anySpace = fc.constantFrom("", " ", "\t", "\n ");
  const anyValue = fc.array(fc.oneof(fc.jsonValue({ maxDepth: 2 }), fc.constant({ a: [1, '} "'] })), { maxLength: 4 });
  const spaced = (value: unknown, space: string): Uint8Array => Buffer.from(JSON.stringify(value, undefined, space));
  const twice = fc.property(
    fc.constantFrom("union" as const, "fields" as const),
    anyValue,
    anySpace,
    anySpace,
    (policy, list, first, second) => {
      const value = policy === "union" ? list : Object.fromEntries(list.map((element, i) => [`p ${i}`, element]));
      const replica = new KeyReplica("a", policy);
      const put = (space: string, counter: number): void => {
        const [dot, stamp] = [
          { incarnation: "aaaaaaaa", counter },
          { ms: counter, tick: 0 },
        ];
        const what = stored(policy, { contentType: "", value: spaced(value, space), held: replica.siblings, read: undefined, dot, stamp });
        replica.siblings = [createSibling(dot, what)];
      };
      put(first, 1);
      const before = replica.shown();
      put(second, 2);
      assert.deepEqual(replica.shown(), before);
    },
  );
  await holds(t, twice, { numRuns: 300 });
});

test("union: a writer can remove an element that it read, even after the version that it read was replaced", (t) => {
  const a = new KeyReplica("a", "union");
  a.put(["milk"]);
  const read = dotsOf(a.siblings);
  a.put(["milk", "bread"], { read });
  a.put(["tea"], { read });
  t.deepEqual(a.shown(), ["bread", "tea"], "milk was read, bread was not");
  a.put(["milk", "tea"], { read: dotsOf(a.siblings) });
  t.deepEqual(new Set(a.shown() as string[]), new Set(["tea", "milk"]), "added again");
});

test("union: removing an element that two writers added removes only the addition that was seen", (t) => {
  const [a, b] = pair("union");
  a.put(["milk"]);
  b.put(["milk"]);
  const read = dotsOf(a.siblings);
  sync(a, b);
  a.put([], { read });
  t.deepEqual(a.shown(), ["milk"]);
  a.put([], { read: dotsOf(a.siblings) });
  t.deepEqual(a.shown(), []);
});

test("fields: a write based on a stale read keeps the properties that it had not seen", (t) => {
  const [a, b] = pair("fields");
  a.put({ x: 1 });
  const read = dotsOf(a.siblings);
  b.put({ y: 1 });
  sync(a, b);
  a.put({ x: 2 }, { read });
  t.deepEqual(a.shown(), { y: 1, x: 2 });
});

test("union: concurrent additions are kept, observed removals apply, and duplicates collapse", (t) => {
  const [a, b] = pair("union");
  a.put(["milk", "bread"]);
  sync(a, b);
  a.put(["bread", "eggs"]);
  b.put(["milk", "bread", "tea", "eggs"]);
  sync(a, b);
  t.deepEqual(a.shown(), ["bread", "eggs", "tea"]);
  t.deepEqual(b.shown(), a.shown());
});

test("counter: increments from all replicas add up, also when they start from a plain number", (t) => {
  const [a, b] = pair("counter");
  const plain = new KeyReplica("c", "latest");
  plain.put(100);
  sync(plain, a);
  sync(plain, b);
  a.increment(5);
  b.increment(-2);
  b.increment(1);
  sync(a, b);
  t.is(a.shown(), 104);
  t.is(b.shown("latest"), 104, "the stored format identifies a counter");
});

test("counter: setting a number is equivalent to adding the difference", (t) => {
  const [a, b] = pair("counter");
  a.put(10);
  sync(a, b);
  a.put(3);
  b.increment(1);
  sync(a, b);
  t.is(a.shown(), 4);
});

test("counter: a value that is not an integer, or is too large, cannot be incremented", (t) => {
  const [a] = pair("latest");
  a.put("text");
  t.regex(incrementError(a.siblings, 1)!.message, /does not hold/);
  a.put(Number.MAX_SAFE_INTEGER);
  t.regex(incrementError(a.siblings, 1)!.message, /2\^53/);
  t.is(incrementError(a.siblings, -1), undefined);
  t.is(incrementError(NO_SIBLINGS, 1), undefined);
});

test("fields: concurrent increments of a property add up, together with concurrent sets", (t) => {
  const [a, b] = pair("fields");
  a.put({ name: "hub", visits: 10, price: "1.50" });
  sync(a, b);
  a.addTo({ visits: 5, price: "0.1" });
  b.addTo({ visits: -2, fresh: 1 });
  a.put({ ...(a.shown() as object), name: "hub2" });
  sync(a, b);
  t.deepEqual(b.shown(), { name: "hub2", visits: 13, price: 1.6, fresh: 1 });
  b.put({ ...(b.shown() as object), visits: 100 });
  a.addTo({ visits: 1 });
  sync(a, b);
  t.like(a.shown(), { visits: 101 }, "a concurrent increment is added to the newly set number");
  const { visits: _, ...others } = a.shown() as Record<string, unknown>;
  a.put(others);
  sync(a, b);
  t.deepEqual(b.shown(), others, "omitting the property removes it with all its increments");
  t.regex(incrementFieldsError(a.siblings, new Map([["name", "1"]]), 0)!.message, /name is not a number/);
});

test("fields: a property expires on all replicas with the write that set it, and later increments start from zero", (t) => {
  const [a, b] = pair("fields");
  a.put({ code: 7, name: "Ann" }, { expiries: new Map([["code", 2_000]]) });
  sync(a, b);
  b.put({ ...(b.shown() as object), name: "Eve" }, { ms: 10 });
  a.addTo({ code: 1 });
  sync(a, b);
  for (const one of [a, b]) {
    t.deepEqual(one.shown("fields", 1_999), { code: 8, name: "Eve" });
    t.deepEqual(one.shown("fields", 2_001), { name: "Eve" });
    t.deepEqual([...expiriesIn(one.siblings, 0)], [["code", 2_001]], "rounded to tenths of a second after the write");
    t.deepEqual([expiredDotsIn(one.siblings, 2_000).length, expiredDotsIn(one.siblings, 2_001).length > 0], [0, true]);
  }
  const [later, never] = [new KeyReplica("c", "fields"), new KeyReplica("d", "fields")];
  for (const one of [later, never]) one.mergeFrom(a);
  later.put({ ...(later.shown() as object), code: 8 }, { ms: 20, expiries: new Map([["code", 9_000]]) });
  never.put({ ...(never.shown() as object), code: 8 }, { ms: 30, expiries: new Map([["code", 0]]) });
  sync(later, never);
  t.deepEqual(later.shown("fields", 99_999), { name: "Eve", code: 8 }, "the later write decides the expiry");
  a.put({ name: "Ann" }, { ms: 3_000 });
  a.addTo({ code: 1 });
  t.deepEqual(a.shown("fields", 3_002), { name: "Ann", code: 1 });
  b.put(b.shown("fields", 2_500), { ms: 2_500 });
  sync(a, b);
  t.deepEqual(b.shown("fields", 3_002), a.shown("fields", 3_002));
});

test("fields: writing back a number unchanged keeps the increments made since the read", (t) => {
  const a = new KeyReplica("a", "fields");
  a.addTo({ visits: 5 });
  const read = dotsOf(a.siblings);
  a.addTo({ visits: 2 });
  a.put({ visits: 5, name: "hub" }, { read });
  t.deepEqual(a.shown(), { visits: 7, name: "hub" });
});

test("counter: fractions add up exactly in any order, and a number that two nodes touched counts once", (t) => {
  const [a, b] = pair("latest");
  a.increment("0.1");
  b.increment("0.2");
  a.increment("0.3");
  sync(a, b);
  t.deepEqual([a.shown(), b.shown()], [0.6, 0.6]);
  t.regex(incrementError(a.siblings, 1)!.message, /does not hold a whole number/);
  t.is(incrementError(a.siblings, "1"), undefined);
  const original = { incarnation: "cccccccc", counter: 1 };
  const copies = ["aaaaaaaa", "bbbbbbbb"].map((incarnation) => ({
    ...createSibling({ incarnation, counter: 9 }, json(10)),
    touched: { original, by: "n", expiringSince: original },
  }));
  const added = createSibling({ incarnation: "dddddddd", counter: 1 }, increment(copies, { incarnation: "dddddddd", counter: 1 }, 1));
  t.is(Buffer.from(show("latest", [added], 0)!.value).toString(), "11");
});

test("values that a policy cannot merge are rejected, and so are reserved media types", (t) => {
  t.is(policyError("latest", json("x")), undefined);
  t.is(policyError("fields", json({ a: 1 })), undefined);
  t.regex(policyError("fields", json([1]))!, /fields.*must be a JSON object/);
  t.regex(policyError("union", json({}))!, /must be a JSON array/);
  t.regex(policyError("counter", json(1.5))!, /must be a whole number/);
  t.regex(policyError("max", json("1"))!, /must be a number/);
  t.regex(policyError("union", { contentType: "text/plain", value: Buffer.from("[]") })!, /must be a JSON array/);
  t.regex(policyError("latest", { contentType: "application/vnd.concord.counter", value: Buffer.from("{}") })!, /reserved/);
});

test("a value with a reserved media type but invalid content is shown unchanged", (t) => {
  for (const name of ["fields", "union", "counter"])
    for (const text of ["", "{", '"', '{"seen":{},"by":[["x",1,1,1,{}]]}', '{"shares":{"a":[1]}}', '{"by":[],"seen":{}}', "[[[["]) {
      const sibling = createSibling(
        { incarnation: "aaaaaaaa", counter: 1 },
        { contentType: `application/vnd.concord.${name}`, value: Buffer.from(text) },
      );
      t.is(Buffer.from(show("latest", [sibling], 0)!.value).toString(), text);
    }
});

test("a rule is PREFIX=POLICY, and the longest prefix decides", (t) => {
  t.deepEqual(parsePolicyRule("cart:=union"), { prefix: "cart:", policy: "union" });
  t.deepEqual(parsePolicyRule("a=b=max"), { prefix: "a=b", policy: "max" });
  t.regex(parsePolicyRule("cart") as string, /PREFIX=POLICY/);
  t.regex(parsePolicyRule("cart:=merge") as string, /"merge" is not a merge policy; use one of latest/);
  const policies = new Policies([
    { prefix: "", policy: "siblings" },
    { prefix: "cart:", policy: "union" },
    { prefix: "cart:x", policy: "latest" },
  ]);
  t.deepEqual(
    ["c", "cart:1", "cart:xy"].map((key) => policies.of(key)),
    ["siblings", "union", "latest"],
  );
});

// Random histories of three replicas, compared with a model.

type Step =
  | { readonly do: "put"; readonly by: number; readonly value: readonly number[]; readonly ms: number }
  | { readonly do: "add"; readonly by: number; readonly amount: number }
  | { readonly do: "delete"; readonly by: number }
  | { readonly do: "merge"; readonly by: number; readonly from: number };

const replica = fc.nat({ max: 2 });
const anyPut: fc.Arbitrary<Step> = fc.record({
  do: fc.constant("put" as const),
  by: replica,
  value: fc.uniqueArray(fc.nat({ max: 4 }), { maxLength: 4 }),
  ms: fc.integer({ min: 1, max: 5 }),
});
const anyAdd: fc.Arbitrary<Step> = fc.record({ do: fc.constant("add" as const), by: replica, amount: fc.integer({ min: -9, max: 9 }) });
const anyDelete: fc.Arbitrary<Step> = fc.record({ do: fc.constant("delete" as const), by: replica });
const anyMerge: fc.Arbitrary<Step> = fc.record({ do: fc.constant("merge" as const), by: replica, from: replica });

function run(policy: PolicyName, steps: readonly Step[], valueOf: (value: readonly number[]) => unknown): KeyReplica[] {
  const replicas = ["a", "b", "c"].map((name) => new KeyReplica(name, policy));
  for (const step of steps) {
    const one = replicas[step.by]!;
    if (step.do === "put") one.put(valueOf(step.value), { ms: step.ms });
    else if (step.do === "add") one.increment(step.amount);
    else if (step.do === "delete") one.delete();
    else one.mergeFrom(replicas[step.from]!);
  }
  return replicas;
}

function syncAll(replicas: readonly KeyReplica[], order: readonly number[]): void {
  for (let round = 0; round < 3; round++) for (const i of order) for (const j of order) if (i !== j) replicas[i]!.mergeFrom(replicas[j]!);
}

const VALUES: { readonly [name in PolicyName]: (value: readonly number[]) => unknown } = {
  latest: (value) => value,
  agreed: (value) => value,
  siblings: (value) => value,
  max: (value) => value.length,
  min: (value) => value.length,
  counter: (value) => value.length,
  union: (value) => value,
  fields: (value) => Object.fromEntries(value.map((name) => [`p${name}`, value.length])),
};

test("under every policy, replicas show the same value after merging in any order", async (t) => {
  for (const policy of POLICY_NAMES)
    await holds(
      t,
      fc.property(fc.array(fc.oneof(anyPut, anyPut, anyMerge, anyDelete), { maxLength: 25 }), (steps) => {
        const one = run(policy, steps, VALUES[policy]);
        const other = run(policy, steps, VALUES[policy]);
        syncAll(one, [0, 1, 2]);
        syncAll(other, [2, 1, 0]);
        for (const held of [...one, ...other]) assert.deepEqual(held.shown(), one[0]!.shown());
      }),
      { numRuns: 300 },
    );
});

test("counter: the total is the sum of all increments, in any merge order", async (t) => {
  await holds(
    t,
    fc.property(fc.array(fc.oneof(anyAdd, anyAdd, anyMerge), { minLength: 1, maxLength: 40 }), (steps) => {
      const replicas = run("counter", steps, () => 0);
      syncAll(replicas, [0, 1, 2]);
      const adds = steps.flatMap((step) => (step.do === "add" ? [step.amount] : []));
      assert.equal(replicas[0]!.shown(), adds.length === 0 ? undefined : adds.reduce((sum, amount) => sum + amount, 0));
    }),
    { numRuns: 500 },
  );
});

test("fields: a property is the last value set plus the increments which that write had not seen", async (t) => {
  const anySet = fc.record({ do: fc.constant("set" as const), by: replica, amount: fc.integer({ min: -9, max: 9 }) });
  await holds(
    t,
    fc.property(fc.array(fc.oneof(anySet, anyAdd, anyAdd, anyMerge), { minLength: 1, maxLength: 40 }), (steps) => {
      const replicas = ["a", "b", "c"].map((name) => new KeyReplica(name, "fields"));
      // The steps that each replica has seen, and those that each set operation had seen.
      const seenSteps = replicas.map(() => new Set<number>());
      const seenBySet = new Map<number, ReadonlySet<number>>();
      const placed = new Map<number, readonly [ms: number, by: number]>();
      steps.forEach((step, i) => {
        const one = replicas[step.by]!;
        if (step.do === "merge") {
          one.mergeFrom(replicas[step.from]!);
          for (const known of seenSteps[step.from]!) seenSteps[step.by]!.add(known);
        } else if (step.do === "add") one.addTo({ n: step.amount, [`of ${step.by}`]: "0.1" });
        else if (step.do === "set") {
          const before = one.shown() as { readonly n?: number } | undefined;
          one.put({ ...before, n: step.amount });
          // Writing a property back unchanged does not set it.
          if (before?.n === step.amount) return;
          seenBySet.set(i, new Set(seenSteps[step.by]));
          placed.set(i, [one.ms, step.by]);
        }
        if (step.do !== "merge") seenSteps[step.by]!.add(i);
      });
      syncAll(replicas, [0, 1, 2]);
      const last = [...placed].sort(([, a], [, b]) => a[0] - b[0] || a[1] - b[1]).at(-1)?.[0];
      const [start, before] =
        last === undefined ? [0, new Set<number>()] : [(steps[last] as { amount: number }).amount, seenBySet.get(last)!];
      const wanted = steps.reduce((sum, step, i) => (step.do === "add" && !before.has(i) ? sum + step.amount : sum), start);
      const shown = replicas.map((one) => one.shown() as Record<string, number> | undefined);
      for (const one of shown) assert.deepEqual(one, shown[0]);
      if (steps.some((step) => step.do !== "merge")) assert.equal(shown[0]!["n"], wanted);
      for (const by of [0, 1, 2]) {
        const count = steps.filter((step) => step.do === "add" && step.by === by).length;
        assert.equal(shown[0]?.[`of ${by}`], count === 0 ? undefined : count / 10);
      }
    }),
    { numRuns: 500 },
  );
});

test("union: after convergence, an element is present exactly if no removal had seen one of its additions", async (t) => {
  await holds(
    t,
    fc.property(fc.array(fc.oneof(anyPut, anyPut, anyMerge), { maxLength: 25 }), (steps) => {
      const replicas = run("union", steps, (value) => value);
      syncAll(replicas, [0, 1, 2]);
      assert.deepEqual(sorted(replicas[0]!.shown()), sorted(modelUnion(steps)));
    }),
    { numRuns: 500 },
  );
});

/** Gives each addition an id. A replica tracks which ids it has seen added and removed. */
function modelUnion(steps: readonly Step[]): number[] | undefined {
  const replicas = [0, 1, 2].map(() => ({ added: new Map<string, number>(), removed: new Set<string>(), written: false }));
  const mergeFrom = (one: (typeof replicas)[number], other: (typeof replicas)[number]) => {
    for (const [name, element] of other.added) one.added.set(name, element);
    for (const name of other.removed) one.removed.add(name);
    one.written ||= other.written;
  };
  steps.forEach((step, i) => {
    const one = replicas[step.by]!;
    if (step.do === "merge") mergeFrom(one, replicas[step.from]!);
    if (step.do !== "put") return;
    const present = new Set<number>();
    for (const [name, element] of one.added) {
      if (one.removed.has(name)) continue;
      if (step.value.includes(element)) present.add(element);
      else one.removed.add(name);
    }
    one.written = true;
    for (const element of step.value) if (!present.has(element)) one.added.set(`${i} ${element}`, element);
  });
  const all = replicas[0]!;
  for (const other of replicas) mergeFrom(all, other);
  if (!all.written) return undefined;
  return [...new Set([...all.added].filter(([name]) => !all.removed.has(name)).map(([, element]) => element))];
}

function sorted(value: unknown): unknown {
  return Array.isArray(value) ? [...(value as number[])].sort() : value;
}
