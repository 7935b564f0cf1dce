/** The fast path for merges: it applies only to simple entries, and gives the same result as the general path. */
import test from "ava";
import { arrivalOf } from "../../../lib/core/store/arrival.ts";
import { Context } from "../../../lib/core/data/context.ts";
import type { WireEntry } from "../../../lib/core/wire/message.ts";
import { STAMP_AHEAD_MAX_MS } from "../../../lib/core/data/time.ts";
import { START_MS } from "../../support/deterministic.ts";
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
