/** The log of changes, and the pushes built from it: they cover whole write batches, within the limits of a frame. */
import test from "ava";
import { dotsOf } from "../../../lib/core/data/entry.ts";
import { decodeSiblings } from "../../../lib/core/data/codec.ts";
import { decodeFrame, encodeFrame } from "../../../lib/core/wire/frame.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { PUSH_BYTES_MAX, PUSH_ENTRIES_MAX, PUSH_GONE_MAX, PushLog, type Batch } from "../../../lib/cluster/push/push.ts";
import { START_MS } from "../../support/deterministic.ts";
import { dots, json, openTestStore, textsOf } from "../../support/stores.ts";
import { related } from "../../support/explained.ts";

const NOW = START_MS;
const OPTIONS = { recent: [], takesDeltas: false };

async function createLog(name = "a") {
  const { store } = await openTestStore(name);
  const log = new PushLog(store);
  return { store, log, put: (key: string, text: string) => log.add(store.put(key, json(text), NOW).entry) };
}

const merge = (into: Store, { entries, context }: Batch): void => entries.forEach((entry) => into.merge(entry, context, NOW));

/** The batches that cover the log, each of which must be a valid frame. */
function batchesOf(log: PushLog): Batch[] {
  const batches: Batch[] = [];
  for (let position = 0; position < log.end; position = batches.at(-1)!.end) {
    const batch = log.batchFrom(position, "b", OPTIONS);
    const decoded = decodeFrame(encodeFrame({ kind: "push", exchange: 1, entries: batch.entries, context: batch.context }));
    if (!decoded.ok) throw new Error(decoded.problem);
    batches.push(batch);
  }
  return batches;
}

test("values are read when the batch is built, so a hot key is sent once with all its removed dots", async (t) => {
  const { log, put } = await createLog();
  for (let n = 1; n <= 5; n++) put("k", `${n}`);
  put("l", "1");
  const { entries, end } = log.batchFrom(0, "b", OPTIONS);
  t.deepEqual(
    entries.map(({ key, record, gone }) => [key, dotsOf(decodeSiblings(record)).length, gone.map(({ counter }) => counter)]),
    [
      ["k", 1, [1, 2, 3, 4]],
      ["l", 1, []],
    ],
  );
  t.is(end, 6);
  t.deepEqual(log.batchFrom(0, "c", OPTIONS).entries, entries, "building a batch leaves the log as it was");
});

test("a receiver that missed earlier batches drops the values that a batch supersedes", async (t) => {
  const { store, log, put } = await createLog();
  const b = (await openTestStore("b")).store;
  put("k", "1");
  merge(b, log.batchFrom(0, "b", OPTIONS));
  put("k", "2");
  put("k", "3");
  store.remove("k", undefined, NOW);
  log.add({ key: "k", gone: [] });
  log.trim(2);
  merge(b, log.batchFrom(2, "b", OPTIONS));
  t.deepEqual(textsOf(b, "k"), []);
});

test("the context of a batch does not grow with later writes, and is a lower bound", async (t) => {
  const [gappy, plain] = [await createLog("a"), await createLog("b")];
  const { store } = gappy;
  for (let n = 1; n <= 100; n++) store.merge({ key: "x", record: new Uint8Array(), gone: dots("bbbbbbbb", 2 * n) }, store.context, NOW);
  for (const { put } of [gappy, plain]) put("k", "1");
  const { context } = gappy.log.batchFrom(0, "c", { ...OPTIONS, recent: ["bbbbbbbb"] });
  t.is(context.exceptionCount, 16);
  t.true(...related(store.context, "covers", context));
  const other = plain.log.batchFrom(0, "c", OPTIONS).context;
  for (const { put } of [gappy, plain]) put("k", "2");
  t.deepEqual([context.highest(store.incarnation!), other.highest(plain.store.incarnation!)], [1, 1]);
});

test("large values travel with their neighbours, and only a backlog over a limit is split", async (t) => {
  const large = await createLog();
  const text = JSON.stringify("x".repeat(PUSH_BYTES_MAX / 8.5));
  for (let n = 0; n < 20; n++) large.put(`k${n}`, n % 2 === 0 ? text : "1");
  const sizesOf = (log: PushLog) => batchesOf(log).map(({ entries }) => entries.length);
  t.deepEqual(sizesOf(large.log), [16, 4]);
  const many = await createLog();
  for (let n = 0; n <= PUSH_ENTRIES_MAX; n++) many.log.add({ key: `k${n}`, gone: [] });
  t.deepEqual(sizesOf(many.log), [PUSH_ENTRIES_MAX, 1]);
  const hot = await createLog();
  for (let n = 1; n <= PUSH_GONE_MAX + 5; n++) hot.log.add({ key: "k", gone: dots("aaaaaaaa", n) });
  t.deepEqual(
    batchesOf(hot.log).map(({ entries }) => entries[0]!.gone.length),
    [PUSH_GONE_MAX, 5],
  );
});

test("a change for one peer is left out for the others, and its batch is not shared", async (t) => {
  const { log, put } = await createLog();
  log.add({ key: "k", gone: [], isFor: (peer) => peer === "b" });
  put("l", "1");
  const describe = ({ entries, end, isShared }: Batch) => [entries.map(({ key }) => key).join(), end, isShared];
  t.deepEqual(describe(log.batchFrom(0, "b", OPTIONS)), ["k,l", 2, false]);
  t.deepEqual(describe(log.batchFrom(0, "c", OPTIONS)), ["l", 2, false]);
  t.deepEqual(describe(log.batchFrom(1, "c", OPTIONS)), ["l", 2, true]);
});

test("with one history, only a write that no push can hold travels in small parts", async (t) => {
  const sizesOf = async (changes: number): Promise<number[]> => {
    const { store, log } = await createLog();
    store.keepHistory();
    for (let n = 0; n < changes; n++) log.add({ key: `k${n}`, gone: [], writeStart: 0 });
    return batchesOf(log).map(({ entries }) => entries.length);
  };
  t.deepEqual(await sizesOf(PUSH_ENTRIES_MAX), [PUSH_ENTRIES_MAX]);
  t.deepEqual(await sizesOf(PUSH_ENTRIES_MAX + 1), [...Array.from({ length: 8 }, () => 1_024), 1]);
});
