/** Verification succeeds exactly when we hold what the peer held, even during writes. Two errors never cancel out. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { Context } from "../../../lib/core/data/context.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { ReceivedDots, Verification, type CheckResult } from "../../../lib/cluster/repair/verification.ts";
import { START_MS } from "../../support/deterministic.ts";
import { holds } from "../../support/property.ts";
import { json, openTestStore } from "../../support/stores.ts";
import { pullToEnd } from "../../support/world.ts";
import { propertyOf } from "../../support/explained.ts";

const NOW = START_MS;

/** Two stores that hold the same keys. */
async function createPair(keys: number): Promise<[mine: Store, theirs: Store]> {
  const [mine, theirs] = [(await openTestStore("a")).store, (await openTestStore("b")).store];
  for (let n = 0; n < keys; n++) theirs.put(`k${n}`, json(`${n}`), NOW);
  pullToEnd(mine, theirs);
  return [mine, theirs];
}

function verdictOf(verification: Verification): CheckResult {
  for (;;) {
    const verdict = verification.step();
    if (verdict !== undefined) return verdict;
  }
}

function verify(mine: Store, theirs: Store, named = new ReceivedDots(mine), full = false) {
  const verdict = verdictOf(new Verification(mine, theirs.context.clone(), theirs.summary(), named, full));
  return verdict.verified ? { ...verdict, drops: [...verdict.drops.dots()] } : verdict;
}

/** Merges every key of theirs, as a full repair does. */
function mergeAll(mine: Store, theirs: Store, keys: readonly string[]): ReceivedDots {
  const named = new ReceivedDots(mine);
  for (const key of keys) named.merge(theirs.wireEntry(key, []), theirs.context, NOW);
  return named;
}

test("equal stores verify", async (t) => {
  const [mine, theirs] = await createPair(5);
  t.like(verify(mine, theirs), { verified: true, drops: [] });
});

test("values that only we hold and the peer has not seen do not fail verification", async (t) => {
  const [mine, theirs] = await createPair(5);
  mine.put("new", json("1"), NOW);
  mine.put("k1", json("both", { observed: [] }), NOW);
  t.like(verify(mine, theirs), { verified: true, drops: [] });
});

test("values that we lack are detected, and so are values that the peer has dropped", async (t) => {
  const [mine, theirs] = await createPair(5);
  theirs.put("new", json("1"), NOW);
  t.like(verify(mine, theirs), { verified: false, peerBehind: false });
  const [more, less] = await createPair(5);
  less.remove("k1", undefined, NOW);
  t.like(verify(more, less), { verified: false, peerBehind: false });
});

test("an extra value and a missing value do not cancel out", async (t) => {
  const [mine, theirs] = await createPair(5);
  theirs.put("new", json("1"), NOW);
  theirs.remove("k1", undefined, NOW);
  t.is(mine.count, theirs.count);
  t.like(verify(mine, theirs), { verified: false, peerBehind: false });
});

test("values that we superseded count if we remember them or the peer sends them; otherwise the peer may be behind", async (t) => {
  const side = await openTestStore("a");
  const theirs = (await createPair(5))[1];
  pullToEnd(side.store, theirs);
  side.store.put("k1", json("newer"), NOW);
  side.store.remove("k2", undefined, NOW);
  t.like(verify(side.store, theirs), { verified: true, drops: [] });
  await side.persist();
  const forgetful = (await side.reopen()).store;
  t.like(verify(forgetful, theirs), { verified: false, peerBehind: true });
  t.like(verify(forgetful, theirs, mergeAll(forgetful, theirs, ["k1", "k2"])), { verified: true, drops: [] });
});

test("after a full repair, values that the peer has seen but not sent are dropped", async (t) => {
  const [mine, theirs] = await createPair(5);
  const { dot } = mine.read("k1")[0]!;
  theirs.remove("k1", undefined, NOW);
  mine.put("new", json("1"), NOW);
  const named = mergeAll(mine, theirs, ["k0", "k2", "k3", "k4"]);
  t.like(verify(mine, theirs, named, true), { verified: true, drops: [dot], differences: 2, peerLacks: 1 });
});

test("a full repair with a missing entry, a duplicate entry or a forged digest fails verification", async (t) => {
  const [mine, theirs] = await createPair(3);
  theirs.put("new", json("1"), NOW);
  const lost = mergeAll(mine, theirs, ["k0", "k1", "k2"]);
  t.false(...propertyOf(verify(mine, theirs, lost, true), "verified"));
  const twice = mergeAll(mine, theirs, ["k0", "k0", "k1", "k2", "new", "new"]);
  t.true(verify(mine, theirs, twice, true).verified, "a duplicate counts once");
  const summary = { ...theirs.summary(), count: theirs.count + 1 };
  t.false(...propertyOf(verdictOf(new Verification(mine, theirs.context, summary, twice, true)), "verified"));
  t.false(
    ...propertyOf(
      verdictOf(new Verification(mine, theirs.context, { ...theirs.summary(), dotRoot: "x".repeat(16) }, twice, true)),
      "verified",
    ),
  );
});

test("the result describes the state at the start, despite writes during the scan", async (t) => {
  const [mine, theirs] = await createPair(10);
  // The peer has not seen these, so they are scanned, which takes several slices.
  for (let n = 0; n < 6000; n++) mine.put(`mine${n}`, json("1"), NOW);
  const change = fc.record({
    key: fc.oneof(
      fc.nat({ max: 5999 }).map((n) => `mine${n}`),
      fc.nat({ max: 12 }).map((n) => `k${n}`),
    ),
    put: fc.boolean(),
  });
  await holds(
    t,
    fc.property(fc.array(fc.array(change, { maxLength: 10 }), { minLength: 5, maxLength: 5 }), fc.boolean(), (slices, lacking) => {
      const named = new ReceivedDots(mine);
      for (let n = 0; n < 10; n++) named.merge(theirs.wireEntry(`k${n}`, []), theirs.context, NOW);
      const summary = lacking ? { ...theirs.summary(), dotRoot: "x".repeat(16) } : theirs.summary();
      const verification = new Verification(mine, theirs.context, summary, named, false);
      named.stop();
      let verdict: CheckResult | undefined;
      let steps = 0;
      for (; verdict === undefined; steps++) {
        verdict = verification.step();
        for (const { key, put } of slices[steps] ?? []) {
          if (put) mine.put(key, json("2"), NOW);
          else mine.remove(key, undefined, NOW);
        }
      }
      assert.ok(steps > 2, `${steps} slices`);
      assert.equal(verdict.verified, !lacking);
    }),
    { numRuns: 15 },
  );
});

test("a finished or stopped verification ignores further writes", async (t) => {
  const [mine, theirs] = await createPair(2);
  mine.put("new", json("1"), NOW);
  const verification = new Verification(
    mine,
    new Context(),
    { ...theirs.summary(), count: 0, dotRoot: "\0".repeat(16) },
    new ReceivedDots(mine),
    false,
  );
  t.true(...propertyOf(verdictOf(verification), "verified"));
  mine.remove("new", undefined, NOW);
  t.true(verification.step()!.verified, "a removal after the verdict changes nothing");
});
