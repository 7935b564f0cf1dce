/** Repair scheduling, and sessions with a peer that is slow, silent, down, behind or faulty. */
import test from "ava";
import { REPLICA_DEFAULTS } from "../../../lib/cluster/config.ts";
import { summaryOf, type RepairAnswer, type RepairRequest } from "../../../lib/core/wire/message.ts";
import type { Output, RepairReceipt } from "../../../lib/core/interface/output.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { Puller, type PullerStep } from "../../../lib/cluster/repair/puller.ts";
import { Sketches } from "../../../lib/cluster/repair/sketches.ts";
import { lineOf } from "../../../lib/server/observability/log-lines.ts";
import { at, createRandom, START_MS } from "../../support/deterministic.ts";
import { json, openTestStore, stateOf } from "../../support/stores.ts";
import { exchanged, pullToEnd } from "../../support/world.ts";

const NOW = START_MS;
const { answerTimeoutMs } = REPLICA_DEFAULTS;

interface Bench {
  readonly mine: Store;
  readonly theirs: Store;
  readonly puller: Puller;
}

async function createBench(options: Partial<typeof REPLICA_DEFAULTS> = {}): Promise<Bench> {
  const [mine, theirs] = [
    (await openTestStore("a", { recentDeletionsMax: 0 })).store,
    (await openTestStore("b", { recentDeletionsMax: 0 })).store,
  ];
  let exchange = 0;
  const puller = new Puller(mine, { ...REPLICA_DEFAULTS, jitterMs: 0, ...options }, createRandom(1), () => ++exchange);
  return { mine, theirs, puller };
}

function shown(outputs: readonly Output[]): string[] {
  return outputs.map((output) => {
    if (output.type === "send") return `${output.message.kind} ${output.message.exchange} to ${output.to}`;
    if (output.type !== "event") return output.type;
    const { event } = output;
    return event.kind === "repair-ended" ? `ended ${event.receipt.result}` : event.kind;
  });
}

const requestIn = (outputs: readonly Output[]): RepairRequest =>
  outputs.flatMap((one) => (one.type === "send" ? [one.message as RepairRequest] : [])).at(-1)!;
const receiptIn = (outputs: readonly Output[]): RepairReceipt | undefined =>
  outputs.flatMap((one) => (one.type === "event" && one.event.kind === "repair-ended" ? [one.event.receipt] : [])).at(-1);

/** One session from the first request to its receipt. */
function runSession(
  { puller, theirs }: Bench,
  elapsedMs: number,
  change = (answer: RepairAnswer): RepairAnswer => answer,
): RepairReceipt | undefined {
  let outputs = puller.onTick(at(elapsedMs));
  while (receiptIn(outputs) === undefined && outputs.length > 0) {
    const busy = outputs.some((one) => one.type === "continue");
    const step: PullerStep = busy
      ? puller.onContinue(at(elapsedMs))
      : puller.onAnswer(change(exchanged(requestIn(outputs), theirs)), at(elapsedMs));
    outputs = step.outputs;
  }
  return receiptIn(outputs);
}

test("a whole repair: request, merge, verification in its own step, join and receipt", async (t) => {
  const bench = await createBench();
  const { mine, theirs, puller } = bench;
  mine.put("a", json("1"), NOW);
  theirs.put("k", json("1"), NOW);
  puller.schedule("b", true, at(0));
  t.is(puller.scheduledCount, 1);
  const started = puller.onTick(at(0));
  t.deepEqual(shown(started), ["repair-started", "repair-request 1 to b"]);
  t.deepEqual([puller.activePeer, puller.scheduledCount], ["b", 0]);
  const answered = puller.onAnswer(exchanged(requestIn(started), theirs), at(10));
  t.deepEqual(shown(answered.outputs), ["continue"]);
  t.deepEqual(
    answered.merged.map(({ key }) => key),
    ["k"],
  );
  t.deepEqual(shown(puller.onContinue(at(20)).outputs), ["continue"]);
  const ended = puller.onContinue(at(30)).outputs;
  t.deepEqual(shown(ended), ["ended joined"]);
  t.deepEqual(receiptIn(ended), {
    number: 1,
    peer: "b",
    kind: "delta",
    why: "the contexts show what is missing",
    result: "joined",
    requests: 1,
    differences: 2,
    entriesIn: 1,
    peerLacks: 1,
    dropped: 0,
    kept: 0,
    refused: 0,
    bytesIn: 115,
    bytesOut: 55,
    entryBytesIn: 45,
    tookMs: 30,
    endedMs: START_MS + 30,
  });
  t.is(puller.activePeer, undefined);
  t.deepEqual(puller.onTick(at(1000)), []);
});

test("progress reports the entries received and an estimate of the total", async (t) => {
  const { theirs, puller } = await createBench({ answerBytesMax: 100 });
  for (let n = 0; n < 50; n++) theirs.put(`k${n}`, json("1"), NOW);
  t.is(puller.progress(at(0)), undefined);
  puller.schedule("b", true, at(0), theirs.summary());
  const started = puller.onTick(at(0));
  t.like(puller.progress(at(5)), { peer: "b", sinceMs: START_MS, entriesIn: 0, entriesExpected: 50 });
  puller.onAnswer(exchanged(requestIn(started), theirs), at(10));
  const { entriesIn, entriesExpected, bytesIn } = puller.progress(at(20))!;
  t.true(entriesIn > 0 && entriesIn < 50 && bytesIn > 0, `${entriesIn} entries, ${bytesIn} bytes`);
  t.is(entriesExpected, 50);
});

test("a long catch-up logs its progress and the time left, although both nodes have as many keys", async (t) => {
  const { mine, theirs, puller } = await createBench({ answerBytesMax: 400, countOf: () => 50 });
  for (let n = 0; n < 50; n++) theirs.put(`k${n}`, json("1"), NOW);
  pullToEnd(mine, theirs);
  for (let n = 0; n < 150; n++) theirs.put(`k${n % 50}`, json("2"), NOW);
  puller.schedule("b", true, at(0));
  puller.onAnswer(exchanged(requestIn(puller.onTick(at(0))), theirs), at(10));
  t.deepEqual(puller.reportProgress(at(4_000)), []);
  const { entriesIn } = puller.progress(at(5_000))!;
  const lines = puller.reportProgress(at(5_000)).map((output) => output.type === "event" && lineOf(output.event));
  const seconds = Math.ceil((5 * (50 - entriesIn)) / entriesIn);
  t.deepEqual(lines, [
    { level: "info", text: `b: repairing by delta: ${entriesIn} of about 50 entries received, about ${seconds} s left` },
  ]);
  t.deepEqual(puller.reportProgress(at(9_000)), []);
});

test("an empty replica requests everything", async (t) => {
  const bench = await createBench();
  bench.theirs.put("k", json("1"), NOW);
  bench.puller.schedule("b", true, at(0));
  t.like(runSession(bench, 0), { kind: "full", result: "joined" });
  t.deepEqual(stateOf(bench.mine), stateOf(bench.theirs));
});

test("the start is delayed by jitter, except on first contact", async (t) => {
  const { puller } = await createBench({ jitterMs: 1000 });
  puller.schedule("b", false, at(0));
  const startedAt = Array.from({ length: 1001 }, (_, ms) => ms).find((ms) => puller.onTick(at(ms)).length > 0)!;
  t.true(startedAt > 0 && startedAt <= 1000, `${startedAt}`);
  const other = (await createBench({ jitterMs: 1000 })).puller;
  other.schedule("b", true, at(0));
  t.is(other.onTick(at(0)).length, 2);
});

test("one repair runs at a time, duplicates are coalesced, and a peer that is in sync is skipped", async (t) => {
  const { puller } = await createBench();
  for (const peer of ["b", "c", "d", "c"]) puller.schedule(peer, true, at(0));
  t.is(puller.scheduledCount, 3);
  puller.onTick(at(0));
  puller.schedule("b", true, at(1));
  t.is(puller.scheduledCount, 2, "the repair from b is running");
  t.deepEqual(puller.onTick(at(1)), []);
  puller.onEqual("c");
  t.deepEqual(shown(puller.onPeerDown("b", at(2))), ["ended interrupted"]);
  t.deepEqual(shown(puller.onTick(at(3))), ["repair-started", "repair-request 2 to d"]);
});

test("a manual repair ends with a receipt even if the nodes are in sync or the peer goes down", async (t) => {
  const { mine, theirs, puller } = await createBench();
  const bench = { mine, theirs, puller };
  puller.schedule("c", true, at(0));
  puller.onTick(at(0));
  puller.scheduleNow("b", at(0));
  puller.schedule("b", true, at(0), mine.summary());
  puller.onEqual("b");
  t.deepEqual([puller.activePeer, puller.scheduledCount, puller.endedCount], ["c", 1, 0], "it is still queued");
  puller.onPeerDown("c", at(1));
  t.like(runSession(bench, 1), { number: 2, peer: "b", result: "joined", differences: 0 });
  puller.schedule("d", true, at(2));
  puller.onTick(at(2));
  puller.scheduleNow("b", at(2));
  t.like(receiptIn(puller.onPeerDown("b", at(3))), { number: 3, peer: "b", result: "interrupted", requests: 0 });
  t.deepEqual([puller.activePeer, puller.scheduledCount, puller.endedCount], ["d", 0, 3]);
});

test("a request without a response is sent at most three times", async (t) => {
  const { puller } = await createBench();
  puller.schedule("b", true, at(0));
  puller.onTick(at(0));
  t.deepEqual(puller.onTick(at(answerTimeoutMs - 1)), []);
  t.deepEqual(shown(puller.onTick(at(answerTimeoutMs))), ["repair-request 2 to b"]);
  t.deepEqual(shown(puller.onTick(at(2 * answerTimeoutMs))), ["repair-request 3 to b"]);
  t.deepEqual(shown(puller.onTick(at(3 * answerTimeoutMs))), ["ended interrupted"]);
});

test("a slow page is awaited while it makes progress, and requested again when it stalls", async (t) => {
  const { puller, theirs } = await createBench();
  theirs.put("k", json("1"), NOW);
  puller.schedule("b", true, at(0));
  const started = puller.onTick(at(0));
  let ms = 0;
  for (; ms < 10 * answerTimeoutMs; ms += 1_000) {
    puller.onProgress(requestIn(started).exchange, at(ms));
    t.deepEqual(puller.onTick(at(ms)), []);
  }
  puller.onProgress(requestIn(started).exchange + 1, at(ms + answerTimeoutMs));
  t.deepEqual(shown(puller.onTick(at(ms + answerTimeoutMs))), ["repair-request 2 to b"], "progress on another exchange does not count");
});

test("the page size shrinks after a timeout and grows again as pages arrive", async (t) => {
  const { puller, theirs } = await createBench({ answerBytesMax: 1_000 });
  for (let n = 0; n < 200; n++) theirs.put(`k${n}`, json("1"), NOW);
  puller.schedule("b", true, at(0));
  const asked = [puller.onTick(at(0)), puller.onTick(at(answerTimeoutMs)), puller.onTick(at(2 * answerTimeoutMs))].map(requestIn);
  for (let page = 0; page < 3; page++) {
    const { outputs } = puller.onAnswer(exchanged(asked.at(-1)!, theirs), at(2 * answerTimeoutMs));
    asked.push(requestIn(outputs));
  }
  t.deepEqual(
    asked.map(({ bytesMax }) => bytesMax),
    [1000, 500, 250, 313, 391, 489],
  );
});

test("responses to any but the latest request are ignored", async (t) => {
  const { puller, theirs } = await createBench();
  theirs.put("k", json("1"), NOW);
  puller.schedule("b", true, at(0));
  const first = exchanged(requestIn(puller.onTick(at(0))), theirs);
  const second = exchanged(requestIn(puller.onTick(at(answerTimeoutMs))), theirs);
  t.deepEqual(puller.onAnswer(first, at(answerTimeoutMs)), { outputs: [], merged: [] }, "a late response");
  t.is(puller.onAnswer(second, at(answerTimeoutMs)).merged.length, 1);
  t.deepEqual(puller.onAnswer(second, at(answerTimeoutMs)), { outputs: [], merged: [] }, "a duplicate response");
  puller.onContinue(at(answerTimeoutMs));
  puller.onContinue(at(answerTimeoutMs));
  t.is(puller.activePeer, undefined);
  t.deepEqual(puller.onAnswer(second, at(answerTimeoutMs)), { outputs: [], merged: [] }, "a response to a session that has ended");
  t.deepEqual(puller.onContinue(at(answerTimeoutMs)), { outputs: [], merged: [] });
});

test("each page has its own three attempts", async (t) => {
  const { puller, theirs } = await createBench({ answerBytesMax: 1 });
  for (let n = 0; n < 5; n++) theirs.put(`k${n}`, json("1"), NOW);
  puller.schedule("b", true, at(0));
  let outputs = puller.onTick(at(0));
  for (let page = 1; page <= 5; page++) {
    const elapsedMs = page * 2 * answerTimeoutMs;
    outputs = puller.onTick(at(elapsedMs));
    outputs = puller.onAnswer(exchanged(requestIn(outputs), theirs), at(elapsedMs)).outputs;
  }
  t.deepEqual(shown(outputs), ["continue"]);
});

test("a repair finishes even if the peer goes down during verification", async (t) => {
  const { puller, mine, theirs } = await createBench();
  theirs.put("k", json("1"), NOW);
  puller.schedule("b", true, at(0));
  puller.onAnswer(exchanged(requestIn(puller.onTick(at(0))), theirs), at(1));
  t.deepEqual(puller.onPeerDown("b", at(2)), []);
  puller.onContinue(at(3));
  t.deepEqual(shown(puller.onContinue(at(3)).outputs), ["ended joined"]);
  t.deepEqual(stateOf(mine), stateOf(theirs));
});

test("an entry that the store rejects ends the session with an event, and earlier merges are reported", async (t) => {
  const bench = await createBench();
  for (const key of ["k", "l"]) bench.theirs.put(key, json("1"), NOW);
  bench.puller.schedule("b", true, at(0));
  const answer = exchanged(requestIn(bench.puller.onTick(at(0))), bench.theirs);
  const broken = { ...answer, entries: [answer.entries[0]!, { ...answer.entries[1]!, record: Buffer.from([1]) }] };
  const step = bench.puller.onAnswer(broken, at(1));
  t.deepEqual(shown(step.outputs), ["refused", "ended interrupted"]);
  t.deepEqual(
    step.merged.map(({ key }) => key),
    ["k"],
  );
});

test("failures back off exponentially up to a minute, and a success resets the backoff", async (t) => {
  const bench = await createBench();
  const forged = (answer: RepairAnswer): RepairAnswer => ({ ...answer, summary: { ...summaryOf(answer), count: 99 } });
  const pauses: number[] = [];
  let elapsedMs = 0;
  const pauseBefore = (change?: typeof forged): number => {
    bench.puller.schedule("b", true, at(elapsedMs));
    const wantedMs = elapsedMs;
    while (runSession(bench, elapsedMs, change) === undefined) elapsedMs += 1000;
    return elapsedMs - wantedMs;
  };
  for (let failure = 0; failure < 8; failure++) pauses.push(pauseBefore(forged));
  t.deepEqual(pauses, [0, 2000, 4000, 8000, 16_000, 32_000, 60_000, 60_000]);
  t.is(pauseBefore(), 60_000);
  t.is(pauseBefore(), 0);
});

test("a peer that is behind is given time twice, then a full repair follows", async (t) => {
  const bench = await createBench();
  const { mine, theirs } = bench;
  for (const key of ["k", "l"]) theirs.put(key, json("1"), NOW);
  pullToEnd(mine, theirs);
  mine.remove("k", undefined, NOW);
  theirs.remove("l", undefined, NOW);
  const results = [1, 2, 3].map((round) => {
    bench.puller.schedule("b", true, at(round));
    return runSession(bench, round);
  });
  t.deepEqual(
    results.map((receipt) => [receipt?.kind, receipt?.result]),
    [
      ["delta", "behind"],
      ["delta", "behind"],
      ["full", "joined"],
    ],
  );
  t.is(mine.count, 0);
});

test("a peer whose sketch is not ready is asked sixty times before a full repair", async (t) => {
  const bench = await createBench();
  const { mine, theirs } = bench;
  for (let i = 0; i < 500; i++) theirs.put(`k${i}`, json("1"), NOW);
  pullToEnd(mine, theirs);
  theirs.remove("k1", undefined, NOW);
  const puller = new Puller(mine, { ...REPLICA_DEFAULTS, jitterMs: 0 }, createRandom(1), () => 1, new Sketches(mine));
  const results = Array.from({ length: 61 }, (_, round) => {
    puller.schedule("b", true, at(round));
    const receipt = runSession({ ...bench, puller }, round);
    return `${receipt?.result}, ${receipt?.entriesIn} entries`;
  });
  t.deepEqual(results, [...Array.from({ length: 60 }, () => "behind, 0 entries"), "joined, 499 entries"]);
});

test("the next page is requested during a merge, with one request and one continue outstanding", async (t) => {
  const { puller, theirs } = await createBench({ answerBytesMax: 27_000, firstStepEntries: 256 });
  for (let n = 0; n < 1500; n++) theirs.put(`k${n}`, json("1"), NOW);
  puller.schedule("b", true, at(0));
  const first = exchanged(requestIn(puller.onTick(at(0))), theirs);
  const step = puller.onAnswer(first, at(1));
  t.deepEqual(shown(step.outputs), ["repair-request 2 to b", "continue"]);
  const second = exchanged(requestIn(step.outputs), theirs);
  t.deepEqual(shown(puller.onAnswer(second, at(2)).outputs), [], "a continue is outstanding and enough pages are queued");
  t.deepEqual(shown(puller.onContinue(at(3)).outputs), ["repair-request 3 to b", "continue"]);
  t.deepEqual(shown(puller.onContinue(at(3)).outputs), ["continue"]);
  t.deepEqual(puller.onTick(at(answerTimeoutMs + 3)), [], "no timeout while pages are being merged");
  t.deepEqual(shown(puller.onPeerDown("b", at(4))), ["ended interrupted"], "the last page is not here");
});

test("a repair from a peer waits until that peer has received its last page or stopped requesting", async (t) => {
  for (const end of ["last page", "silence"]) {
    const { puller } = await createBench();
    puller.onAnswered("b", true, at(0));
    puller.schedule("b", false, at(1));
    t.deepEqual(puller.onTick(at(answerTimeoutMs - 1)), []);
    if (end === "last page") puller.onAnswered("b", false, at(answerTimeoutMs - 1));
    const next = end === "last page" ? answerTimeoutMs - 1 : answerTimeoutMs;
    t.deepEqual(shown(puller.onTick(at(next))), ["repair-started", "repair-request 1 to b"], end);
  }
});

test("a peer's long refill from this node is no stall", async (t) => {
  const { puller } = await createBench();
  puller.schedule("b", false, at(0));
  puller.onAnswered("b", true, at(119_000));
  t.deepEqual(puller.stalls.list(at(121_000)), []);
  t.is(puller.stalls.list(at(240_000)).length, 1);
});

test("a repair from a peer that has just repaired is postponed, but not indefinitely", async (t) => {
  const { puller } = await createBench();
  const isAsked = (ms: number): boolean => shown(puller.onTick(at(ms))).includes("repair-started");
  for (const ms of [0, 100, 4_900]) {
    puller.schedule("b", false, at(ms));
    puller.postpone("b", at(ms));
    t.false(isAsked(ms + 1), "the peer has received all that it lacked");
  }
  puller.schedule("b", false, at(5_000));
  puller.postpone("b", at(5_000));
  t.true(isAsked(5_001), "the peer still differs");

  for (const reset of [() => puller.onEqual("c"), () => puller.onPeerDown("c", at(0))]) {
    for (const ms of [0, 6_000, 12_000]) {
      puller.schedule("c", false, at(ms));
      puller.postpone("c", at(ms));
      t.is(puller.scheduledCount, 0, "postponing restarts after the peer was in sync or down");
      reset();
    }
  }
  puller.postpone("d", at(0));
  puller.schedule("d", false, at(9_000));
  puller.postpone("d", at(9_000));
  t.is(puller.scheduledCount, 0, "only a scheduled repair is postponed");
  puller.scheduleNow("e", at(0));
  puller.postpone("e", at(0));
  t.is(puller.scheduledCount, 1, "a manual repair is not postponed");
});

test("a peer that is catching up is asked once a minute, and only for its own entries", async (t) => {
  const bench = await createBench();
  const { mine, theirs, puller } = bench;
  for (const key of ["k", "l"]) theirs.put(key, json("1"), NOW);
  pullToEnd(mine, theirs);
  mine.remove("k", undefined, NOW);
  theirs.remove("l", undefined, NOW);
  const afterPing = (elapsedMs: number, isCatchingUp: boolean): string | undefined => {
    theirs.put(`own${elapsedMs}`, json("1"), NOW);
    puller.onPing("b", isCatchingUp, at(elapsedMs));
    puller.schedule("b", true, at(elapsedMs));
    const receipt = runSession(bench, elapsedMs);
    return receipt && `${receipt.kind} ${receipt.result}, ${mine.count} keys`;
  };
  t.deepEqual(
    [0, 10_000, 59_999, 60_000, 70_000, 120_000].map((elapsedMs) => afterPing(elapsedMs, true)),
    ["delta behind, 2 keys", undefined, undefined, "delta behind, 5 keys", undefined, "delta behind, 7 keys"],
  );
  t.deepEqual(puller.stalls.list(at(130_000)), []);
  t.is(afterPing(130_000, false), "full joined, 7 keys");
});

test("a repair whose pages are slow lets another peer have a turn, and then goes on", async (t) => {
  const { mine, theirs, puller } = await createBench({ answerBytesMax: 1 });
  mine.put("own", json("1"), NOW);
  for (let i = 0; i < 20; i++) theirs.put(`k${i}`, json("1"), NOW);
  const turns = (pageMs: number, fromMs: number): number => {
    for (const peer of ["slow", "other"]) puller.schedule(peer, true, at(fromMs));
    let [outputs, nowMs] = [puller.onTick(at(fromMs)), fromMs];
    while (receiptIn(outputs) === undefined) {
      const isBusy = outputs.some(({ type }) => type === "continue");
      if (!isBusy) nowMs += pageMs;
      outputs = (isBusy ? puller.onContinue(at(nowMs)) : puller.onAnswer(exchanged(requestIn(outputs), theirs), at(nowMs))).outputs;
    }
    return nowMs;
  };
  const endMs = turns(4_000, 0);
  t.deepEqual([endMs, mine.count < theirs.count], [16_000, true]);
  t.regex(shown(puller.onTick(at(endMs))).join(), /to other$/);
  t.is(puller.scheduledCount, 1);
});
