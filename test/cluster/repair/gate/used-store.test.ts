/** A repair of a used store costs what differs: after an interruption, after many deletions, and from a store that was rebuilt. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { Postponement } from "../../../../lib/cluster/repair/postponement.ts";
import { Pull, type PullResult } from "../../../../lib/cluster/repair/pull.ts";
import { RepairAnswers } from "../../../../lib/cluster/repair/responder.ts";
import { Sketches } from "../../../../lib/cluster/repair/sketches.ts";
import { RANGES_MAX } from "../../../../lib/core/data/codec.ts";
import { Context } from "../../../../lib/core/data/context.ts";
import { formatDot } from "../../../../lib/core/data/dot.ts";
import type { Sibling } from "../../../../lib/core/data/entry.ts";
import { META } from "../../../../lib/core/data/layout.ts";
import type { Store } from "../../../../lib/core/store/store.ts";
import { encodeFrame } from "../../../../lib/core/wire/frame.ts";
import type { RepairAnswer, RepairRequest } from "../../../../lib/core/wire/message.ts";
import { START_MS } from "../../../support/deterministic.ts";
import { holds } from "../../../support/property.ts";
import { json, openTestStore, stateOf, textsOf, type TestStore } from "../../../support/stores.ts";
import { PULL_OPTIONS, read } from "../../../support/world.ts";
import { compared, related } from "../../../support/explained.ts";

const NOW = START_MS;
const OPTIONS = { ...PULL_OPTIONS, answerBytesMax: 8_000, answerStepMax: 512, windowGapsMax: 100, firstCells: 24, entryBytes: 2 };

const open = (name: string): Promise<TestStore> => openTestStore(name, { recentDeletionsMax: 0 });

/** Overwrites a counter after each key, and takes a new incarnation now and then. */
function use(store: Store, from: number, to: number, value = "1"): void {
  for (let n = from; n < to; n++) {
    if (n % 400 === 0) store.rotateIncarnation();
    store.put("next id", json(`${n}`), NOW);
    store.put(`k${n}`, json(value), NOW);
  }
}

interface Faults {
  /** The repair is interrupted once it has merged this many entries. */
  readonly stopAt?: number;
  readonly canWait?: boolean;
  readonly meanwhile?: (step: number) => void;
  readonly onRequest?: (request: RepairRequest) => RepairRequest;
  readonly onAnswer?: (answer: RepairAnswer) => RepairAnswer;
}

const SKETCHES = new WeakMap<Store, Sketches>();

function sketchesOf(store: Store): Sketches {
  if (!SKETCHES.has(store)) SKETCHES.set(store, new Sketches(store));
  return SKETCHES.get(store)!;
}

function repair(by: Store, from: Store, { stopAt = Infinity, canWait = false, meanwhile, onRequest, onAnswer }: Faults = {}) {
  while (!sketchesOf(from).isReady) sketchesOf(from).step();
  const answers = new RepairAnswers(from, sketchesOf(from), OPTIONS);
  const pull = new Pull(by, "delta", OPTIONS, canWait, sketchesOf(by), { count: from.count });
  let gapsMax = 0;
  const exchange = (): RepairAnswer => {
    const sent = read<RepairRequest>(encodeFrame(pull.request(1)));
    const request = onRequest?.(sent) ?? sent;
    let answer = answers.step(request);
    while (answer === undefined) answer = answers.step(request);
    if (answer instanceof Error) throw answer;
    gapsMax = Math.max(gapsMax, request.seen.exceptionCount, answer.context.gained.exceptionCount);
    return read<RepairAnswer>(encodeFrame(onAnswer?.(answer) ?? answer));
  };
  let result: PullResult | undefined;
  try {
    for (let step = 0; result === undefined && pull.counts.entriesIn < stopAt; step++) {
      assert.ok(step < 100_000, "no end");
      meanwhile?.(step);
      result = pull.isBusy ? pull.advance([]) : pull.onAnswer(exchange(), NOW, []);
    }
  } finally {
    pull.stop();
  }
  const { counts } = pull;
  return { result, ...counts, gapsMax, overhead: counts.bytesIn + counts.bytesOut - counts.entryBytesIn };
}

async function createPair(keys: number): Promise<[TestStore, TestStore]> {
  const [a, b] = [await open("a"), await open("b")];
  use(b.store, 0, keys);
  assert.equal(repair(a.store, b.store).result, "joined");
  return [a, b];
}

async function restarted(side: TestStore): Promise<Store> {
  await side.persist();
  const again = await side.reopen();
  assert.equal(again.rebuilt, undefined);
  return again.store;
}

async function rebuilt(side: TestStore): Promise<Store> {
  await side.persist();
  await side.storage.write([{ key: META, value: undefined }]);
  return (await side.reopen()).store;
}

const asDryRun = (request: RepairRequest): RepairRequest => ({ ...request, extras: undefined });

test("after 110 incarnations, a catch-up fetches only what it has missed", async (t) => {
  const [{ store: a }, { store: b }] = await createPair(3_000);
  for (let n = 0; n < 110; n++) use(b, 0, 1);
  repair(a, b);
  use(b, 1_000, 1_800, "2");
  t.like(repair(a, b), { result: "joined", kind: "delta", entriesIn: 801 });
  t.deepEqual(stateOf(a), stateOf(b));
});

test("an interrupted refill goes on after a restart, in windows", async (t) => {
  const [side, { store: b }] = [await open("a"), await open("b")];
  use(b, 0, 3_000);
  const first = repair(side.store, b, { stopAt: 2_000 });
  const a = await restarted(side);
  t.true(...compared(a.context.exceptionCount, ">", 1_900));
  const arrived = ["k1", "k1001", "k2001"].find((key) => a.read(key).length > 0)!;
  b.put(arrived, json("2"), NOW);
  const rest = repair(a, b);
  t.like(rest, { result: "joined", kind: "delta", entriesIn: 3_002 - first.entriesIn });
  t.true(rest.gapsMax <= OPTIONS.windowGapsMax, `${rest.gapsMax} gaps in a message`);
  t.true(rest.overhead < 8 * 2_000, `${rest.overhead} bytes`);
  t.deepEqual(stateOf(a), stateOf(b));
});

test("a value in the last of many windows is fetched, and not taken for deleted", async (t) => {
  const [{ store: a }, { store: b }] = [await open("a"), await open("b")];
  use(b, 0, 1_000);
  for (let n = 0; n < 1_000; n++) if (n % 250 !== 3) a.merge(b.wireEntry(`k${n}`, []), new Context(), NOW);
  t.like(repair(a, b), { result: "joined", kind: "delta", entriesIn: 5 });
  t.deepEqual(stateOf(a), stateOf(b));
});

test("if the source dies in a repair, a replaced value is not lost before its successor has arrived", async (t) => {
  const [{ store: a }, { store: b }, { store: source }] = [await open("a"), await open("b"), await open("c")];
  source.put("early", json("1"), NOW);
  repair(b, source);
  use(source, 1, 399);
  source.put("early", json("2"), NOW);
  repair(a, source, { stopAt: 200 });
  for (const [by, from] of [
    [a, b],
    [b, a],
    [a, b],
  ] as const)
    t.is(repair(by, from).result, "joined");
  t.deepEqual([textsOf(a, "early"), textsOf(b, "early")], [["1"], ["1"]]);
  t.deepEqual(stateOf(a), stateOf(b));
});

test("many missed deletions cost a few bytes per live key, and no value", async (t) => {
  const [{ store: a }, { store: b }] = await createPair(3_500);
  for (let n = 0; n < 3_500; n++) if (n % 7 < 4) b.remove(`k${n}`, undefined, NOW);
  a.put("k0", json('"mine"'), NOW);
  a.remove("k6", undefined, NOW);
  const run = repair(a, b);
  t.like(run, { result: "joined", kind: "sketch", entriesIn: 0, dropped: 1_999 });
  t.true(run.overhead < 8 * 1_500, `${run.overhead} bytes`);
  t.deepEqual([textsOf(a, "k0"), textsOf(a, "k6")], [['"mine"'], []]);
  repair(b, a);
  t.deepEqual(stateOf(a), stateOf(b));
});

test("a peer whose pages leave out live dots cannot make this node drop them", async (t) => {
  const [{ store: a }, { store: b }] = await createPair(1_000);
  for (let n = 0; n < 600; n++) b.remove(`k${n}`, undefined, NOW);
  const onAnswer = (answer: RepairAnswer): RepairAnswer => {
    const page = answer.extras?.dotsPage;
    return page === undefined ? answer : { ...answer, extras: { dotsPage: { ...page, live: new Context() } } };
  };
  t.like(repair(a, b, { onAnswer }), { result: "joined", dropped: 600 });
  t.deepEqual(stateOf(a), stateOf(b));
});

test("pages of dots that make no progress are a fault", async (t) => {
  const [{ store: a }, { store: b }] = await createPair(1_000);
  for (let n = 0; n < 600; n++) b.remove(`k${n}`, undefined, NOW);
  let first: RepairAnswer | undefined;
  const onAnswer = (answer: RepairAnswer): RepairAnswer => (answer.extras?.dotsPage === undefined ? answer : (first ??= answer));
  t.throws(() => repair(a, b, { onAnswer }), { message: /no progress/ });
  t.is(a.count, 1_001);
});

test("a rebuilt store is a source: its context arrives in pages, with the deletions since", async (t) => {
  const [{ store: a }, side] = [await open("a"), await open("b")];
  use(side.store, 0, 2_000);
  const b = await rebuilt(side);
  for (let n = 0; n < 50; n++) b.remove(`k${20 * n}`, undefined, NOW);
  const refill = repair(a, b);
  t.like(refill, { result: "joined", entriesIn: b.count });
  t.true(...compared(refill.gapsMax, "<=", OPTIONS.windowGapsMax));
  t.true(...compared(a.context.exceptionCount, ">", 1_900));
  t.deepEqual(a.summary(), b.summary());
  b.put("later", json("1"), NOW);
  const onRequest = (request: RepairRequest): RepairRequest => {
    t.is(request.extras?.dotsRequest, undefined, "a context that this node shares is not read again");
    return request;
  };
  t.like(repair(a, b, { onRequest }), { result: "joined", entriesIn: 1 });
  t.deepEqual(stateOf(a), stateOf(b));
});

test("a context that its pages show only in part is never joined", async (t) => {
  const [{ store: a }, side] = [await open("a"), await open("b")];
  use(side.store, 0, 1_000);
  const b = await rebuilt(side);
  const { dot } = b.read("k500")[0]!;
  b.remove("k500", undefined, NOW);
  const onAnswer = (answer: RepairAnswer): RepairAnswer => {
    answer.extras?.dotsPage?.seen.remove(dot);
    return answer;
  };
  t.is(repair(a, b, { onAnswer }).result, "differs");
  t.is(repair(a, b).result, "joined");
  t.true(...related(a.context, "has", dot));
});

test("a value that reaches the peer in a gap which its pages have passed is fetched before the join", async (t) => {
  const [{ store: a }, { store: b }, { store: source }] = [await open("a"), await open("b"), await open("c")];
  use(source, 1, 399);
  const deliver = (n: number, to: Store) => to.merge(source.wireEntry(`k${n}`, []), new Context(), NOW);
  for (let n = 1; n < 399; n++) if (n !== 5) deliver(n, b);
  deliver(1, a);
  const meanwhile = (): void => {
    if (a.count > 10) deliver(5, b);
    t.is(a.context.has(source.read("k5")[0]!.dot), a.read("k5").length > 0);
  };
  t.like(repair(a, b, { meanwhile }), { result: "joined", kind: "sketch", entriesIn: 397 });
  t.deepEqual(stateOf(a), stateOf(b));
});

test("a node that can fill a rebuilt peer's gaps lets that peer repair first", async (t) => {
  const [{ store: a }, side] = await createPair(1_000);
  const b = await rebuilt(side);
  t.like(repair(a, b, { canWait: true }), { result: "behind", requests: 1 });
  t.like(repair(b, a), { result: "joined", entriesIn: 0 });
  t.deepEqual(stateOf(a), stateOf(b));
});

test("a context beyond a frame's limit is stored, and a dry run gets a refusal in place of a part", async (t) => {
  const [{ store: a }, side] = [await open("a"), await open("b")];
  const gaps = new Context();
  for (let n = 1; n <= RANGES_MAX; n++) gaps.addRange("zzzzzzzz", 2 * n, 2 * n);
  side.store.joinContext(gaps);
  t.like(side.store.merge(a.put("k", json("1"), NOW).entry, a.context, NOW), { key: "k" });
  const b = await restarted(side);
  t.is(b.context.rangeCount, RANGES_MAX + 1);
  const { store: empty } = await open("c");
  t.throws(() => repair(empty, b, { onRequest: asDryRun }), { message: /more gaps than the request allows/ });
});

test("writes, deletions and pushes during the pages of dots lose nothing, and need no full repair", async (t) => {
  const anyEvent = fc.record({
    step: fc.nat({ max: 30 }),
    isOurs: fc.boolean(),
    removes: fc.boolean(),
    key: fc.nat({ max: 599 }),
    isPushed: fc.boolean(),
  });
  await holds(
    t,
    fc.asyncProperty(fc.array(anyEvent, { maxLength: 40, size: "max" }), fc.boolean(), async (events, isRebuilt) => {
      const [{ store: a }, side] = await createPair(600);
      const b = isRebuilt ? await rebuilt(side) : side.store;
      for (let n = 0; n < 600; n += 3) b.remove(`k${n}`, undefined, NOW);
      for (let n = 1; n < 600; n += 6) a.remove(`k${n}`, undefined, NOW);
      // The model: a value is live unless a write or a deletion has observed it.
      const id = ({ dot }: Sibling): string => formatDot(dot);
      const idsIn = (store: Store) => Array.from({ length: 600 }, (_, n) => store.read(`k${n}`).map(id)).flat();
      const theirs = new Set(idsIn(b));
      const live = new Set(idsIn(a).filter((one) => theirs.has(one)));
      const meanwhile = (now: number): void => {
        for (const { isOurs, removes, key, isPushed } of events.filter(({ step }) => step === now)) {
          const [here, there] = isOurs ? [a, b] : [b, a];
          const change = removes ? here.remove(`k${key}`, undefined, NOW) : here.put(`k${key}`, json("2"), NOW);
          for (const sibling of change?.before ?? []) live.delete(id(sibling));
          for (const sibling of change?.after ?? []) live.add(id(sibling));
          if (isPushed && change !== undefined) there.merge(change.entry, here.context.clone(), NOW);
        }
      };
      const { result, kind, why } = repair(a, b, { meanwhile });
      assert.deepEqual([result, kind], ["joined", "sketch"], why);
      repair(b, a);
      repair(a, b);
      assert.deepEqual(stateOf(a), stateOf(b));
      assert.deepEqual(idsIn(a).sort(), [...live].sort());
    }),
    { numRuns: 40 },
  );
});

test("with 1,000 incarnations and a node down, a ping shows whether the latest pushes have arrived", async (t) => {
  const [{ store: a }, { store: b }] = await createPair(1);
  const first = b.incarnation!;
  for (let n = 0; n < 1_000; n++) {
    b.rotateIncarnation();
    a.merge(b.put("k", json("1"), NOW).entry, new Context(), NOW);
  }
  const at = (monotonicMs: number) => ({ monotonicMs, wallMs: NOW + monotonicMs });
  const [mine, theirs] = [a, b].map((store) => new Postponement(store, { pingEveryMs: 100, pingRangesMax: 256 }, () => false));
  mine!.onVerified("b", at(0));
  const isExplained = (ms: number): boolean => {
    for (const one of [mine!, theirs!]) one.onPush(at(ms));
    mine!.onPing("b", theirs!.contextToSend(at(ms)), at(ms));
    return mine!.explains("b", at(ms + 99));
  };
  t.true(isExplained(100));
  t.is(theirs!.contextToSend(at(100))!.rangeCount, 32);
  // The oldest writer is active again, and its push has not arrived.
  b.joinContext(Context.of([{ incarnation: first, counter: b.context.highest(first) + 1 }]));
  t.false(isExplained(200));
});
