/**
 * The outcome of writes depends only on what each writer had seen, not on where or when they arrive. Each test distributes and replicates
 * the same writes in two ways and expects the same result.
 */
import assert from "node:assert/strict";
import test from "ava";
import { changeTtlsByCopy } from "../../../support/old-copies.ts";
import * as fc from "fast-check";
import { Context } from "../../../../lib/core/data/context.ts";
import type { PartsPolicy } from "../../../../lib/core/policy/names.ts";
import { KEY, Placement } from "../../../support/placement.ts";
import { holds } from "../../../support/property.ts";
import { inconsistencies, stateOf } from "../../../support/stores.ts";

const NODES = 3;

type Act =
  | { readonly do: "put"; readonly ttlMs: number; readonly adds: number; readonly drops: number; readonly isBlind?: boolean }
  | { readonly do: "delete" }
  | { readonly do: "touch" };

/** The node that executes each action, and the replication steps before it. */
interface Way {
  readonly at: readonly number[];
  readonly syncs: readonly (readonly (readonly [number, number])[])[];
}

const node = fc.nat({ max: NODES - 1 });
const anyWay = (acts: number): fc.Arbitrary<Way> =>
  fc.record({
    at: fc.array(node, { minLength: acts, maxLength: acts }),
    syncs: fc.array(fc.array(fc.tuple(node, node), { maxLength: 6 }), { minLength: acts, maxLength: acts }),
  });

const anyPut: fc.Arbitrary<Act> = fc.record({
  do: fc.constant("put" as const),
  // A touch that has seen a write can also shorten its TTL, so touches here use the longest TTL.
  ttlMs: fc.constantFrom(5_000, 9_000),
  adds: fc.nat({ max: 5 }),
  drops: fc.nat({ max: 3 }),
});
/** A write without a token, which replaces whatever its node holds. */
const blindPut: fc.Arbitrary<Act> = anyPut.map((act) => ({ ...act, isBlind: true }));
const touch: fc.Arbitrary<Act> = fc.constant({ do: "touch" });
const anyAct = {
  latest: fc.oneof(anyPut, touch, fc.constant<Act>({ do: "delete" })),
  // The parts of a deleted value are forgotten, so writing them back adds them again.
  union: fc.oneof(anyPut, anyPut, touch),
  fields: fc.oneof(anyPut, anyPut, touch),
  anything: fc.oneof(anyPut, blindPut, touch, fc.constant<Act>({ do: "delete" })),
};

const anyCase = (policy: keyof typeof anyAct) =>
  fc
    .record({ firstTtlMs: fc.constantFrom(0, 30_000), acts: fc.array(anyAct[policy], { minLength: 1, maxLength: 5 }) })
    .chain(({ firstTtlMs, acts }) =>
      fc.record({
        firstTtlMs: fc.constant(firstTtlMs),
        acts: fc.constant(acts),
        one: anyWay(acts.length),
        other: anyWay(acts.length),
      }),
    );

const FIRST = [0, 1, 2, 3];

interface Played {
  readonly nodes: Placement;
  readonly value: unknown;
  readonly expiresAtMs: number | undefined;
}

/** Every writer has read the first value and bases its write on that read. */
async function play({ policy, parts }: Merging, firstTtlMs: number, acts: readonly Act[], { at, syncs }: Way): Promise<Played> {
  const nodes = await Placement.create(NODES, parts === undefined ? policy : "latest");
  const form = (elements: readonly number[]): unknown =>
    policy === "fields" ? Object.fromEntries(elements.map((e) => [`p${e}`, e])) : elements;
  nodes.put(0, form(FIRST), { expiresAtMs: firstTtlMs === 0 ? 0 : nodes.nowMs + firstTtlMs, parts });
  nodes.converge();
  const observed = nodes.observedDots(0);
  acts.forEach((act, i) => {
    nodes.nowMs += 100;
    for (const [from, to] of syncs[i]!) if (from !== to) nodes.push(from, to);
    if (act.do === "delete") nodes.apply(at[i]!, { write: undefined, observed });
    else if (act.do === "touch") nodes.apply(at[i]!, { write: undefined, touch: { expiresAtMs: nodes.nowMs + 60_000 } });
    else {
      const value = form([...FIRST.filter((element) => element !== act.drops), 10 * i + act.adds + 10]);
      nodes.put(at[i]!, value, {
        observed: act.isBlind === true ? undefined : observed,
        expiresAtMs: act.ttlMs === 0 ? 0 : nodes.nowMs + act.ttlMs,
        parts,
      });
    }
  });
  nodes.converge();
  const { value, expiresAtMs } = nodes.shown(0) ?? {};
  return { nodes, value: Array.isArray(value) ? (value as number[]).toSorted((a, b) => a - b) : value, expiresAtMs };
}

/** `parts`: the key has no configured policy, and each write requests this one. */
interface Merging {
  readonly policy: "latest" | PartsPolicy;
  readonly parts?: PartsPolicy;
}

const MERGING: readonly Merging[] = [
  { policy: "latest" },
  { policy: "union" },
  { policy: "fields" },
  { policy: "union", parts: "union" },
  { policy: "fields", parts: "fields" },
];

for (const merging of MERGING) {
  const { policy, parts } = merging;
  test(`${policy}${parts === undefined ? "" : ", requested by the writes"}: the same writes give the same result, wherever and whenever they arrive`, async (t) => {
    await holds(
      t,
      fc.asyncProperty(anyCase(policy), async ({ firstTtlMs, acts, one, other }) => {
        const [a, b] = [await play(merging, firstTtlMs, acts, one), await play(merging, firstTtlMs, acts, other)];
        for (const { nodes } of [a, b]) {
          for (const store of nodes.stores) {
            assert.deepEqual(stateOf(store).entries, stateOf(nodes.stores[0]!).entries);
            assert.deepEqual(inconsistencies(store), []);
          }
        }
        assert.deepEqual(a.value, b.value);
        // A delete may remove the term before the new value's node has seen it.
        const isTimed = policy === "latest" && acts.every((act) => act.do !== "delete");
        if (isTimed) assert.equal(a.expiresAtMs, b.expiresAtMs);
      }),
      { numRuns: 200 },
    );
  });
}

/** One node deletes and rewrites the key, while another touches the old value. */
const TOUCHED_WHILE_REPLACED = {
  firstTtlMs: 0 as const,
  acts: [{ do: "delete" }, { do: "put", ttlMs: 5_000, adds: 4, drops: 1, isBlind: true }, { do: "touch" }] satisfies Act[],
  one: { at: [1, 1, 0], syncs: [[], [], []] },
  other: { at: [0, 0, 0], syncs: [[], [], []] },
};

for (const policy of ["union", "fields"] as const)
  test(`${policy}: writes that request the policy give the same result as a configured policy`, async (t) => {
    await holds(
      t,
      fc.asyncProperty(anyCase("anything"), async ({ firstTtlMs, acts, one }) => {
        const [configured, requested] = [
          await play({ policy }, firstTtlMs, acts, one),
          await play({ policy, parts: policy }, firstTtlMs, acts, one),
        ];
        assert.deepEqual([requested.value, requested.expiresAtMs], [configured.value, configured.expiresAtMs]);
      }),
      { numRuns: 300, examples: [[TOUCHED_WHILE_REPLACED]] },
    );
  });

test("a touch that is concurrent with a delete resurrects nothing, whichever arrives first", async (t) => {
  for (const ttlMs of [0, 30_000])
    for (const order of [
      [0, 1],
      [1, 0],
    ] as const) {
      const nodes = await Placement.create(2, "latest");
      nodes.put(0, "session", { expiresAtMs: ttlMs === 0 ? 0 : nodes.nowMs + ttlMs });
      nodes.converge();
      nodes.apply(0, { write: undefined });
      nodes.apply(1, { write: undefined, touch: { expiresAtMs: nodes.nowMs + 60_000 } });
      nodes.push(order[0], order[1]);
      nodes.converge();
      t.deepEqual(
        [0, 1].map((at) => nodes.shown(at)),
        [undefined, undefined],
      );
      nodes.sweep(0);
      t.deepEqual(nodes.stores[0]!.read(KEY), []);
    }
});

test("a touch does not resurrect a deleted sibling, even after a restart", async (t) => {
  const nodes = await Placement.create(2, "latest");
  nodes.put(0, "stays");
  const observed = nodes.put(0, "deleted", { observed: [], expiresAtMs: nodes.nowMs + 5_000 });
  nodes.converge();
  nodes.apply(0, { write: undefined, observed });
  await nodes.reopen(0);
  nodes.apply(1, { write: undefined, touch: { expiresAtMs: nodes.nowMs + 60_000 } });
  nodes.converge();
  t.deepEqual([nodes.shown(0)?.value, nodes.shown(1)?.value], ["stays", "stays"]);
});

test("a copy does not resurrect a value that was deleted after a rebuild of the context", async (t) => {
  const nodes = await Placement.create(2, "latest");
  for (const store of nodes.stores) changeTtlsByCopy(store);
  const setTtl = (at: number, ttlMs: number) => nodes.apply(at, { write: undefined, touch: { expiresAtMs: nodes.nowMs + ttlMs } });
  nodes.put(1, "session");
  setTtl(1, 30_000);
  nodes.converge();
  nodes.stores[0]!.forgetDots(nodes.stores[0]!.context.minus(Context.of([nodes.stores[0]!.read(KEY)[0]!.dot])));
  setTtl(1, 60_000);
  nodes.put(0, "revoked");
  nodes.apply(0, { write: undefined });
  nodes.push(1, 0);
  t.is(nodes.shown(0), undefined);
});

const anyStep = fc.record({
  act: fc.constantFrom("set", "set-briefly", "persist", "delete", "wait", "restart"),
  isPushed: fc.boolean(),
});

test("a value that was extended during a cut stays, unless the other side has ended it, whenever that side restarts", async (t) => {
  const property = fc.asyncProperty(fc.boolean(), fc.array(anyStep, { maxLength: 6 }), async (hasPredecessor, steps) => {
    const nodes = await Placement.create(3, "latest");
    const inMs = (ms: number) => ({ expiresAtMs: nodes.nowMs + ms });
    for (const value of hasPredecessor ? ["earlier", "session"] : ["session"]) nodes.put(0, value, inMs(30_000));
    nodes.converge();
    nodes.apply(1, { write: undefined, touch: inMs(3_600_000) });
    let isEnded = false;
    for (const { act, isPushed } of steps) {
      nodes.nowMs += 100;
      isEnded ||= act !== "persist" && act !== "wait" && act !== "restart";
      if (act === "restart") await nodes.reopen(0);
      else if (act === "wait") nodes.nowMs += 4_000;
      else if (act === "delete") nodes.apply(0, { write: undefined });
      else if (act === "persist") nodes.apply(0, { write: undefined, touch: { expiresAtMs: 0 } });
      else nodes.put(0, "revoked", act === "set" ? {} : inMs(2_000));
      nodes.sweep(0);
      if (isPushed) nodes.push(0, 2);
    }
    nodes.nowMs += 60_000;
    nodes.sweep(0);
    await nodes.reopen(0);
    nodes.converge();
    for (const at of [0, 1, 2]) assert.equal(nodes.shown(at)?.value === "session", !isEnded);
  });
  await holds(t, property, { numRuns: 400 });
});

/** Node 1 extends a value, while node 0 sets the given TTLs and pushes each. Node 0 receives nothing. */
async function touchedApart(firstTtlMs: number, ttlsMs: readonly number[], extensions: number): Promise<Placement> {
  const nodes = await Placement.create(3, "latest");
  nodes.put(0, "session", { expiresAtMs: firstTtlMs === 0 ? 0 : nodes.nowMs + firstTtlMs });
  nodes.converge();
  for (let i = 0; i < extensions; i++) nodes.apply(1, { write: undefined, touch: { expiresAtMs: nodes.nowMs + 60_000 + i } });
  nodes.push(1, 2);
  for (const ttlMs of ttlsMs) {
    nodes.apply(0, { write: undefined, touch: { expiresAtMs: nodes.nowMs + ttlMs } });
    for (const to of [1, 2]) nodes.push(0, to);
  }
  return nodes;
}

const anyTtl = fc.integer({ min: 2_001, max: 30_000 });
const anyApart = fc.record({
  ttlsMs: fc.array(anyTtl, { maxLength: 3 }),
  extensions: fc.integer({ min: 1, max: 3 }),
  to: fc.constantFrom(1, 2),
});

test("a pushed deletion removes a concurrent touch, even if the deleting node never receives that", async (t) => {
  await holds(
    t,
    fc.asyncProperty(fc.oneof(fc.constant(0), anyTtl), anyApart, async (firstTtlMs, { ttlsMs, extensions, to }) => {
      const nodes = await touchedApart(firstTtlMs, ttlsMs, extensions);
      nodes.apply(0, { write: undefined });
      nodes.push(0, to);
      assert.equal(nodes.shown(to), undefined);
      nodes.converge();
      nodes.sweep(0);
      nodes.converge();
      for (const store of nodes.stores) assert.deepEqual(store.read(KEY), []);
    }),
  );
});

test("an expiry leaves a concurrent touch alone, even if the sender's clock is two seconds ahead", async (t) => {
  await holds(
    t,
    fc.asyncProperty(anyTtl, anyApart, fc.boolean(), async (firstTtlMs, { ttlsMs, extensions, to }, isShortenedUnseen) => {
      const nodes = await touchedApart(firstTtlMs, ttlsMs, extensions);
      if (isShortenedUnseen) nodes.apply(0, { write: undefined, touch: { expiresAtMs: nodes.nowMs + 1 } });
      nodes.nowMs = nodes.shown(0)!.expiresAtMs;
      nodes.sweep(0);
      assert.equal(nodes.shown(0), undefined);
      nodes.nowMs -= 2_000;
      nodes.push(0, to);
      nodes.nowMs += 2_000;
      nodes.converge();
      for (const at of [0, 1, 2]) assert.equal(nodes.shown(at)?.value, "session");
    }),
  );
});

test("a node that has missed a shorter TTL does not take its end for a deletion", async (t) => {
  const nodes = await Placement.create(3, "latest");
  const setTtl = (at: number, ttlMs: number) => nodes.apply(at, { write: undefined, touch: { expiresAtMs: nodes.nowMs + ttlMs } });
  nodes.put(0, "session", { expiresAtMs: nodes.nowMs + 30_000 });
  nodes.converge();
  setTtl(0, 5_000);
  nodes.push(0, 1);
  setTtl(1, 3_600_000);
  nodes.nowMs += 10_000;
  nodes.sweep(0);
  nodes.push(0, 2);
  t.is(nodes.shown(2), undefined);
  nodes.push(1, 2);
  nodes.converge();
  for (const at of [0, 1, 2]) t.is(nodes.shown(at)?.value, "session");
});

test("a node whose clock is behind does not take an expiry for a deletion", async (t) => {
  const nodes = await Placement.create(3, "latest");
  nodes.put(0, "session", { expiresAtMs: nodes.nowMs + 5_000 });
  nodes.converge();
  nodes.apply(1, { write: undefined, touch: { expiresAtMs: nodes.nowMs + 60_000 } });
  nodes.nowMs += 5_000;
  nodes.sweep(0);
  nodes.nowMs -= 50;
  nodes.push(0, 2);
  nodes.nowMs += 50;
  nodes.push(1, 2);
  nodes.converge();
  for (const at of [0, 1, 2]) t.is(nodes.shown(at)?.value, "session");
});

test("a deletion at a node that the value has not reached holds against a touch", async (t) => {
  const nodes = await Placement.create(2, "latest");
  const setTtl = (ttlMs: number) => nodes.apply(1, { write: undefined, touch: { expiresAtMs: nodes.nowMs + ttlMs } });
  nodes.put(1, "session");
  setTtl(30_000);
  const token = nodes.observedDots(1);
  setTtl(60_000);
  nodes.apply(0, { write: undefined, observed: token });
  nodes.converge();
  t.deepEqual([nodes.shown(0), nodes.shown(1)], [undefined, undefined]);
});

test("an older sibling that outlasts an expired value has not replaced it, so an extension stays", async (t) => {
  const nodes = await Placement.create(3, "latest");
  nodes.put(0, "older");
  nodes.nowMs += 10;
  nodes.put(1, "session", { expiresAtMs: nodes.nowMs + 30_000 });
  nodes.push(1, 2);
  nodes.push(1, 0);
  nodes.push(0, 1);
  const expiresAtMs = nodes.nowMs + 900_000;
  nodes.apply(2, { write: undefined, touch: { expiresAtMs } });
  nodes.nowMs += 45_000;
  nodes.sweep(1);
  nodes.push(1, 0);
  nodes.converge();
  for (const at of [0, 1, 2]) t.deepEqual(nodes.shown(at), { value: "session", expiresAtMs });
});

test("a deletion whose token has seen the first TTL holds, although its node has not", async (t) => {
  const nodes = await Placement.create(2, "latest");
  const setTtl = (ttlMs: number) => nodes.apply(1, { write: undefined, touch: { expiresAtMs: nodes.nowMs + ttlMs } });
  nodes.put(0, "session");
  nodes.converge();
  setTtl(30_000);
  nodes.apply(0, { write: undefined, observed: nodes.observedDots(1) });
  setTtl(60_000);
  nodes.converge();
  t.deepEqual([nodes.shown(0), nodes.shown(1)], [undefined, undefined]);
});

test("a deletion with a token from the node that extended the value holds after the old deadline", async (t) => {
  const nodes = await Placement.create(2, "latest");
  const setTtl = (ttlMs: number) => nodes.apply(1, { write: undefined, touch: { expiresAtMs: nodes.nowMs + ttlMs } });
  nodes.put(1, "session", { expiresAtMs: nodes.nowMs + 30_000 });
  nodes.converge();
  setTtl(900_000);
  nodes.nowMs += 45_000;
  nodes.apply(0, { write: undefined, observed: nodes.observedDots(1) });
  setTtl(900_000);
  nodes.converge();
  t.deepEqual([nodes.shown(0), nodes.shown(1)], [undefined, undefined]);
});

test("a value that a deletion's token has spared can be extended, also after the next split", async (t) => {
  const nodes = await Placement.create(2, "latest");
  const token = nodes.put(1, "old");
  nodes.nowMs += 100;
  nodes.put(0, "newer", { expiresAtMs: nodes.nowMs + 30_000 });
  nodes.nowMs += 100;
  nodes.apply(0, { write: undefined, observed: token });
  nodes.converge();
  nodes.apply(1, { write: undefined, touch: { expiresAtMs: nodes.nowMs + 900_000 } });
  nodes.nowMs += 45_000;
  nodes.sweep(0);
  nodes.converge();
  t.deepEqual([nodes.shown(0)?.value, nodes.shown(1)?.value], ["newer", "newer"]);
});

for (const end of ["is deleted", "expires"])
  test(`a value that was replaced before it arrived stays away if its successor ${end}, also after a restart`, async (t) => {
    const nodes = await Placement.create(2, "latest");
    const observed = nodes.put(1, "session", { expiresAtMs: nodes.nowMs + 30_000 });
    nodes.put(0, "revoked", { observed, expiresAtMs: nodes.nowMs + 2_000 });
    if (end === "is deleted") nodes.apply(0, { write: undefined });
    nodes.nowMs += 5_000;
    nodes.sweep(0);
    nodes.apply(1, { write: undefined, touch: { expiresAtMs: nodes.nowMs + 900_000 } });
    await nodes.reopen(0);
    nodes.converge();
    t.deepEqual([nodes.shown(0), nodes.shown(1)], [undefined, undefined]);
  });
