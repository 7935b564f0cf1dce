/** A copy can always return to its point, or knows that it cannot. */
import test from "ava";
import { Context } from "../../../lib/core/data/context.ts";
import { entryAt, HISTORY, POINT, UNDO } from "../../../lib/core/data/layout.ts";
import type { Change } from "../../../lib/core/store/change.ts";
import { Scrub } from "../../../lib/core/store/scrub.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { damage, inconsistencies, json, openTestStore, rowsOf, stateOf, textsOf, type TestStore } from "../../support/stores.ts";
import { compared, everyOf } from "../../support/explained.ts";
import { Rewind } from "../../../lib/cluster/primary/voters/rewind.ts";

const NOW = 1_000_000;

/** A primary with three keys, and a follower at its point. */
async function createPair() {
  const [{ store: primary }, follower] = [await openTestStore("a"), await openTestStore("b")];
  let position = 0;
  const history = primary.keepHistory();
  primary.lineage.join("history1");
  history.lead(() => ({ term: 1, id: "aaaaaaaa", position }));
  const write = (key: string, text?: string): Change => {
    position++;
    return text === undefined ? primary.remove(key, undefined, NOW)! : primary.put(key, json(text), NOW);
  };
  const push = ({ entry }: Change, to = follower.store): void => void to.merge(entry, primary.context, NOW);
  for (const key of ["k", "l", "m"]) push(write(key, "1"));
  follower.store.keepHistory().take(history.point!);
  await follower.persist();
  return { primary, follower, write, push, point: history.point!, whole: stateOf(follower.store) };
}

/** The follower has replaced one key twice, deleted one and added one, in two batches. */
async function createTornPair() {
  const pair = await createPair();
  const { follower, write, push } = pair;
  for (const change of [write("k", "2"), write("l")]) push(change);
  await follower.persist();
  for (const change of [write("k", "3"), write("n", "3")]) push(change);
  await follower.persist();
  return pair;
}

async function restart(copy: TestStore): Promise<TestStore> {
  await copy.persist();
  return openTestStore("b", { storage: copy.storage, history: "keep" });
}

function undo({ history }: Store): void {
  while (history!.isTorn) history!.undoSome(1);
}

const undoRowsOf = ({ storage }: TestStore): number => [...rowsOf(storage, UNDO)].length;

test("a store writes no rows of a history unless it keeps one", async (t) => {
  const { store, persist } = await openTestStore("a");
  store.put("k", json("1"), NOW);
  t.deepEqual((await persist()).map((row) => row[0]).sort(), ["c", "e", "i", "m"]);
});

test("a copy takes a point only if it equals it, and a later claim even for the same data", async (t) => {
  const { primary, follower, write, point } = await createPair();
  const history = follower.store.history!;
  write("k", "2");
  history.take(primary.history!.point!);
  t.deepEqual(history.point, point);
  history.take({ ...point, term: 2, position: 0 });
  history.take(point);
  t.deepEqual((await restart(follower)).store.history!.point, { ...point, term: 2, position: 0 });
});

test("a batch that ends at a point stores no undo rows", async (t) => {
  const { primary, follower, write, push } = await createPair();
  push(write("k", "2"));
  follower.store.history!.take(primary.history!.point!);
  await follower.persist();
  t.is(undoRowsOf(follower), 0);
});

test("a torn copy returns to its point, with a restart after every step", async (t) => {
  const { follower, point, whole } = await createTornPair();
  let [copy, steps] = [await restart(follower), 0];
  for (; copy.store.history!.isTorn; steps++) {
    copy.store.history!.undoSome(1);
    copy = await restart(copy);
    t.deepEqual([copy.rebuilt, inconsistencies(copy.store)], [undefined, []]);
  }
  t.deepEqual([steps, copy.store.history!.point, stateOf(copy.store), undoRowsOf(copy)], [3, point, whole, 0]);
});

test("an undo covers the open batch, and dots that the copy has forgotten", async (t) => {
  const { follower, write, push, whole } = await createPair();
  const { store } = follower;
  const { dot } = store.read("k")[0]!;
  push(write("k", "2"));
  store.forgetDots(Context.of([dot]));
  undo(store);
  t.deepEqual([stateOf(store), inconsistencies(store)], [whole, []]);
  t.deepEqual([store.recentRemovals.size, store.recentDeletions.size], [0, 0]);
});

test("after an interrupted undo, a later value can arrive again", async (t) => {
  const { primary, follower, whole } = await createTornPair();
  const { store } = follower;
  store.history!.undoSome(1);
  t.deepEqual(textsOf(store, "k"), ["1"]);
  store.merge(primary.wireEntry("k", []), primary.context, NOW);
  t.deepEqual(textsOf(store, "k"), ["3"]);
  undo(store);
  t.deepEqual(stateOf(store), whole);
});

test("a primary keeps the discarded writes in a version token out of its context", async (t) => {
  const { primary } = await createPair();
  const discarded = { incarnation: "zzzzzzzz", counter: 1 };
  primary.put("k", json("2", { observed: [discarded, primary.read("k")[0]!.dot] }), NOW);
  t.is(primary.remove("l", [discarded], NOW), undefined);
  t.deepEqual([textsOf(primary, "k"), primary.context.has(discarded)], [["2"], false]);
});

test("the next point voids the undo rows, and a sweep frees them only then", async (t) => {
  const { primary, follower, write, push } = await createTornPair();
  const history = follower.store.history!;
  history.sweepSome();
  await follower.persist();
  t.is(undoRowsOf(follower), 3);
  history.take(primary.history!.point!);
  const whole = stateOf(follower.store);
  push(write("k", "4"));
  await follower.persist();
  history.undoSome(1);
  t.deepEqual(stateOf(follower.store), whole);
  history.sweepSome();
  await follower.persist();
  t.is(undoRowsOf(follower), 0);
});

test("a copy that was opened torn keeps its first undo row of a key", async (t) => {
  const { follower, write, push, whole } = await createTornPair();
  const copy = await restart(follower);
  push(write("k", "4"), copy.store);
  await copy.persist();
  undo(copy.store);
  t.deepEqual(stateOf(copy.store), whole);
});

test("a sweep that was interrupted also frees the rows that were added before its position", async (t) => {
  const { primary, follower, write, push } = await createPair();
  const history = follower.store.history!;
  const tearAndTake = async (keys: readonly string[]): Promise<void> => {
    for (const key of keys) push(write(key, "2"));
    await follower.persist();
    history.take(primary.history!.point!);
  };
  await tearAndTake(Array.from({ length: 1_500 }, (_, n) => `n${n}`));
  t.true(history.sweepSome());
  await tearAndTake(["a"]);
  t.false(history.sweepSome());
  await follower.persist();
  t.is(undoRowsOf(follower), 0);
});

test("a sweep reads few undo rows at once if their values are large", async (t) => {
  const { primary, follower, write, push } = await createPair();
  const history = follower.store.history!;
  for (const text of [`"${"x".repeat(150_000)}"`, "1"]) {
    for (let n = 0; n < 40; n++) push(write(`n${n}`, text));
    await follower.persist();
    history.take(primary.history!.point!);
  }
  t.true(history.sweepSome());
  await follower.persist();
  t.is(undoRowsOf(follower), 8);
});

test("a copy with a damaged undo row drops its point, and stays sound", async (t) => {
  const { follower } = await createTornPair();
  const { store } = follower;
  damage(follower.storage, `${UNDO}k`);
  const copy = await restart(follower);
  undo(copy.store);
  t.deepEqual([copy.store.history!.point, copy.store.losses, inconsistencies(copy.store)], [undefined, 1, []]);
  t.deepEqual(textsOf(copy.store, "k"), textsOf(store, "k"));
});

test("an undo that meets a damaged entry leaves no later value in the context as if it were deleted", async (t) => {
  const copy = await restart((await createTornPair()).follower);
  const { dot } = copy.store.read("k")[0]!;
  damage(copy.storage, entryAt("n"), 40);
  t.throws(() => copy.store.history!.undoSome(10), { code: "damaged" });
  t.deepEqual([textsOf(copy.store, "k"), copy.store.context.has(dot)], [["3"], true]);
});

test("nor does a rewind", async (t) => {
  const { primary, follower, write, push } = await createPair();
  const theirs = primary.context.clone();
  const [first, second] = [write("a", "1"), write("b", "1")];
  for (const change of [first, second]) push(change);
  const { store, storage } = await restart(follower);
  damage(storage, entryAt("b"), 40);
  const steps = new Rewind(store, 10, () => undefined).plan(theirs, new Context())!;
  t.throws(() => [...steps], { code: "damaged" });
  t.deepEqual([textsOf(store, "a"), store.context.has(first.dot), store.context.has(second.dot)], [[], false, true]);
});

test("damage drops the point and keeps the history, whether a scrub or a start finds it", async (t) => {
  const [running, stopped] = [(await createPair()).follower, (await createPair()).follower];
  const scrubbed = await restart(running);
  for (const { storage } of [running, stopped]) damage(storage, entryAt("k"), 40);
  const finding = new Scrub(scrubbed.store).runToEnd();
  if (finding.kind === "damaged") scrubbed.store.applyFix(finding.fix);
  for (const { store } of [scrubbed, await restart(stopped)])
    t.deepEqual([store.history!.point, store.history!.id], [undefined, "history1"]);
});

test("the id outlasts the damage of either row", async (t) => {
  for (const row of [HISTORY, POINT]) {
    const { follower } = await createPair();
    damage(follower.storage, row);
    t.is((await restart(follower)).store.history!.id, "history1");
  }
});

test("a point ends the quarantine of keys that the primary lacks, unless the primary has lost keys too", async (t) => {
  const { follower, point } = await createPair();
  const { quarantine, history } = follower.store;
  quarantine.adopt("discarded", { dots: [{ incarnation: "zzzzzzzz", counter: 1 }], isCertain: true });
  history!.take({ ...point, term: 2, lostKeys: 1 });
  t.is(quarantine.size, 1);
  history!.take({ ...point, term: 3 });
  t.is(quarantine.size, 0);
});

test("the next primary's fencing numbers are greater, although its clock is hours behind", async (t) => {
  const { primary, follower, push } = await createPair();
  const fenceOf = ({ after: [written] }: Change): number => written!.stamp.ms * 1_000 + Math.min(written!.stamp.tick, 999);
  const last = primary.put("k", json("2"), NOW + 36_000_000);
  push(last);
  push(primary.remove("k", undefined, NOW + 36_000_000)!);
  follower.store.history!.take({ ...primary.history!.point!, position: 9 });
  const { store } = await restart(follower);
  store.history!.lead(() => ({ term: 2, id: "bbbbbbbb", position: 0 }));
  const fences = [fenceOf(last), ...Array.from({ length: 1_100 }, () => fenceOf(store.put("k", json("3"), NOW)))];
  t.true(...everyOf(fences, (fence, at) => at === 0 || fence > fences[at - 1]!));
});

test("a copy that returns to its point within a batch keeps no old values of that batch", async (t) => {
  const { follower, write, push, whole } = await createPair();
  const { store } = follower;
  const before = store.read("k");
  const discarded = write("k", "2");
  push(discarded);
  await follower.persist();
  // As a rewind does. The values that the key had in between are no way back.
  store.restore("k", before);
  store.forgetDots(Context.of([discarded.dot]));
  await follower.persist();
  while (store.history!.sweepSome());
  await follower.persist();
  push(write("l", "2"));
  await follower.persist();
  undo(store);
  t.not(store.history!.point, undefined);
  t.deepEqual(stateOf(store), whole);
});

/** The primary has been rebuilt, so its context has many gaps. Its follower is torn. */
async function createTornPairWithGaps() {
  const { primary, follower, write, push } = await createPair();
  const gaps = Context.of(Array.from({ length: 20_000 }, (_, n) => ({ incarnation: "zzzzzzzz", counter: 2 * n + 1 })));
  for (const store of [primary, follower.store]) store.joinContext(gaps);
  push(write("k", "2"));
  follower.store.history!.take(primary.history!.point!);
  const whole = stateOf(follower.store);
  push(write("k", "3"));
  await follower.persist();
  return { follower, whole, tear: () => push(write("l", "3")) };
}

test("the context of a point with many gaps is stored once, and leads back after a restart", async (t) => {
  const { follower, whole, tear } = await createTornPairWithGaps();
  tear();
  t.deepEqual(
    (await follower.persist()).filter((row) => row.startsWith(POINT)),
    [POINT],
  );
  t.true(...compared(follower.storage.get(POINT)!.length, "<", 200));
  const again = await restart(follower);
  undo(again.store);
  t.deepEqual(stateOf(again.store), whole);
  again.store.history!.forgetPoint();
  await again.persist();
  t.deepEqual([...rowsOf(again.storage, POINT)], []);
});

test("a copy that has lost a row of its point's context has no point", async (t) => {
  const { follower } = await createTornPairWithGaps();
  const [key] = [...rowsOf(follower.storage, POINT)].at(-2)!;
  await follower.storage.write([{ key, value: undefined }]);
  t.is((await restart(follower)).store.history!.point, undefined);
});
