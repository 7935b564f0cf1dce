/**
 * Pages that come without being asked for (core/pages.ts): whatever is written, merged and deleted while they are on their way, and wherever
 * they break off, the asker counts as seen only what the answerer has dealt with, and both sides end equal.
 */
import assert from "node:assert/strict";
import test from "ava";
import fc from "fast-check";
import { Context } from "../../../lib/core/data/context.ts";
import { decodeEntriesSteps, encodeEntriesSteps, encodeFrame, finished } from "../../../lib/core/wire/frame.ts";
import type { RepairAnswer, RepairRequest } from "../../../lib/core/wire/message.ts";
import { PageReader, mayGoOn, PageSender } from "../../../lib/core/wire/pages.ts";
import { absoluteOf } from "../../../lib/core/data/relative-context.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { answerRequest } from "../../../lib/cluster/repair/answer.ts";
import { Pull, type PullResult } from "../../../lib/cluster/repair/pull.ts";
import { START_MS } from "../../support/chance.ts";
import { holdsAsync } from "../../support/property.ts";
import { contradictions, json, openTestStore, stateOf } from "../../support/stores.ts";
import { PULL_OPTIONS, pullToEnd, read } from "../../support/world.ts";

const NOW = START_MS;
const KEYS = 60;

/** Three entries or so. */
const SMALL_PAGES = { ...PULL_OPTIONS, answerBytesMax: 200 };

const PLAIN: RepairRequest = { kind: "repair-request", exchange: 1, seen: new Context(), bytesMax: 200, count: 0, cells: 0 };

/** One answer over HTTP, as far as both ends keep something of it. */
class Line {
  /** Pages that came without a request. */
  unasked = 0;
  /** The request that came last, from the asker or made in its place. */
  heard: RepairRequest | undefined;
  /** Frames that came between them, because something large was left for later. */
  frames = 0;
  readonly #from: Store;
  /** The asker is of today, and reads them. */
  readonly #readsExtras: boolean;
  #telling: PageSender | undefined;
  #hearing: PageReader | undefined;

  constructor(from: Store, readsExtras = true) {
    this.#from = from;
    this.#readsExtras = readsExtras;
  }

  /** The connection breaks: what was on its way does not come. */
  break(): void {
    this.#telling = undefined;
  }

  answer(asked: RepairRequest): RepairAnswer {
    const goesOn = asked.goesOnFrom !== undefined && this.#telling !== undefined;
    this.heard = goesOn ? this.#telling!.nextRequest : read<RepairRequest>(encodeFrame(asked));
    assert.ok(!goesOn || this.heard.seen.covers(asked.seen), "the asker counts as seen what was not dealt with");
    const answered = answerRequest(this.#from, this.heard);
    const answer = this.#readsExtras ? { ...answered, extras: {} } : answered;
    if (!goesOn) return this.#begin(this.heard, answer);
    const told = this.#telling!.partFor(answer);
    if ("page" in told) {
      this.unasked++;
      return this.#hearing!.answerOf(finished(decodeEntriesSteps(finished(encodeEntriesSteps(told.page)))), asked.exchange);
    }
    if ("frame" in told) {
      this.frames++;
      return read<RepairAnswer>(encodeFrame(told.frame));
    }
    this.#telling = undefined;
    return read<RepairAnswer>(encodeFrame(told.last));
  }

  #begin(request: RepairRequest, answer: RepairAnswer): RepairAnswer {
    this.#telling = mayGoOn(request, answer) ? new PageSender(request, answer) : undefined;
    const first = read<RepairAnswer>(encodeFrame(answer));
    this.#hearing = new PageReader(first);
    return first;
  }
}

async function createFilled(name: string, keys = KEYS): Promise<Store> {
  const { store } = await openTestStore(name);
  for (let n = 0; n < keys; n++) store.put(`k${n}`, json(`${n}`), NOW);
  return store;
}

function pullOver(line: Line, pull: Pull, betweenPages: (page: number) => void = () => undefined): PullResult {
  for (let page = 0; ;) {
    const result = pull.isBusy ? pull.advance([]) : pull.onAnswer(line.answer(pull.request(++page)), NOW, []);
    if (result !== undefined) return result;
    betweenPages(page);
  }
}

test("one request brings all pages, and the last one tells all that the other side has seen", async (t) => {
  const [a, b] = [(await openTestStore("a")).store, await createFilled("b")];
  const line = new Line(b);
  const pull = new Pull(a, "delta", SMALL_PAGES, true);
  t.is(pullOver(line, pull), "joined");
  t.true(line.unasked >= 10, `${line.unasked} pages`);
  t.deepEqual(stateOf(a), stateOf(b));
});

test("whoever asks for the same again, or for something else, is not taken to go on", async (t) => {
  const [a, b] = [(await openTestStore("a")).store, await createFilled("b")];
  const pull = new Pull(a, "delta", SMALL_PAGES, true);
  const first = pull.request(1);
  t.is(first.goesOnFrom, undefined);
  pull.onAnswer(answerRequest(b, first), NOW, []);
  t.is(pull.request(2).goesOnFrom, 1);
  t.is(pull.request(3).goesOnFrom, undefined, "the second page did not come in time");
});

test("an answer that names what it wants, brings a sketch or only compares is one page", async (t) => {
  const b = await createFilled("b");
  const answer = answerRequest(b, PLAIN);
  t.true(mayGoOn(PLAIN, answer));
  t.false(mayGoOn({ ...PLAIN, wanted: b.context }, answer));
  t.false(mayGoOn({ ...PLAIN, sketch: new Uint8Array(12) }, answer));
  t.false(mayGoOn({ ...PLAIN, bytesMax: 0 }, answer));
  t.false(mayGoOn(PLAIN, answerRequest(b, { ...PLAIN, bytesMax: 100_000 })), "it is the last one");
});

test("when the answerer has lost something since the first page, it says so: entries without it must not look as if it had been removed", async (t) => {
  const b = await createFilled("b");
  const [lost] = b.read(`k${KEYS - 1}`);
  const first = answerRequest(b, PLAIN);
  const telling = new PageSender(PLAIN, first);
  t.true("page" in telling.partFor(answerRequest(b, telling.nextRequest)));
  b.context.remove(lost!.dot);
  const told = telling.partFor(answerRequest(b, telling.nextRequest));
  assert.ok("last" in told);
  t.false(absoluteOf(told.last.context, PLAIN.seen).has(lost!.dot));
  t.true(told.last.more);
});

test("the same of what was written after the first page, sent with a later one, and lost then", async (t) => {
  const b = await createFilled("b");
  const telling = new PageSender(PLAIN, answerRequest(b, PLAIN));
  const { dot } = b.put("k0", json("newer"), NOW);
  while (!telling.nextRequest.seen.has(dot)) {
    const told = telling.partFor(answerRequest(b, telling.nextRequest));
    if ("last" in told) return t.fail("the last page came before the new value");
    // So that there is always more.
    for (let n = 0; n < 5; n++) b.put(`more${n}`, json("1"), NOW);
  }
  b.context.remove(dot);
  for (let n = 1; n < 20; n++) b.put(`k${n}`, json("newest"), NOW);
  const answer = answerRequest(b, telling.nextRequest);
  t.true(answer.more);
  t.true("last" in telling.partFor(answer));
});

/** Anything that may happen between two pages. */
const happening = fc.record({
  type: fc.constantFrom(
    "put" as const,
    "put" as const,
    "remove" as const,
    "beside" as const,
    "beside" as const,
    "large" as const,
    "mine" as const,
    "break" as const,
  ),
  key: fc.nat({ max: KEYS }),
});

test("whatever happens between the pages, both end equal", async (t) => {
  let unasked = 0;
  let frames = 0;
  type Happenings = readonly { readonly type: string; readonly key: number }[];
  const run = async (before: Happenings, between: Happenings, answerBytesMax: number, readsExtras: boolean): Promise<void> => {
    // Of `c` come values beside those of `b`: keys with several siblings, of two incarnations, lie in two places of the order.
    const [a, b, c] = [(await openTestStore("a")).store, await createFilled("b"), (await openTestStore("c")).store];
    const line = new Line(b, readsExtras);
    const happen = ({ type, key }: (typeof before)[number]): void => {
      const name = `k${key}`;
      if (type === "put") b.put(name, json("newer"), NOW);
      else if (type === "remove") b.remove(name, undefined, NOW);
      else if (type === "mine") a.put(name, json("mine"), NOW);
      else if (type === "large") b.put(name, json("x".repeat(200)), NOW);
      else if (type === "break") line.break();
      else {
        c.put(name, json("beside"), NOW);
        b.merge(c.wireEntry(name, []), c.context, NOW);
      }
    };
    before.forEach(happen);
    const pull = new Pull(a, "delta", { ...PULL_OPTIONS, answerBytesMax }, false);
    let next = 0;
    const result = pullOver(line, pull, () => void (next < between.length && happen(between[next++]!)));
    assert.notEqual(result, "differs");
    unasked += line.unasked;
    frames += line.frames;
    for (let round = 0; round < 3; round++) for (const [by, from] of [[a, b], [b, a]] as const) pullToEnd(by, from); // prettier-ignore
    assert.deepEqual(contradictions(a), []);
    assert.deepEqual(stateOf(a), stateOf(b));
  };
  // In pages of some twenty entries one of two hundred bytes is large.
  const anyPages = fc.constantFrom(200, 1_400);
  const happenings = fc.array(happening, { maxLength: 40, size: "max" });
  await holdsAsync(t, fc.asyncProperty(happenings, happenings, anyPages, fc.boolean(), run), { numRuns: 150 });
  t.true(unasked > 300, `${unasked} pages came without being asked for`);
  t.true(frames > 30, `${frames} frames came between them`);
});

test("with the last page comes all that the other side has seen, whatever the asker has counted as seen meanwhile", async (t) => {
  const b = await createFilled("b");
  // With several identities the news of a page takes less than all that is known, and is what is told.
  for (const name of ["c", "d", "e"]) pullToEnd(b, await createFilled(name, 10));
  const line = new Line(b);
  let answer = line.answer(PLAIN);
  while (answer.more) answer = line.answer({ ...PLAIN, goesOnFrom: 1 });
  t.is(answer.context.from, "seen");
  t.true(absoluteOf(answer.context, PLAIN.seen).equals(b.context));
});
