/** Multi-step repair responses: each request has its own state, and their number is limited. */
import test from "ava";
import { Context } from "../../../lib/core/data/context.ts";
import { ConcordError } from "../../../lib/core/errors.ts";
import type { RepairAnswer, RepairRequest } from "../../../lib/core/wire/message.ts";
import { Sketches } from "../../../lib/cluster/repair/sketches.ts";
import { RepairAnswers } from "../../../lib/cluster/repair/responder.ts";
import { START_MS } from "../../support/deterministic.ts";
import { json, openTestStore } from "../../support/stores.ts";
import { PULL_OPTIONS } from "../../support/world.ts";
import { compared } from "../../support/explained.ts";

const KEYS = 30;

const requestOf = (exchange: number): RepairRequest => ({
  kind: "repair-request",
  exchange,
  seen: new Context(),
  bytesMax: 1_000_000,
  count: 0,
  cells: 0,
});

async function createAnswers(): Promise<RepairAnswers> {
  const { store } = await openTestStore("a");
  for (let n = 0; n < KEYS; n++) store.put(`k${n}`, json("1"), START_MS);
  return new RepairAnswers(store, new Sketches(store), { ...PULL_OPTIONS, answerStepMax: 10 });
}

function finished(answers: RepairAnswers, request: RepairRequest): RepairAnswer {
  for (;;) {
    const answer = answers.step(request);
    if (answer instanceof ConcordError) throw answer;
    if (answer !== undefined) return answer;
  }
}

test("interleaved requests get separate responses", async (t) => {
  const answers = await createAnswers();
  const [one, other] = [requestOf(1), requestOf(2)];
  t.is(answers.step(one), undefined);
  t.deepEqual([answers.hasBegun(one), answers.hasBegun(other)], [true, false]);
  t.is(answers.step(other), undefined);
  for (const request of [one, other]) {
    const { exchange, entries, more } = finished(answers, request);
    t.deepEqual([exchange, entries.length, more], [request.exchange, KEYS, false]);
    t.false(answers.hasBegun(request));
  }
});

test("the fifth concurrent request gets a single-step response", async (t) => {
  const answers = await createAnswers();
  const first = [1, 2, 3, 4].map(requestOf);
  for (const request of first) t.is(answers.step(request), undefined);
  const fifth = answers.step(requestOf(5)) as RepairAnswer;
  t.true(fifth.more);
  t.true(...compared(fifth.entries.length, ">", 0));
  t.true(...compared(fifth.entries.length, "<=", 10));
  for (const request of first) t.is(finished(answers, request).entries.length, KEYS);
  t.is(answers.step(requestOf(6)), undefined, "a multi-step slot is free again");
});
