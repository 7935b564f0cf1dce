/**
 * A repair session step by step: its requests, its merges, and interrupted, forged or overly destructive exchanges. Rule 4: the peer's
 * context is joined only after a complete and verified exchange.
 */
import test from "ava";
import type { MergeOutcome } from "../../../lib/core/store/change.ts";
import { encodeSiblings } from "../../../lib/core/data/codec.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { contentHash, DEFAULT_DIGEST_KEY } from "../../../lib/core/data/digest.ts";
import { summaryOf, type RepairAnswer } from "../../../lib/core/wire/message.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { Pull, type PullResult } from "../../../lib/cluster/repair/pull.ts";
import { Sketches } from "../../../lib/cluster/repair/sketches.ts";
import { START_MS } from "../../support/deterministic.ts";
import { json, openTestStore, stateOf, textsOf, type TestStoreOptions } from "../../support/stores.ts";
import { exchanged, PULL_OPTIONS, pullToEnd, SMALL_PAGES } from "../../support/world.ts";
import { compared, everyOf, related } from "../../support/explained.ts";

const NOW = START_MS;
const FORGETFUL = { recentDeletionsMax: 0 };

async function createPair(options: TestStoreOptions = {}): Promise<[a: Store, b: Store]> {
  return [(await openTestStore("a", options)).store, (await openTestStore("b", options)).store];
}

function fill(store: Store, prefix: string, keys: number): void {
  for (let n = 0; n < keys; n++) store.put(`${prefix}${n}`, json(`${n}`), NOW);
}

/** Runs a pull to its end. `change` may forge the peer's responses. */
function run(pull: Pull, from: Store, change = (answer: RepairAnswer): RepairAnswer => answer): PullResult {
  for (;;) {
    const result = pull.isBusy ? pull.advance([]) : pull.onAnswer(change(exchanged(pull.request(1), from)), NOW, []);
    if (result !== undefined) return result;
  }
}

test("a delta repair requests the unseen writes and ends with the peer's context", async (t) => {
  const [a, b] = await createPair();
  fill(b, "k", 3);
  pullToEnd(a, b);
  b.put("k1", json("newer"), NOW);
  b.remove("k2", undefined, NOW);
  const pull = new Pull(a, "delta", PULL_OPTIONS, true);
  t.true(...related(pull.request(9).seen, "equals", a.context));
  t.is(pull.request(9).exchange, 9);
  t.is(run(pull, b), "joined");
  t.deepEqual(stateOf(a), stateOf(b));
  const { kind, entriesIn, dropped } = pull.counts;
  t.deepEqual({ kind, entriesIn, dropped }, { kind: "delta", entriesIn: 2, dropped: 1 }, "a deletion counts, and a replacement does not");
});

test("rule 4: until verification, the context gains only the dots of merged entries", async (t) => {
  const [a, b] = await createPair();
  fill(b, "k", 20);
  b.put("k0", json("newer"), NOW);
  b.remove("k1", undefined, NOW);
  const pull = new Pull(a, "delta", SMALL_PAGES, true);
  const merged = new Context();
  let result: PullResult | undefined;
  for (let steps = 0; result === undefined; steps++) {
    if (pull.isBusy) result = pull.advance([]);
    else {
      const answer = exchanged(pull.request(1), b);
      pull.onAnswer(answer, NOW, []);
      for (const { key, gone } of answer.entries) for (const dot of [...gone, ...b.read(key).map((one) => one.dot)]) merged.add(dot);
    }
    if (result === undefined) t.true(a.context.equals(merged), `after step ${steps}`);
  }
  t.is(result, "joined");
  t.true(...compared(pull.counts.requests, ">", 5));
  t.true(...related(a.context, "equals", b.context));
  t.false(...related(merged, "equals", b.context));
});

test("rule 4: an interrupted pull joins no context and loses nothing that the peer still holds", async (t) => {
  for (let steps = 1; steps < 12; steps++) {
    const [a, b] = await createPair();
    fill(b, "k", 10);
    for (let n = 0; n < 10; n += 2) b.put(`k${n}`, json("newer"), NOW);
    const pull = new Pull(a, "delta", SMALL_PAGES, true);
    for (let step = 0; step < steps && !pull.isBusy; step++) pull.onAnswer(exchanged(pull.request(1), b), NOW, []);
    pull.stop();
    t.false(...related(a.context, "covers", b.context));
    t.is(pullToEnd(b, a), "joined");
    t.is(b.count, 10);
    t.is(pullToEnd(a, b), "joined");
    t.deepEqual(stateOf(a), stateOf(b));
  }
});

test("an interrupted pull resumes where it stopped, even with another peer that has the same data", async (t) => {
  const [a, b] = await createPair();
  const c = (await openTestStore("c")).store;
  fill(b, "k", 20);
  pullToEnd(c, b);
  const first = new Pull(a, "delta", SMALL_PAGES, true);
  for (let page = 0; page < 5; page++) first.onAnswer(exchanged(first.request(1), b), NOW, []);
  first.stop();
  const second = new Pull(a, "delta", SMALL_PAGES, true);
  t.is(run(second, c), "joined");
  t.is(first.counts.entriesIn + second.counts.entriesIn, 20, "nothing is sent twice");
  t.deepEqual(stateOf(a), stateOf(b));
});

test("duplicate requests and responses are harmless", async (t) => {
  const [a, b] = await createPair();
  fill(b, "k", 10);
  const pull = new Pull(a, "delta", SMALL_PAGES, true);
  const first = exchanged(pull.request(1), b);
  const again = exchanged(pull.request(2), b);
  pull.onAnswer(first, NOW, []);
  const merged: MergeOutcome[] = [];
  pull.onAnswer(again, NOW, merged);
  t.true(...everyOf(merged, ({ before, after }) => before === after));
  t.is(run(pull, b), "joined");
  t.deepEqual(stateOf(a), stateOf(b));
});

test("a pull ends despite writes on either side between pages, which are left for the next repair", async (t) => {
  const [a, b] = await createPair();
  fill(b, "k", 20);
  fill(a, "k", 5);
  const pull = new Pull(a, "delta", SMALL_PAGES, true);
  let writes = 0;
  const result = run(pull, b, (answer) => {
    if (writes < 30) {
      b.put(`k${writes % 20}`, json(`b${writes}`), NOW);
      a.put(`k${(writes + 7) % 20}`, json(`a${writes}`), NOW);
      b.remove(`k${(writes + 3) % 20}`, undefined, NOW);
      writes++;
    }
    return answer;
  });
  t.not(result, "differs");
  for (let round = 0; round < 3; round++) t.not(pullToEnd(b, a), "differs", `${pullToEnd(a, b)}`);
  t.deepEqual(stateOf(a), stateOf(b));
});

test("a full repair finds and applies deletions that the peer has forgotten", async (t) => {
  const [a, b] = await createPair(FORGETFUL);
  fill(b, "k", 10);
  pullToEnd(a, b);
  for (const key of ["k3", "k4"]) b.remove(key, undefined, NOW);
  const pull = new Pull(a, "delta", SMALL_PAGES, true);
  const merged: MergeOutcome[] = [];
  while (!pull.isBusy) pull.onAnswer(exchanged(pull.request(1), b), NOW, merged);
  t.is(run(pull, b), "joined");
  t.deepEqual([pull.counts.kind, pull.counts.dropped], ["full", 2]);
  t.deepEqual(stateOf(a), stateOf(b));
});

test("two nodes that have both forgotten their deletions do not deadlock", async (t) => {
  const [a, b] = await createPair(FORGETFUL);
  fill(a, "k", 4);
  pullToEnd(b, a);
  a.remove("k1", undefined, NOW);
  b.remove("k2", undefined, NOW);
  t.is(pullToEnd(a, b), "behind");
  t.is(pullToEnd(b, a), "behind");
  t.is(pullToEnd(a, b, "delta", PULL_OPTIONS, false), "joined");
  t.is(pullToEnd(b, a), "joined");
  t.deepEqual([textsOf(a, "k1"), textsOf(a, "k2"), a.count], [[], [], 2]);
  t.deepEqual(stateOf(a), stateOf(b));
});

test("values replaced or deleted locally during a full repair still count in the peer's digest", async (t) => {
  const [a, b] = await createPair(FORGETFUL);
  fill(b, "k", 10);
  const pull = new Pull(a, "full", { ...PULL_OPTIONS, answerBytesMax: 1 }, true);
  let page = 0;
  const result = run(pull, b, (answer) => {
    page++;
    if (page === 5) a.put("k1", json("newer"), NOW);
    if (page === 6) a.remove("k2", undefined, NOW);
    return answer;
  });
  t.is(result, "joined");
  t.deepEqual([textsOf(a, "k1"), textsOf(a, "k2"), a.count], [["newer"], [], 9]);
});

test("a full repair keeps values that the peer has never seen", async (t) => {
  const [a, b] = await createPair(FORGETFUL);
  fill(b, "k", 4);
  pullToEnd(a, b);
  a.put("mine", json("1"), NOW);
  a.put("k2", json("both", { observed: [] }), NOW);
  a.put("k3", json("both", { observed: [] }), NOW);
  for (const key of ["k1", "k3"]) b.remove(key, undefined, NOW);
  t.is(pullToEnd(a, b, "full"), "joined");
  t.deepEqual([textsOf(a, "mine"), textsOf(a, "k1"), textsOf(a, "k2").sort(), textsOf(a, "k3")], [["1"], [], ["2", "both"], ["both"]]);
});

test("rule 4: a missing entry or a forged digest is detected, and nothing is joined or dropped", async (t) => {
  const forgeries: Record<string, (answer: RepairAnswer) => RepairAnswer> = {
    "an entry is missing": (answer) => ({ ...answer, entries: answer.entries.filter(({ key }) => key !== "k3") }),
    "the count is wrong": (answer) => ({ ...answer, summary: { ...summaryOf(answer), count: summaryOf(answer).count + 1 } }),
    "the digest is wrong": (answer) => ({ ...answer, summary: { ...summaryOf(answer), dotRoot: "x".repeat(16) } }),
  };
  for (const [what, forge] of Object.entries(forgeries)) {
    const [a, b] = await createPair(FORGETFUL);
    fill(b, "k", 3);
    pullToEnd(a, b);
    b.put("k3", json("new"), NOW);
    b.remove("k1", undefined, NOW);
    const before = a.context.clone();
    t.is(run(new Pull(a, "delta", PULL_OPTIONS, true), b, forge), "differs", what);
    t.deepEqual(textsOf(a, "k1"), ["1"], what);
    t.false(a.context.covers(b.context), what);
    t.true(...related(a.context, "covers", before));
    t.is(pullToEnd(a, b), "joined", "the next valid exchange converges");
    t.deepEqual(stateOf(a), stateOf(b));
  }
});

test("a malformed entry aborts the session: earlier entries stay, and the context is not joined", async (t) => {
  const [a, b] = await createPair();
  fill(b, "k", 3);
  const pull = new Pull(a, "delta", PULL_OPTIONS, true);
  const answer = exchanged(pull.request(1), b);
  const broken = {
    ...answer,
    entries: answer.entries.map((entry) => (entry.key === "k1" ? { ...entry, record: Buffer.from([9]) } : entry)),
  };
  const merged: MergeOutcome[] = [];
  t.throws(() => pull.onAnswer(broken, NOW, merged), { code: "malformed" });
  pull.stop();
  t.deepEqual(
    merged.map(({ key }) => key),
    ["k0"],
  );
  t.is(a.context.exceptionCount, 0);
  t.false(...related(a.context, "covers", b.context));
});

test("many drops are applied in slices while writes continue", async (t) => {
  const [a, b] = await createPair(FORGETFUL);
  fill(b, "k", 1200);
  pullToEnd(a, b);
  for (let n = 0; n < 1100; n++) b.remove(`k${n}`, undefined, NOW);
  const pull = new Pull(a, "full", PULL_OPTIONS, true);
  while (!pull.isBusy) pull.onAnswer(exchanged(pull.request(1), b), NOW, []);
  const sizes: number[] = [];
  for (let result: PullResult | undefined; result === undefined;) {
    const merged: MergeOutcome[] = [];
    result = pull.advance(merged);
    sizes.push(merged.length);
    a.put("k1050", json("meanwhile"), NOW);
  }
  t.true(Math.max(...sizes) <= 512 && sizes.length > 3, sizes.join());
  t.is(a.count, 101);
  t.deepEqual(textsOf(a, "k1050"), ["meanwhile"]);
  t.is(pullToEnd(b, a), "joined");
  t.deepEqual(stateOf(a), stateOf(b));
});

test("a rejected entry does not block later ones, and the session ends as `differs`", async (t) => {
  const [a, b] = await createPair();
  b.put("big", { contentType: "text/plain", value: Buffer.alloc(13 * 1024 * 1024), expiresAtMs: 0 }, NOW);
  b.put("later", json("1"), NOW);
  const pull = new Pull(a, "delta", PULL_OPTIONS, true);
  t.is(run(pull, b), "differs");
  t.regex(pull.refused?.message ?? "", /12582912 bytes/);
  t.deepEqual(textsOf(a, "later"), ["1"]);
  t.false(...related(a.context, "covers", b.context));
});

test("one dot with different contents is reported, each side keeps its own, and the next write fixes it", async (t) => {
  const [a, b] = await createPair();
  a.put("k", json("1"), NOW);
  t.is(pullToEnd(b, a), "joined");
  const [sibling] = a.read("k");
  const digest = contentHash(DEFAULT_DIGEST_KEY, "k", "", Buffer.from("2"));
  const broken = (await openTestStore("broken")).store;
  broken.merge({ key: "k", record: encodeSiblings([{ ...sibling!, value: Buffer.from("2"), digest }]), gone: [] }, a.context, NOW);
  t.true(...related(broken.dotRoot, "equals", b.dotRoot));
  t.false(...related(broken.root, "equals", b.root));
  broken.put("l", json("3"), NOW);
  const before = textsOf(b, "k");
  const pull = new Pull(b, "full", PULL_OPTIONS, true);
  t.is(run(pull, broken), "differs");
  t.regex(pull.refused?.message ?? "", /different content/);
  t.deepEqual([textsOf(b, "k"), textsOf(b, "l")], [before, ["3"]], "the other entries are merged");
  b.put("k", json("4"), NOW);
  t.is(pullToEnd(broken, b), "joined");
  t.deepEqual(stateOf(broken), stateOf(b));
});

test("a repair waits for the peer's sketch only if it may, and otherwise falls back to a full repair", async (t) => {
  for (const waitsForSketch of [true, false]) {
    const [primary, follower] = await createPair();
    fill(primary, "k", 2_000);
    pullToEnd(follower, primary);
    follower.remove("k1", undefined, NOW);
    // As after a restart.
    follower.recentRemovals.clear();
    const pull = Object.assign(new Pull(follower, "delta", PULL_OPTIONS, false, new Sketches(follower)), { waitsForSketch });
    t.deepEqual([run(pull, primary), pull.counts.entriesIn], waitsForSketch ? ["behind", 0] : ["joined", 2_000]);
  }
});
