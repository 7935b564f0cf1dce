/** A write lost to disk damage is no longer claimed, either as the cause of a removal or in a response that was already in progress. */
import test from "ava";
import { REPLICA_DEFAULTS } from "../../../lib/cluster/config.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { entryAt } from "../../../lib/core/data/layout.ts";
import type { RepairRequest } from "../../../lib/core/wire/message.ts";
import { absoluteOf } from "../../../lib/core/data/relative-context.ts";
import { Sketches } from "../../../lib/cluster/repair/sketches.ts";
import { RepairAnswers } from "../../../lib/cluster/repair/responder.ts";
import { Scrubber } from "../../../lib/cluster/replica/scrubber.ts";
import { at, START_MS as NOW } from "../../support/deterministic.ts";
import { damage, json, openTestStore } from "../../support/stores.ts";
import { related } from "../../support/explained.ts";

test("a lost write is not given as the cause of a removal", async (t) => {
  const { store, storage, persist } = await openTestStore("a");
  store.put("k", json("1"), NOW);
  const lost = store.put("k", json("2"), NOW).dot;
  await persist();
  t.deepEqual(store.recentRemovals.of("k")[0]?.by, [lost]);
  damage(storage, entryAt("k"), 99);
  const scrubber = new Scrubber(store, new Sketches(store), at(0));
  scrubber.begin("asked", at(0));
  for (let ms = 0; ms < 100 && scrubber.isRunning; ms++) scrubber.step(at(ms), () => []);
  t.false(...related(store.context, "has", lost));
  t.deepEqual(store.recentRemovals.of("k")[0]?.by, []);
});

test("a response in progress restarts when dots are lost", async (t) => {
  const { store } = await openTestStore("a");
  const [lost] = Array.from({ length: 50 }, (_, i) => store.put(`k${i}`, json("1"), NOW).dot);
  const answers = new RepairAnswers(store, new Sketches(store), { ...REPLICA_DEFAULTS, answerStepMax: 2 });
  const request: RepairRequest = { kind: "repair-request", exchange: 1, seen: new Context(), bytesMax: 1_000, count: 0, cells: 0 };
  t.is(answers.step(request), undefined);
  store.context.remove(lost!);
  answers.abandon();
  for (;;) {
    const answer = answers.step(request);
    if (answer === undefined) continue;
    if (!("context" in answer)) return t.fail(answer.message);
    t.true(answer.more);
    return t.false(...related(absoluteOf(answer.context, request.seen), "has", lost!));
  }
});
