/**
 * Repair responses built in several steps stay correct when clients write between the steps. Each test shows one rule. pull.laws.test.ts
 * covers the same with random histories.
 */
import test from "ava";
import { decodeSiblings } from "../../../lib/core/data/codec.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { encodeFrame } from "../../../lib/core/wire/frame.ts";
import type { RepairAnswer, RepairRequest } from "../../../lib/core/wire/message.ts";
import { absoluteOf } from "../../../lib/core/data/relative-context.ts";
import { EntriesAnswer, type AnswerOptions } from "../../../lib/cluster/repair/answer.ts";
import { Pull } from "../../../lib/cluster/repair/pull.ts";
import { START_MS } from "../../support/deterministic.ts";
import { json, openTestStore, stateOf } from "../../support/stores.ts";
import { PULL_OPTIONS, pullToEnd, read } from "../../support/world.ts";
import { answerRequest } from "../../support/repair-answer.ts";
import { related } from "../../support/explained.ts";

const NOW = START_MS;
const KEYS = 100;

/** A page of all 100 keys takes about ten steps. */
const OPTIONS: AnswerOptions = { ...PULL_OPTIONS, answerStepMax: 10 };

const request = (seen = new Context(), bytesMax = 1_000_000): RepairRequest => ({
  kind: "repair-request",
  exchange: 1,
  seen,
  bytesMax,
  count: 0,
  cells: 0,
});

async function createFilled() {
  const { store } = await openTestStore("b");
  for (let n = 0; n < KEYS; n++) store.put(`k${n}`, json(`${n}`), NOW);
  return store;
}

/** `meanwhile` runs after the given number of steps. */
function buildResponse(
  builder: EntriesAnswer,
  meanwhile: (steps: number) => void = () => undefined,
): { answer: RepairAnswer; steps: number } {
  for (let steps = 1; ; steps++) {
    const answer = builder.step();
    if (answer !== undefined) return { answer, steps };
    meanwhile(steps);
  }
}

test("without concurrent writes, the page equals one built in a single step", async (t) => {
  const store = await createFilled();
  const { answer, steps } = buildResponse(new EntriesAnswer(store, request(), undefined, OPTIONS));
  t.true(steps >= 10 && steps <= 12, `${steps} steps`);
  t.deepEqual(encodeFrame(answer), encodeFrame(answerRequest(store, request())));
  t.false(answer.more);
});

test("a concurrent write is not in the page's context, and the page is not the last", async (t) => {
  const store = await createFilled();
  const before = store.context.clone();
  const { answer } = buildResponse(new EntriesAnswer(store, request(), undefined, OPTIONS), (steps) => {
    if (steps === 3) store.put("k0", json("newer"), NOW);
  });
  t.true(answer.more);
  t.is(answer.summary, undefined);
  t.true(...related(absoluteOf(answer.context, new Context()), "equals", before));
  t.is(answer.entries.length, KEYS);
  const rest = answerRequest(store, request(answer.covered));
  t.deepEqual([rest.more, rest.entries.map(({ key }) => key)], [false, ["k0"]]);
});

test("the initiator keeps a pushed value when the page has an older state of its key", async (t) => {
  const [mine, theirs] = [(await openTestStore("a")).store, await createFilled()];
  const pull = new Pull(mine, "delta", PULL_OPTIONS, true);
  const builder = new EntriesAnswer(theirs, read<RepairRequest>(encodeFrame(pull.request(1))), undefined, OPTIONS);
  const { answer } = buildResponse(builder, (steps) => {
    if (steps !== 3) return;
    const { entry } = theirs.put("k0", json("newer"), NOW);
    mine.merge(theirs.wireEntry("k0", entry.gone), theirs.context, NOW);
  });
  const newer = mine.read("k0");
  pull.onAnswer(answer, NOW, []);
  while (pull.isBusy) pull.advance([]);
  t.deepEqual(mine.read("k0"), newer);
  pull.stop();
  t.is(pullToEnd(mine, theirs), "joined");
  t.deepEqual(stateOf(mine), stateOf(theirs));
});

test("a value read in one step and dropped before the next is not listed as both live and gone", async (t) => {
  const store = await createFilled();
  const [seen, first] = [store.context.clone(), { observed: [] }];
  store.put("twice", json("1", first), NOW);
  for (let n = 0; n < 30; n++) store.put(`l${n}`, json("1"), NOW);
  const { dot } = store.put("twice", json("2", first), NOW);
  const { answer } = buildResponse(new EntriesAnswer(store, request(seen), undefined, OPTIONS), (steps) => {
    if (steps === 1) store.drop(dot);
  });
  const { record, gone } = answer.entries.find(({ key }) => key === "twice")!;
  t.deepEqual(gone, [dot]);
  t.deepEqual(
    decodeSiblings(record).map(({ value }) => Buffer.from(value).toString()),
    ["1"],
  );
});

test("a response limited to one step is small, and the rest is requested later", async (t) => {
  const store = await createFilled();
  const { answer, steps } = buildResponse(new EntriesAnswer(store, request(), undefined, OPTIONS, false));
  t.deepEqual([steps, answer.more], [1, true]);
  t.true(answer.entries.length >= 8 && answer.entries.length <= 10, `${answer.entries.length} entries`);
});
