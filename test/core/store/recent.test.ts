/** The lists of recent deletions and removals: they are bounded, evict the oldest first, and are accurate about what they keep. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { digestAfter, encodeSiblings, lastingTypeAt } from "../../../lib/core/data/codec.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { formatDot, type Dot } from "../../../lib/core/data/dot.ts";
import { RecentDeletions } from "../../../lib/core/store/recent.ts";
import { RecentRemovals } from "../../../lib/core/store/removals.ts";
import { Ring } from "../../../lib/core/data/ring-buffer.ts";
import { holds } from "../../support/property.ts";
import { dots, json, openTestStore } from "../../support/stores.ts";

const [a1, a2, a3, a4, a5, a6] = dots("aaaaaaaa", 1, 2, 3, 4, 5, 6) as [Dot, Dot, Dot, Dot, Dot, Dot];

test("deletions: the list is bounded and evicts the oldest first", (t) => {
  const deletions = new RecentDeletions(2, new Context());
  for (const [dot, key] of [
    [a1, "k"],
    [a2, "l"],
    [a3, "k"],
  ] as const)
    deletions.add({ dot, key, isOwnDot: true });
  t.is(deletions.size, 2);
  t.deepEqual(
    [...deletions],
    [
      { dot: a2, key: "l", isOwnDot: true },
      { dot: a3, key: "k", isOwnDot: true },
    ],
  );
});

test("deletions: a range of counters is returned in order, also after evictions", (t) => {
  const deletions = new RecentDeletions(3, new Context());
  const within = (from: number, to: number): number[] => deletions.within("aaaaaaaa", from, to).map(({ dot }) => dot.counter);
  for (const dot of [a5, a2, a4]) deletions.add({ dot, key: "k", isOwnDot: true });
  t.deepEqual([within(1, 9), within(3, 5), within(2, 2), within(3, 3)], [[2, 4, 5], [4, 5], [2], []]);
  deletions.add({ dot: a1, key: "k", isOwnDot: true });
  deletions.add({ dot: { incarnation: "bbbbbbbb", counter: 3 }, key: "k", isOwnDot: true });
  t.deepEqual(within(1, 9), [1, 4]);
  t.deepEqual(deletions.within("cccccccc", 1, 9), []);
});

test("deletions: a limit of zero keeps nothing", (t) => {
  const deletions = new RecentDeletions(0, new Context());
  deletions.add({ dot: a1, key: "k", isOwnDot: true });
  t.is(deletions.size, 0);
});

test("deletions: the list is incomplete for a peer that lacks an evicted or earlier deletion", (t) => {
  const before = Context.of([a1]);
  const deletions = new RecentDeletions(2, before);
  for (const dot of [a2, a3]) deletions.add({ dot, key: "k", isOwnDot: true });
  t.false(deletions.listsAll(Context.of([a1, a3])));
  t.true(deletions.listsAll(Context.of([a2, a3])));
  deletions.add({ dot: a4, key: "k", isOwnDot: true });
  t.false(deletions.listsAll(Context.of([a2, a3])));
  t.true(deletions.listsAll(Context.of([a3, a4])));
  deletions.forget(Context.of([a6]));
  t.false(deletions.listsAll(Context.of([a6])));
  t.true(deletions.listsAll(new Context()));
  t.true(before.equals(Context.of([a1])), "the original context is unchanged");
});

test("a ring keeps the last items, oldest first, and returns the evicted one", async (t) => {
  await holds(
    t,
    fc.property(fc.nat({ max: 5 }), fc.array(fc.nat(), { maxLength: 20, size: "max" }), (max, items) => {
      const ring = new Ring<number>(max);
      const gone = items.map((item) => ring.add(item)).filter((item) => item !== undefined);
      const kept = max === 0 ? [] : items.slice(-max);
      assert.deepEqual([...ring], kept);
      assert.equal(ring.size, kept.length);
      assert.deepEqual(gone, items.slice(0, items.length - kept.length));
    }),
  );
});

const stillHeld = (removals: RecentRemovals, theirs: readonly Dot[], ...except: string[]): string[] =>
  removals.stillHeldBy(Context.of(theirs), new Set(except)).map(formatDot);

test("removals: a peer still holds the values that it has seen and whose removal it has not seen", (t) => {
  const removals = new RecentRemovals(10);
  removals.add(a1, "k", [a2]);
  removals.add(a3, "l", [a4, a5]);
  const [one, three] = [formatDot(a1), formatDot(a3)];
  t.deepEqual(stillHeld(removals, [a1, a3]), [one, three]);
  t.deepEqual(stillHeld(removals, [a1, a2, a3]), [three], "it has seen the first removal");
  t.deepEqual(stillHeld(removals, [a3]), [three], "it has never seen the first");
  t.deepEqual(stillHeld(removals, [a3, a4]), [three], "it has seen only some of the removing writes");
  t.deepEqual(stillHeld(removals, [a3, a4, a5]), []);
  t.deepEqual(stillHeld(removals, [a1, a3], "k"), [three], "k is excluded");
});

test("removals: the list is bounded, evicts the oldest first, and keeps a key while any of its removals remains", (t) => {
  const removals = new RecentRemovals(2);
  removals.add(a1, "k", [a4]);
  removals.add(a2, "k", [a5]);
  removals.add(a3, "l", [a6]);
  t.is(removals.size, 2);
  t.deepEqual([...removals.keys()], ["k", "l"]);
  t.deepEqual(stillHeld(removals, [a1, a2, a3]), [a2, a3].map(formatDot));
  removals.add(a1, "m", [a6]);
  t.deepEqual([...removals.keys()], ["l", "m"]);
});

test("removals: a write that the disk lost is no longer cited as a cause, but the removal is kept", (t) => {
  const removals = new RecentRemovals(2);
  removals.add(a1, "k", [a4, a5]);
  removals.add(a2, "k", [a4]);
  removals.forget([a4]);
  t.deepEqual(
    removals.of("k").map(({ dot, by }) => [dot, by]),
    [
      [a1, [a5]],
      [a2, []],
    ],
  );
  t.deepEqual(stillHeld(removals, [a1, a2]), [formatDot(a1)]);
  removals.add(a3, "k", [a6]);
  t.is(removals.size, 2, "as many as before");
});

test("removals: packed removals behave like decoded ones, for any key and value length", async (t) => {
  const step = fc.tuple(fc.constantFrom("k", "l\xff", "m".repeat(70), "n".repeat(300)), fc.constantFrom(0, 64, 65, 200), fc.nat(9));
  await holds(
    t,
    fc.property(fc.nat(6), fc.array(step, { maxLength: 25, size: "max" }), (max, steps) => {
      const [packed, plain] = [new RecentRemovals(max), new RecentRemovals(max)];
      const peerContext = new Context();
      for (const [i, [key, length, choice]] of steps.entries()) {
        const [dot, by] = [
          { ...a1, counter: 2 * i + 1 },
          { incarnation: "bbbbbbb\xff", counter: 2 ** 31 + i },
        ];
        const written = {
          writer: "n",
          stamp: { ms: i, tick: 200 },
          expiresAtMs: 0,
          contentType: "text/plain",
          value: Buffer.alloc(length, i),
        };
        const record = encodeSiblings([{ ...written, dot, digest: "d".repeat(16) }]);
        if (choice === 0) packed.add(dot, key, [by], written);
        else packed.addStored({ dot, record, digestAt: digestAfter(record, lastingTypeAt(record)) }, key, by);
        plain.add(dot, key, [by], written);
        if (choice === 1) for (const removals of [packed, plain]) removals.forget([by]);
        if (choice < 8) peerContext.add(choice < 6 ? dot : by);
        const resultsOf = (removals: RecentRemovals) => [
          removals.of(key),
          removals.keys(),
          removals.stillHeldBy(peerContext, new Set(["k"])),
        ];
        assert.deepEqual(resultsOf(packed), resultsOf(plain));
      }
    }),
  );
});

test("a remembered value keeps only its own bytes alive", async (t) => {
  const { store } = await openTestStore("a");
  store.put("k", json("123"), 1);
  store.remove("k", undefined, 1);
  t.is(store.recentRemovals.of("k")[0]!.written!.value!.buffer.byteLength, 3);
});
