/** Each check accepts what the promise allows, and rejects the nearest history that it does not. */
import test from "ava";
import type { Step } from "../agree/linearizable.ts";
import { create, increment, read, remove, write } from "../agree/steps.ts";
import { findContradiction, findLostJob, findLostWrite, findMiscount, findQueueContradiction } from "./checks.ts";
import type { LateCall, QueueCall } from "./checks.ts";

/** The calls run one after another. One without a reply has an unknown outcome. */
function timed(at: number, reply: string | undefined) {
  return { text: `call ${at}`, startMs: 2 * at, end: reply === undefined ? undefined : { ms: 2 * at + 1, reply } };
}

function callsOf(...calls: readonly (readonly [step: Step, reply?: string | undefined, late?: Step])[]): LateCall[] {
  return calls.map(([step, reply, late = step], at) => ({ ...timed(at, reply), step, late }));
}

/** For example "push a, pop a, pop ?, push b ?, list a+b". A question mark means no reply. */
function queueOf(text: string): QueueCall[] {
  return text.split(", ").map((call, at) => {
    const [does, word = "", mark] = call.split(" ") as [QueueCall["does"], string?, string?];
    if (does === "push") return { ...timed(at, mark === "?" ? undefined : "ok"), does, job: word };
    return { ...timed(at, word === "?" ? undefined : word.replaceAll("+", ",")), does, job: "" };
  });
}

test("a lost write, a repeated number, a second winner and a read that is taken back are contradictions", (t) => {
  t.is(findContradiction(callsOf([write("1"), "ok"], [read, "1"]), ""), undefined);
  t.regex(findContradiction(callsOf([write("1"), "ok"], [read, ""]), "")!, /call 1 replied ""/);
  t.regex(findContradiction(callsOf([increment, "1"], [increment], [increment, "1"]), "")!, /call 2 replied "1"/);
  t.regex(findContradiction(callsOf([create("1"), "ok"], [create("2"), "ok"]), "")!, /call 1 replied "ok"/);
  t.regex(findContradiction(callsOf([write("1")], [read, "1"], [read, ""]), "")!, /call 2 replied ""/);
});

test("only a call without a reply may arrive late, and only once", (t) => {
  const late = [create("1"), undefined, write("1")] as const;
  t.is(findContradiction(callsOf(late, [create("2"), "ok"], [read, "1"]), ""), undefined);
  t.truthy(findContradiction(callsOf([create("2"), "ok"], [create("1"), "no", write("1")], [read, "1"]), ""));
  t.truthy(findContradiction(callsOf(late, [read, "1"], [remove, "ok"], [read, "1"]), ""));
});

test("a queue hands out each job once and in order, apart from late pushes", (t) => {
  for (const allowed of [
    "push a, push b, list a+b, pop a, move b, pop",
    "push a, push b, pop ?, pop b",
    "push a, pop ?, pop a",
    "push a ?, push b, list b, list a+b, pop a, pop b",
  ])
    t.is(findQueueContradiction(queueOf(allowed)), undefined, allowed);
  for (const [broken, why] of [
    ["push a, pop a, move a", /job a was handed out twice/],
    ["push a ?, pop a, pop a", /job a was handed out twice/],
    ["push a, push b, pop b", /replied "b"/],
    ["push a, pop", /replied ""/],
    ["push a, pop a, list a", /replied "a"/],
    ["push a, push b, push c, pop ?, pop c", /replied "c"/],
  ] as const)
    t.regex(findQueueContradiction(queueOf(broken)) ?? "allowed", why, broken);
});

test("after a split a job may run twice, but none is lost, torn or invented", (t) => {
  const check = (text: string, waiting: string[] = [], moved: string[] = []) => findLostJob(queueOf(text), { waiting, moved }) ?? "allowed";
  t.is(check("push a, push b, push c, pop a, pop a, move b", ["c"], ["b"]), "allowed");
  t.is(check("push a, push b ?, pop ?"), "allowed");
  t.regex(check("push a, push b, pop ?"), /jobs a,b are gone/);
  t.regex(check("push a, move ?"), /jobs a are gone/);
  t.regex(check("push a, move a"), /not in the second list/);
  t.regex(check("push a", ["a", "b"]), /job b exists/);
});

test("a merge keeps every acknowledged addition and increment, and no refused one", (t) => {
  const tally = { acknowledged: ["a", "b"], unknown: ["c"] };
  t.deepEqual([findLostWrite(tally, ["a", "b"]), findLostWrite(tally, ["a", "b", "c"])], [undefined, undefined]);
  t.regex(findLostWrite(tally, ["a", "c"])!, /1 of 2 acknowledged writes are lost: b/);
  t.regex(findLostWrite(tally, ["a", "b", "d"])!, /the write d was refused/);
  const increments = callsOf([increment, "1"], [increment, "1"], [increment]);
  t.deepEqual(
    [1, 2, 3, 4].filter((total) => findMiscount(increments, total) === undefined),
    [2, 3],
  );
});
