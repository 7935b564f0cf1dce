/** A comparison describes the state when the response arrived, despite later writes, and leaves no listener behind. */
import test from "ava";
import { REPLICA_DEFAULTS } from "../../../lib/cluster/config.ts";
import type { RepairRequest } from "../../../lib/core/wire/message.ts";
import type { Comparison } from "../../../lib/core/interface/status.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { Comparer } from "../../../lib/cluster/repair/comparer.ts";
import { Sketches } from "../../../lib/cluster/repair/sketches.ts";
import { at, START_MS } from "../../support/deterministic.ts";
import { json, openTestStore } from "../../support/stores.ts";
import { pullToEnd } from "../../support/world.ts";
import { answerRequest } from "../../support/repair-answer.ts";

async function createPair(): Promise<readonly [mine: Store, theirs: Store]> {
  const [mine, theirs] = [(await openTestStore("a")).store, (await openTestStore("b")).store];
  for (let n = 0; n < 50; n++) theirs.put(`k${n}`, json("1"), START_MS);
  pullToEnd(mine, theirs);
  theirs.put("new", json("2"), START_MS);
  return [mine, theirs];
}

/** Starts a comparison and delivers the response. `ask` is its request. */
function begin(mine: Store, theirs: Store) {
  let exchange = 0;
  const comparer = new Comparer(mine, new Sketches(mine), REPLICA_DEFAULTS, () => ++exchange);
  const [sent] = comparer.start("b", 1, at(0));
  const request = (sent as Extract<Output, { type: "send" }>).message as RepairRequest;
  const answer = answerRequest(theirs, request, new Sketches(theirs), REPLICA_DEFAULTS);
  return { comparer, answer };
}

/** `theirs` responds to any further requests. */
function finish(comparer: Comparer, theirs: Store, sendsNames = true): unknown {
  const ended = (outputs: readonly Output[]): unknown => {
    for (const output of outputs) {
      if (output.type === "event" && output.event.kind === "compared") return output.event.comparison;
      if (output.type !== "send") continue;
      const request = output.message as RepairRequest;
      if (!sendsNames && request.wanted !== undefined) return ended(comparer.onTick(at(REPLICA_DEFAULTS.answerTimeoutMs)));
      return ended(comparer.onAnswer(answerRequest(theirs, request, new Sketches(theirs), REPLICA_DEFAULTS), at(0)) ?? []);
    }
    return undefined;
  };
  for (;;) {
    const outputs = comparer.step(at(0));
    if (outputs === undefined) return "the comparison has ended";
    const comparison = ended(outputs);
    if (comparison !== undefined) return comparison;
  }
}

test("writes during decoding do not affect the result", async (t) => {
  const [mine, theirs] = await createPair();
  const { comparer, answer } = begin(mine, theirs);
  t.deepEqual(comparer.onAnswer(answer, at(0)), [{ type: "continue" }]);
  mine.put("mine", json("3"), START_MS);
  mine.merge(theirs.wireEntry("new", []), theirs.context, START_MS);
  const sides = { here: { receives: 1, removes: 0 }, peer: { receives: 0, removes: 0 } };
  t.like(finish(comparer, theirs), { atLeast: 1, atMost: 1, sides, keys: { here: { receives: ["new"], removes: [] } } });
  t.is(comparer.step(at(0)), undefined);
});

test("duplicate and unrelated responses are ignored, and no listener is left", async (t) => {
  const [mine, theirs] = await createPair();
  const { comparer, answer } = begin(mine, theirs);
  let listeners = 0;
  const listen = mine.listen.bind(mine);
  mine.listen = (listener) => {
    const stop = listen(listener);
    listeners++;
    return () => {
      listeners--;
      stop();
    };
  };
  comparer.onAnswer(answer, at(0));
  t.is(comparer.onAnswer(answer, at(0)), undefined);
  t.is(comparer.onAnswer({ ...answer, exchange: 0 }, at(0)), undefined);
  t.is(listeners, 1);
  t.like(finish(comparer, theirs), { atLeast: 1 });
  t.is(listeners, 0);
});

test("differing keys are named once, up to 100 per list, and the counts are reported even without the peer's names", async (t) => {
  const [mine, theirs] = await createPair();
  theirs.put("k1", json("2"), START_MS);
  theirs.remove("k2", undefined, START_MS);
  for (let n = 0; n < 120; n++) mine.put(`mine/${String(n).padStart(3, "0")}`, json("1"), START_MS);
  mine.put("k3", json("9"), START_MS);
  const first = begin(mine, theirs);
  first.comparer.onAnswer(first.answer, at(0));
  const { sides, keys } = finish(first.comparer, theirs) as Comparison;
  t.deepEqual(sides, { here: { receives: 2, removes: 2 }, peer: { receives: 121, removes: 1 } });
  t.deepEqual(keys?.here, { receives: ["k1", "new"], removes: ["k1", "k2"] });
  t.deepEqual([keys?.peer.receives.length, keys?.peer.receives[0], keys?.peer.removes], [100, "mine/000", ["k3"]]);
  const silent = begin(mine, theirs);
  silent.comparer.onAnswer(silent.answer, at(0));
  t.like(finish(silent.comparer, theirs, false), { sides, keys: undefined });
});
