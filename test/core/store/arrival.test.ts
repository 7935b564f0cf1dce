/** The fast path for merges: it applies only to simple entries, and gives the same result as the general path. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { Arrival, arrivalOf } from "../../../lib/core/store/arrival.ts";
import { Context } from "../../../lib/core/data/context.ts";
import type { WireEntry } from "../../../lib/core/wire/message.ts";
import { STAMP_AHEAD_MAX_MS } from "../../../lib/core/data/time.ts";
import { START_MS } from "../../support/deterministic.ts";
import { holds, perRuns } from "../../support/property.ts";
import { inconsistencies, json, openTestStore, stateOf, textsOf } from "../../support/stores.ts";

const NOW = START_MS;
const NOTHING_SEEN = new Context();

test("a new key is visible immediately, durable after the batch, and decoded lazily", async (t) => {
  const { store: a } = await openTestStore("a");
  const { store: b, persist, reopen } = await openTestStore("b");
  for (const key of ["x", "y", "z"]) {
    const outcome = b.merge(a.put(key, json(`"${key} {of a}"`), NOW).entry, a.context, NOW);
    t.deepEqual(outcome.arrived, a.read(key)[0]!.dot);
    t.deepEqual([outcome.before, outcome.after, outcome.theirs], [[], a.read(key), a.read(key)]);
    t.deepEqual(b.read(key), a.read(key), "before the batch is taken");
  }
  t.deepEqual(stateOf(b), stateOf(a));
  t.is(b.root.toHex(), a.root.toHex());
  t.deepEqual(inconsistencies(b), []);
  await persist();
  t.deepEqual(stateOf((await reopen()).store), stateOf(a));
});

test("all other entries take the general path", async (t) => {
  const { store: a } = await openTestStore("a");
  const { store: b } = await openTestStore("b");
  const plain = a.put("k", json("1"), NOW).entry;
  const isPlain = (entry: WireEntry, here = b, nowMs = NOW): boolean => arrivalOf(entry, here, nowMs) !== undefined;
  t.true(isPlain(plain));
  t.false(isPlain({ ...plain, gone: [{ incarnation: "elsewhere".slice(0, 8), counter: 1 }] }), "it removes something");
  t.false(isPlain({ ...plain, key: "other" }), "the content does not match its hash");
  t.false(isPlain(plain, a), "a write of this node");
  t.false(isPlain(plain, b, NOW - STAMP_AHEAD_MAX_MS - 1), "a clock far ahead");
  t.false(isPlain(a.put("e", json("1", { expiresAtMs: NOW + 1000 }), NOW).entry), "it expires");
  t.false(isPlain(a.put("k", json("2", { observed: [] }), NOW).entry), "two siblings");
  t.false(isPlain(a.remove("k", undefined, NOW)!.entry), "nothing is left");
  b.merge(a.put("s", json("1"), NOW).entry, a.context, NOW);
  t.false(isPlain(a.wireEntry("s", [])), "it was seen before");
});

test("a replacement takes the fast path only if it replaces exactly the one plain value that is held", async (t) => {
  const { store: a } = await openTestStore("a");
  const { store: b } = await openTestStore("b");
  const [first, second, third] = ["1", "2", "3"].map((text) => a.put("k", json(text), NOW).entry);
  const isPlain = (entry: WireEntry, held: WireEntry): boolean => arrivalOf(entry, b, NOW, held.record) !== undefined;
  t.true(isPlain(second!, first!));
  t.false(isPlain(third!, first!), "it replaces another value");
  t.false(isPlain({ ...second!, gone: [] }, first!), "it may be concurrent");
  t.truthy(arrivalOf({ ...third!, gone: [] }, b, NOW, first!.record, a.context), "the peer has seen the held value");
  t.falsy(arrivalOf({ ...third!, gone: [] }, b, NOW, first!.record, NOTHING_SEEN));
  t.false(isPlain({ ...third!, gone: [...second!.gone, ...third!.gone] }, first!), "it replaces more");
  const expiring = a.put("k", json("4", { expiresAtMs: NOW + 1000 }), NOW).entry;
  t.false(isPlain(a.put("k", json("5"), NOW).entry, expiring), "the held value expires");
});

const KEYS = ["a", "b"];
const step = fc.record({
  writer: fc.nat(1),
  key: fc.constantFrom(...KEYS),
  what: fc.constantFrom("put", "put", "put", "long", "concurrent", "expiring", "increment", "remove"),
  /** Otherwise the entry is lost. */
  reachesOther: fc.boolean(),
  reachesFollowers: fc.constantFrom(true, true, true, false),
  withContext: fc.boolean(),
  /** As in a repair, the entry does not name what it has replaced. */
  isRepair: fc.boolean(),
});

const INPUTS = {
  put: json("1"),
  long: json(`"${"x".repeat(100)}"`),
  concurrent: json("2", { observed: [] }),
  expiring: json("3", { expiresAtMs: NOW + 1000 }),
  increment: json("0", { increment: 1 }),
};

test("both paths produce identical outcomes, rows, notifications and recent removals", async (t) => {
  let replaced = 0;
  await holds(
    t,
    fc.asyncProperty(fc.array(step, { maxLength: 25, size: "max" }), async (steps) => {
      const writers = [(await openTestStore("a")).store, (await openTestStore("b")).store];
      const [fast, general] = [await openTestStore("f"), await openTestStore("f")];
      writers[0]!.put("past", json("0"), NOW);
      const past = writers[0]!.remove("past", undefined, NOW)!.entry;
      for (const { store } of [fast, general]) store.merge(past, NOTHING_SEEN, NOW);
      const calls = [fast, general].map(({ store }) => {
        const seen: unknown[] = [];
        store.listenToSiblings((dot, live, key, read) => seen.push([dot, live, key, read?.(), store.keyCount]));
        return seen;
      });
      for (const { writer, key, what, reachesOther, reachesFollowers, withContext, isRepair } of steps) {
        const store = writers[writer]!;
        if (what === "increment" && store.read(key).length > 0) continue;
        const entry = (what === "remove" ? store.remove(key, undefined, NOW) : store.put(key, INPUTS[what], NOW))?.entry;
        if (entry === undefined) continue;
        if (reachesOther) writers[1 - writer]!.merge(entry, store.context, NOW);
        if (!reachesFollowers) continue;
        const context = withContext ? store.context : NOTHING_SEEN;
        const sent = isRepair ? store.wireEntry(key, []) : entry;
        const got = fast.store.merge(sent, context, NOW);
        // Naming each dot twice changes nothing, but rules out the fast path for a replacement. So does naming one that was replaced anyway.
        const gone = got instanceof Arrival && got.old !== undefined && context.has(got.old.dot) ? [got.old.dot] : sent.gone;
        // For a new key, naming writes that are long gone does.
        const isNewKey = got instanceof Arrival && got.old === undefined;
        const expected = general.store.merge({ ...sent, gone: isNewKey ? past.gone : [...gone, ...gone] }, context, NOW);
        assert(!(expected instanceof Arrival));
        assert.deepEqual(
          [got.before, got.after, got.theirs, got.arrived],
          [expected.before, expected.after, expected.theirs, isNewKey ? expected.after[0]!.dot : expected.arrived],
        );
        if (!(got instanceof Arrival) || got.old === undefined) continue;
        assert.deepEqual(fast.store.recentRemovals.of(key).at(-1), general.store.recentRemovals.of(key).at(-1));
        replaced++;
      }
      await Promise.all([fast.persist(), general.persist()]);
      assert.deepEqual(fast.storage.range("", "\xff", 1_000), general.storage.range("", "\xff", 1_000));
      assert.deepEqual(calls[0], calls[1]);
      assert.deepEqual(inconsistencies(fast.store), []);
    }),
  );
  t.true(replaced > perRuns(20), `${replaced} replaced`);
});

test("a stale peer does not resurrect a value that was removed here", async (t) => {
  const { store: a } = await openTestStore("a");
  const { store: b } = await openTestStore("b");
  const { entry } = a.put("k", json("1"), NOW);
  b.merge(entry, a.context, NOW);
  b.remove("k", undefined, NOW);
  b.merge(entry, NOTHING_SEEN, NOW);
  t.deepEqual(textsOf(b, "k"), []);
  t.deepEqual(inconsistencies(b), []);
});
