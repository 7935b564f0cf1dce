/** The checkers of the agreement campaign, against written-out histories and against a search of all orders. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { holds } from "../../support/property.ts";
import { findLockViolation, findViolation, type Call, type Hold, type Step } from "./linearizable.ts";
import { create, increment, read, write } from "./steps.ts";

const call = (step: Step, startMs: number, ms?: number, reply = "ok"): Call => ({
  text: "call",
  step,
  startMs,
  end: ms === undefined ? undefined : { ms, reply },
});
const isLinearizable = (...calls: Call[]): boolean => findViolation(calls, "") === undefined;

test("a read may miss a concurrent write, but not a finished one, nor one that an earlier read has seen", (t) => {
  t.true(isLinearizable(call(write("a"), 0, 9), call(read, 1, 2, "")));
  t.false(isLinearizable(call(write("a"), 0, 1), call(read, 2, 3, "")));
  t.false(isLinearizable(call(write("a"), 0, 9), call(read, 1, 2, "a"), call(read, 3, 4, "")));
  t.false(isLinearizable(call(create("a"), 0, 9), call(create("b"), 0, 9)));
});

test("a call with an unknown outcome takes effect late or never, but not early and not twice", (t) => {
  t.true(isLinearizable(call(increment, 0), call(read, 1, 2, "")));
  t.true(isLinearizable(call(increment, 0), call(read, 1, 2, ""), call(read, 8, 9, "1")));
  t.false(isLinearizable(call(read, 1, 2, "1"), call(increment, 3)));
  t.false(isLinearizable(call(increment, 0), call(read, 1, 2, "2")));
});

function hasOrder(calls: readonly Call[], state: string): boolean {
  if (calls.every(({ end }) => end === undefined)) return true;
  return calls.some((first, at) => {
    const [next, reply] = first.step(state);
    const mayBeFirst = calls.every(({ end }) => end === undefined || end.ms >= first.startMs);
    return mayBeFirst && reply === (first.end?.reply ?? reply) && hasOrder(calls.toSpliced(at, 1), next);
  });
}

test("the checker agrees with a search of all orders", async (t) => {
  const steps: (readonly [Step, string])[] = [
    ...["", "1", "2"].flatMap((value) => [[read, value] as const, [write(value), "ok"] as const]),
    ...["1", "2", "3"].map((sum) => [increment, sum] as const),
    ...["ok", "no"].map((reply) => [create("1"), reply] as const),
  ];
  const anyCall = fc
    .tuple(fc.constantFrom(...steps), fc.nat(9), fc.option(fc.nat(6), { freq: 3 }))
    .map(([[step, reply], startMs, ms]) => call(step, startMs, ms === null ? undefined : startMs + ms, reply));
  const agrees = (calls: Call[]): void => assert.equal(isLinearizable(...calls), hasOrder(calls, ""));
  await holds(t, fc.property(fc.array(anyCall, { maxLength: 7, size: "max" }), agrees), { numRuns: 2_000 });
});

test("holders of a lock must not overlap, and their fencing numbers must grow", (t) => {
  const hold = (askedMs: number, untilMs: number, fence?: number): Hold => ({
    holder: "h",
    askedMs,
    grantedMs: askedMs + 1,
    untilMs,
    fence,
  });
  t.is(findLockViolation([hold(0, 5, 1), hold(4, 9), hold(8, 12, 2)]), undefined);
  t.regex(findLockViolation([hold(0, 5), hold(3, 9)])!, /both held/);
  t.regex(findLockViolation([hold(0, 5, 2), hold(6, 9, 1)])!, /followed/);
});
