/** A store's sketch always matches its live dots. Also tests what repairs with a sketch find and cost. */
import assert from "node:assert/strict";
import test from "ava";
import { encodeFrame } from "../../../../lib/core/wire/frame.ts";
import { INDEX, indexAt, META } from "../../../../lib/core/data/layout.ts";
import type { RepairAnswer, RepairRequest } from "../../../../lib/core/wire/message.ts";
import type { Store } from "../../../../lib/core/store/store.ts";
import type { PeerHint } from "../../../../lib/cluster/repair/strategy.ts";
import { Pull, type PullOptions, type PullResult } from "../../../../lib/cluster/repair/pull.ts";
import { Sketches } from "../../../../lib/cluster/repair/sketches.ts";
import { DamagedRecordError } from "../../../../lib/core/rows/damaged.ts";
import { START_MS } from "../../../support/deterministic.ts";
import { damage, json, openTestStore, stateOf, textsOf, type TestStore } from "../../../support/stores.ts";
import { PULL_OPTIONS, pullToEnd, read } from "../../../support/world.ts";
import { answerRequest } from "../../../support/repair-answer.ts";
import { compared, related } from "../../../support/explained.ts";

const NOW = START_MS;
const LARGE = 20_500;

function same(one: Sketches, other: Sketches, cells: number): boolean {
  return Buffer.from(one.take(cells).encode()).equals(other.take(cells).encode());
}

function fill(store: Store, prefix: string, keys: number): void {
  for (let n = 0; n < keys; n++) store.put(`${prefix}${n}`, json(`${n}`), NOW);
}

/** Two stores with equal data and no remembered deletions. */
async function createPair(keys: number): Promise<[a: Store, b: Store]> {
  const [a, b] = [(await openTestStore("a", { recentDeletionsMax: 0 })).store, (await openTestStore("b", { recentDeletionsMax: 0 })).store];
  fill(a, "k", keys);
  pullToEnd(b, a);
  return [a, b];
}

interface Run {
  readonly result: PullResult;
  readonly counts: Pull["counts"];
  /** Bytes of all frames, excluding the entries. */
  readonly overhead: number;
}

interface RunOptions {
  readonly options?: PullOptions;
  readonly canWait?: boolean;
  readonly hint?: PeerHint;
  /** Runs before each step. */
  readonly meanwhile?: (step: number) => void;
  readonly change?: (answer: RepairAnswer) => RepairAnswer;
}

function repair(by: Store, from: Store, { options = PULL_OPTIONS, canWait = false, hint, meanwhile, change }: RunOptions = {}): Run {
  const sketches = new Sketches(by);
  const theirs = new Sketches(from);
  const pull = new Pull(by, "delta", options, canWait, sketches, { count: from.count, ...hint });
  const answer = (request: RepairRequest): RepairAnswer => {
    const response = answerRequest(from, request, theirs, { ...options, answerStepMax: 100 });
    return read<RepairAnswer>(encodeFrame(change?.(response) ?? response));
  };
  for (let step = 0; ; step++) {
    meanwhile?.(step);
    const result = pull.isBusy ? pull.advance([]) : pull.onAnswer(answer(read<RepairRequest>(encodeFrame(pull.request(1)))), NOW, []);
    assert.ok(step < 10_000, "no end");
    if (result === undefined) continue;
    pull.stop();
    const { bytesIn, bytesOut, entryBytesIn } = pull.counts;
    return { result, counts: pull.counts, overhead: bytesIn + bytesOut - entryBytesIn };
  }
}

/** Reopens the store after losing its summary record, so that its context is rebuilt from its entries. */
async function rebuilt(side: TestStore): Promise<Store> {
  await side.persist();
  await side.storage.write([{ key: META, value: undefined }]);
  const again = await side.reopen();
  assert.ok(again.rebuilt !== undefined);
  return again.store;
}

test("the sketch tracks every write, overwrite and deletion, and equals one built later", async (t) => {
  const { store } = await openTestStore("a");
  const early = new Sketches(store);
  fill(store, "k", 200);
  fill(store, "k", 100);
  for (let n = 50; n < 150; n++) store.remove(`k${n}`, undefined, NOW);
  t.true(same(early, new Sketches(store), 96));
  t.true(same(early, new Sketches(store), 5000));
});

test("the sketch is built only after an empty store is filled, even if a check started earlier", async (t) => {
  const { store } = await openTestStore("a");
  const sketches = new Sketches(store);
  const check = sketches.check();
  sketches.hold();
  fill(store, "k", 300);
  t.deepEqual([sketches.isReady, sketches.isWanted], [false, false]);
  let agrees: boolean | undefined;
  while (agrees === undefined) agrees = check.step();
  t.true(agrees, "an unfinished sketch is not reported as wrong");
  sketches.release();
  t.true(sketches.isWanted);
  while (!sketches.isReady) sketches.step();
  t.true(sketches.isSound);
});

test("a large store is scanned in slices, and writes behind or ahead of the scan count once", async (t) => {
  const { store } = await openTestStore("a");
  fill(store, "k", LARGE);
  const sketches = new Sketches(store);
  t.false(sketches.isReady);
  for (let step = 0; !sketches.isReady; step++) {
    sketches.step();
    store.put("k0", json("new"), NOW);
    store.put(`k${LARGE - 1 - step}`, json("new"), NOW);
    store.remove(`k${10 + step}`, undefined, NOW);
  }
  const again = new Sketches(store);
  while (!again.isReady) again.step();
  t.true(same(sketches, again, 4096));
  t.true(same(sketches, again, 30_000));
});

// A context that lacks some deletions.

for (const { deleted, requests, bytes } of [
  { deleted: 1, requests: 1, bytes: 1500 },
  { deleted: 48, requests: 1, bytes: 1500 },
  { deleted: 1000, requests: 2, bytes: 18_000 },
]) {
  test(`${deleted} forgotten deletions of 3,000 keys: ${requests} requests and under ${bytes} bytes`, async (t) => {
    const [a, b] = await createPair(3000);
    for (let n = 0; n < deleted; n++) b.remove(`k${3 * n}`, undefined, NOW);
    const { result, counts, overhead } = repair(a, b);
    t.is(result, "joined");
    t.like(counts, { kind: "sketch", dropped: deleted, differences: deleted, requests, entriesIn: 0 });
    t.true(overhead <= bytes, `${overhead} bytes for ${deleted} differences`);
    t.deepEqual(stateOf(a), stateOf(b));
  });
}

test("with writes on both sides too, the sketch finds the deletions and the writes are kept", async (t) => {
  const [a, b] = await createPair(3000);
  for (let n = 0; n < 30; n++) b.remove(`k${3 * n}`, undefined, NOW);
  b.put("k1", json('"b"'), NOW);
  a.put("k2", json('"a"'), NOW);
  const { result, counts } = repair(a, b);
  t.is(result, "joined");
  // Both values of k1, that of k2 and the one that it replaced, and 30 deletions.
  t.like(counts, { kind: "sketch", dropped: 30, differences: 34, requests: 1, entriesIn: 1, peerLacks: 1 });
  t.deepEqual([textsOf(a, "k0"), textsOf(a, "k1"), textsOf(a, "k2")], [[], ['"b"'], ['"a"']]);
  t.is(repair(b, a).result, "joined");
  t.deepEqual(stateOf(a), stateOf(b));
});

test("no sketch is sent if the peer remembers its deletions or none were missed", async (t) => {
  const [a, b] = [(await openTestStore("a")).store, (await openTestStore("b")).store];
  fill(b, "k", 3000);
  t.is(repair(a, b).result, "joined");
  for (let n = 0; n < 20; n++) b.remove(`k${3 * n}`, undefined, NOW);
  const { counts, overhead } = repair(a, b);
  t.like(counts, { kind: "delta", requests: 1 });
  t.true(overhead < 200, `${overhead} bytes`);
  t.true(...compared(repair(a, b).overhead, "<", 200));
  t.deepEqual(stateOf(a), stateOf(b));
});

test("a node does not claim to know the deletions that its source had forgotten", async (t) => {
  const [a, b] = await createPair(3000);
  const c = (await openTestStore("c")).store;
  t.is(repair(c, a).result, "joined");
  b.remove("k7", undefined, NOW);
  t.is(repair(a, b).counts.kind, "sketch");
  t.like(repair(c, a), { result: "joined", counts: { kind: "sketch", requests: 1, dropped: 1 } });
  t.deepEqual(stateOf(c), stateOf(b));
});

test("with equal contexts and different digests, the first request asks for a sketch", async (t) => {
  const [a, b] = await createPair(3000);
  fill(b, "new", 40);
  // The initiator has the new dots in its context but not their values, as if it had deleted them.
  a.joinContext(b.context);
  const { result, counts, overhead } = repair(a, b, { hint: { sameContext: true } });
  t.is(result, "joined");
  t.like(counts, { kind: "sketch", requests: 1, differences: 40, entriesIn: 0 });
  t.true(overhead <= 1500, `${overhead} bytes`);
  t.like(repair(b, a, { hint: { sameContext: true } }), { result: "joined", counts: { dropped: 40 } });
  t.deepEqual(stateOf(a), stateOf(b));
});

// A context with gaps.

/** A store whose keys were overwritten many times, and a copy of it that has lost its context. */
async function createRebuilt(keys: number): Promise<[rebuilt: Store, kept: Store]> {
  const [a, b] = [await openTestStore("a"), await openTestStore("b")];
  fill(b.store, "k", keys);
  for (let n = 0; n < keys; n += 3) b.store.put(`k${(7 * n) % keys}`, json('"again"'), NOW);
  pullToEnd(a.store, b.store);
  return [await rebuilt(a), b.store];
}

for (const changed of [1, 500])
  test(`a rebuilt context and ${changed} keys that were written again: one request, and 2 bytes per gap`, async (t) => {
    const [a, b] = await createRebuilt(3000);
    const gaps = a.context.exceptionCount;
    t.true(...compared(gaps, ">", 500));
    for (let n = 0; n < changed; n++) b.put(`k${5 * n}`, json('"changed"'), NOW);
    const { result, counts, overhead } = repair(a, b);
    t.like({ result, ...counts }, { result: "joined", kind: "delta", differences: 2 * changed, requests: 1, entriesIn: changed });
    t.true(overhead <= 2 * gaps + 1500, `${overhead} bytes`);
    t.deepEqual(stateOf(a), stateOf(b));
  });

test("a rebuilt context that has lost thousands of deletions gets no value that it has", async (t) => {
  const [a, b] = [await openTestStore("a"), await openTestStore("b", { recentDeletionsMax: 0 })];
  fill(b.store, "k", 9000);
  for (let n = 0; n < 9000; n += 3) b.store.put(`k${(7 * n) % 9000}`, json('"again"'), NOW);
  for (let n = 3500; n < 9000; n++) b.store.remove(`k${n}`, undefined, NOW);
  pullToEnd(a.store, b.store);
  const lost = await rebuilt(a);
  for (let n = 0; n < 2000; n++) b.store.put(`k${n}`, json('"changed"'), NOW);
  const { result, counts, overhead } = repair(lost, b.store);
  t.like({ result, ...counts }, { result: "joined", differences: 4000, entriesIn: 2000, requests: 1 });
  t.true(overhead <= 5_000, `${overhead} bytes`);
  t.deepEqual(stateOf(lost), stateOf(b.store));
});

// Failures.

test("the repair falls back to full when the smallest sketch would cost more", async (t) => {
  const [a, b] = await createPair(300);
  for (let n = 0; n < 200; n++) b.remove(`k${n}`, undefined, NOW);
  const { result, counts } = repair(a, b, { options: { ...PULL_OPTIONS, entryBytes: 8 } });
  t.deepEqual([result, counts.kind, counts.dropped], ["joined", "full", 200]);
  t.regex(counts.why, /200 values differ/);
  t.deepEqual(stateOf(a), stateOf(b));
});

test("sketches that are made to fail lead to a full repair, and nothing is joined before it", async (t) => {
  const garbage = (answer: RepairAnswer): RepairAnswer =>
    answer.sketch === undefined ? answer : { ...answer, sketch: Buffer.alloc(answer.sketch.length, 0x5a) };
  const [a, b] = await createPair(3000);
  for (let n = 0; n < 10; n++) b.remove(`k${n}`, undefined, NOW);
  const { result, counts } = repair(a, b, { change: garbage, meanwhile: () => t.false(...related(a.context, "covers", b.context)) });
  t.like({ result, ...counts }, { result: "joined", kind: "full", dropped: 10 });
  t.deepEqual(stateOf(a), stateOf(b));
});

test("a sketch that does not match its summary fails verification", async (t) => {
  const [a, b] = await createPair(3000);
  const old = new Sketches(b).take(96).encode();
  for (let n = 0; n < 10; n++) b.remove(`k${n}`, undefined, NOW);
  const stale = (answer: RepairAnswer): RepairAnswer => (answer.sketch === undefined ? answer : { ...answer, sketch: old });
  const { result, counts } = repair(a, b, { change: stale, canWait: false });
  t.like({ result, kind: counts.kind, dropped: counts.dropped }, { result: "joined", kind: "full", dropped: 10 });
});

test("a malformed sketch ends the session", async (t) => {
  const [a, b] = await createPair(3000);
  for (const bytes of [0, 11, 12 * 65_537]) {
    b.remove(`k${bytes % 1000}`, undefined, NOW);
    const change = (answer: RepairAnswer): RepairAnswer => ({ ...answer, sketch: Buffer.alloc(bytes) });
    t.throws(() => repair(a, b, { change }), { code: "malformed" });
    t.false(...related(a.context, "covers", b.context));
  }
});

test("with writes on both sides between any two steps, only those writes differ afterwards", async (t) => {
  for (const [what, pair] of [
    ["forgotten", createPair],
    ["rebuilt", createRebuilt],
  ] as const) {
    const [a, b] = await pair(2000);
    for (let n = 0; n < 60; n++) b.remove(`k${n}`, undefined, NOW);
    let writes = 0;
    const meanwhile = (): void => {
      if (writes++ > 12) return;
      a.put(`k${writes + 50}`, json(`"a${writes}"`), NOW);
      b.put(`k${writes + 55}`, json(`"b${writes}"`), NOW);
      a.remove(`k${3 * writes}`, undefined, NOW);
      b.remove(`k${1000 + writes}`, undefined, NOW);
    };
    const results = [repair(a, b, { meanwhile }).result, repair(b, a, { meanwhile }).result];
    t.deepEqual(results, ["joined", "joined"], what);
    repair(a, b);
    repair(b, a);
    repair(a, b);
    t.deepEqual(stateOf(a), stateOf(b), what);
  }
});

test("a check rebuilds the tables during writes, reports whether they were correct, and replaces wrong ones", async (t) => {
  const side = await openTestStore("a");
  const { store } = side;
  fill(store, "k", 5_000);
  const sketches = new Sketches(store);
  const checked = (): boolean => {
    const check = sketches.check();
    for (let slice = 0; ; slice++) {
      store.put(`during${slice}`, json("1"), NOW);
      store.remove(`k${slice}`, undefined, NOW);
      const agree = check.step();
      if (agree !== undefined) return agree;
    }
  };
  t.true(checked());
  // A dot that disappears from the index without a write and without notifying listeners.
  await side.persist();
  await side.storage.write([{ key: indexAt(store.incarnation!, 4_000), value: undefined }]);
  t.false(checked());
  t.true(checked(), "they were replaced");
});

test("an index row that is damaged during startup is left to the background scan", async (t) => {
  const { store, storage, persist } = await openTestStore("a");
  fill(store, "k", 3);
  damage(
    storage,
    (await persist()).find((key) => key.startsWith(INDEX))!,
  );
  const sketches = new Sketches(store);
  t.false(sketches.isReady);
  t.throws(() => sketches.step(), { instanceOf: DamagedRecordError });
});
