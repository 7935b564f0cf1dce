/** Each check accepts what the promise allows, and rejects the nearest history that it does not. */
import test from "ava";
import type { Step } from "../agree/linearizable.ts";
import { create, increment, read, remove, replace, write } from "../agree/steps.ts";
import { findContradiction, findLostJob, findLostWrite, findMiscount, findQueueContradiction } from "./checks.ts";
import type { LateCall, QueueCall } from "./checks.ts";
import { judge, type History } from "./late-merges.ts";

/** The calls run one after another. One without a reply has an unknown outcome. */
function timed(at: number, reply: string | undefined) {
  const [startMs, settledMs] = [1_000 * at, 1_000 * at + 1];
  return { text: `call ${at}`, startMs, settledMs, end: reply === undefined ? undefined : { ms: settledMs, reply } };
}

function callsOf(...calls: readonly (readonly [step: Step, reply?: string | undefined, ...parts: Step[]])[]): LateCall[] {
  return calls.map(([step, reply, ...parts], at) => ({
    ...timed(at, reply),
    step,
    merge: { parts: parts.length > 0 ? parts : [step], overwrites: step !== increment },
  }));
}

/** For example "call 0 late, call 2 harmful". */
function verdictOf(history: History): string {
  const { contradiction, merges } = judge(history);
  return contradiction === undefined
    ? merges.map(({ write: text, isHarmful }) => `${text} ${isHarmful ? "harmful" : "late"}`).join(", ")
    : "broken";
}

function judgeCalls(calls: readonly LateCall[], initial = ""): string {
  return verdictOf({ calls, findContradiction: (reachOf) => findContradiction(calls, initial, reachOf) });
}

function judgeQueue(text: string, moved: readonly string[] = []): string {
  const calls = queueOf(text);
  return verdictOf({ calls, findContradiction: (reachOf) => findQueueContradiction(calls, moved, reachOf) });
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
    t.is(findQueueContradiction(queueOf(allowed), []), undefined, allowed);
  for (const [broken, why] of [
    ["push a, pop a, move a", /job a was handed out twice/],
    ["push a ?, pop a, pop a", /job a was handed out twice/],
    ["push a, push b, pop b", /replied "b"/],
    ["push a, pop", /replied ""/],
    ["push a, pop a, list a", /replied "a"/],
    ["push a, push b, push c, pop ?, pop c", /replied "c"/],
  ] as const)
    t.regex(findQueueContradiction(queueOf(broken), []) ?? "allowed", why, broken);
});

test("a late merge is counted only if a reply needs it, and its write is named", (t) => {
  t.is(judgeCalls(callsOf([write("1")], [read, "1"])), "");
  t.is(judgeCalls(callsOf([write("1")], [read, ""])), "");
  t.is(judgeCalls(callsOf([write("1")], [write("2")], [read, ""], [read, "2"])), "call 1 late");
  t.is(judgeCalls(callsOf([increment], [increment, "1"], [increment, "3"])), "call 0 late");
  t.is(judgeCalls(callsOf([write("1")], [write("2"), "ok"], [remove, "ok"], [read, "1"])), "call 0 harmful");
  t.is(judgeCalls(callsOf([write("1")], [remove, "no"], [read, "1"])), "call 0 late");
});

test("an unanswered write excuses nothing but its own effect", (t) => {
  t.is(judgeCalls(callsOf([write("1"), "ok"], [write("2"), "ok"], [write("3")], [read, "1"])), "broken");
  t.is(judgeCalls(callsOf([write("1"), "ok"], [write("2")], [read, "2"], [read, "1"])), "broken");
  t.is(judgeCalls(callsOf([read, "1"], [write("1")])), "broken");
  t.is(judgeCalls(callsOf([increment], [increment, "1"], [increment, "4"])), "broken");
});

test("each key of a late write arrives once, in any order", (t) => {
  const half =
    (at: number): Step =>
    (state) => [state.split(",").with(at, "1").join(), "ok"];
  const both = [write("1,1"), undefined, half(0), half(1)] as const;
  t.is(judgeCalls(callsOf(both, [read, ",1"], [read, "1,1"]), ","), "call 0 late");
  t.is(judgeCalls(callsOf(both, [read, ",1"], [read, "1,"]), ","), "broken");
  t.is(judgeCalls(callsOf(both, [read, ",1"], [write("2,2"), "ok"], [read, "2,1"]), ","), "broken");
});

test("a late value that loses may fail a condition on the version, but none on the value", (t) => {
  const calls = callsOf([write("1")], [write("2"), "ok"], [replace("2", "3"), "no"], [read, "2"]);
  const versioned = calls.with(2, { ...calls[2]!, comparesVersions: true });
  t.deepEqual([judgeCalls(versioned), judgeCalls(versioned.slice(1)), judgeCalls(calls)], ["call 0 late", "broken", "broken"]);
});

test("a late push, pop or move explains one job", (t) => {
  t.is(judgeQueue("push a ?, push b, pop a, pop b"), "");
  t.is(judgeQueue("push a ?, push b, list b, list a+b"), "call 0 late");
  t.is(judgeQueue("push a ?, list a, list"), "broken");
  t.is(judgeQueue("push a, pop ?, list a, list"), "call 1 late");
  t.is(judgeQueue("push a, pop ?, push b, list a+b, list a"), "broken");
  t.is(judgeQueue("push a, move ?, list", ["a"]), "");
  t.is(judgeQueue("push a, move ?, pop a", ["a"]), "call 1 harmful");
  t.is(judgeQueue("push a, pop a, move ?", ["a"]), "broken");
  t.is(judgeQueue("push a, push b, move ?, pop a, move b", ["a", "b", "b"]), "broken");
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

test("equal unanswered writes are not tried in every combination", (t) => {
  const unanswered = Array.from({ length: 40 }, () => [increment] as const);
  t.is(findContradiction(callsOf(...unanswered, [read, "20"], [read, "40"]), "0"), undefined);
  t.regex(findContradiction(callsOf(...unanswered, [read, "20"], [read, "41"]), "0")!, /replied "41"/);
});
