/** The pure decisions of an etcd group: who founds it, and which member is added, promoted or removed next. */
import test from "ava";
import * as fc from "fast-check";
import { nextGroupChange, type GroupSituation } from "../../../lib/agree/member/group-change.ts";
import { nextOwnStep, rosterOf, type OwnSituation } from "../../../lib/agree/member/own-step.ts";
import { parseReport, type GroupMember, type MemberReport, type AgreementPeer } from "../../../lib/agree/member/report.ts";
import { upkeepFor } from "../../../lib/agree/member/upkeep.ts";
import { holds } from "../../support/property.ts";

const GROUP = { id: "g1", replaces: [] };
const urlOf = (n: number): string => `https://127.0.0.1:${7000 + n}`;

function report(n: number, more: Partial<MemberReport> = {}): MemberReport {
  const identity = { name: `n${n}-a`, peerUrl: urlOf(n), address: `http://node${n}` };
  return { ...identity, group: GROUP, voters: 3, state: "serving", isLeaving: false, mayFound: true, ...more };
}

const groupMember = (n: number, more: Partial<GroupMember> = {}): GroupMember => ({
  id: `${n}`,
  name: `n${n}-a`,
  peerUrl: urlOf(n),
  isLearner: false,
  ...more,
});
const peer = (member: MemberReport, isUp = true): AgreementPeer => ({
  id: member.name.slice(0, -2),
  name: member.name,
  isUp,
  report: { member },
});
const fresh = (n: number, more: Partial<MemberReport> = {}) =>
  report(n, { group: undefined, state: "empty", voters: 0, roster: "r", ...more });

function step(own: MemberReport, peers: readonly AgreementPeer[], more: Partial<OwnSituation> = {}) {
  return nextOwnStep({
    report: own,
    peers,
    isFounding: false,
    isExpected: false,
    hasMoved: false,
    fault: undefined,
    leaderlessMs: 0,
    ...more,
  });
}

function change(members: readonly GroupMember[], others: readonly MemberReport[], more: Partial<GroupSituation> = {}): string | undefined {
  const next = nextGroupChange({ own: report(1), members, others, goneIds: new Set(), learnerMs: 0, failedUrls: [], ...more });
  return next && `${next.kind} ${next.kind === "add" ? next.peerUrl.at(-1) : next.member.id}`;
}

test("a group is founded only by the lowest address, when every node has answered alike", (t) => {
  t.is(step(fresh(1), []).kind, "found");
  t.is(step(fresh(1), [peer(fresh(2))]).kind, "found");
  t.is(step(fresh(2), [peer(fresh(1, { mayFound: false }))]).kind, "found");
  t.is(step(fresh(2), [peer(fresh(1))]).kind, "wait");
  t.is(step(fresh(1, { mayFound: false }), []).kind, "wait");
  t.is(step(fresh(1), [peer(fresh(2, { roster: "other" }))]).kind, "wait");
  t.is(step(fresh(1), [], { isExpected: true }).kind, "wait");
  t.regex(JSON.stringify(step(fresh(1), [peer(fresh(2), false)])), /wait.*Start n2/);
  t.regex(JSON.stringify(step(fresh(1), [{ ...peer(fresh(2)), report: {} }])), /wait.*Restart n2/);
  t.regex(JSON.stringify(step(fresh(1), [{ ...peer(fresh(2)), report: { prefixes: {} } }])), /wait.*being formed, and waits for n2/);
  t.deepEqual(step(fresh(1), [peer(report(2))]), { kind: "adopt", group: GROUP });
});

test("a node that remembers a group never founds another", (t) => {
  t.is(step(report(1, { state: "empty" }), []).kind, "wait");
  t.is(step(report(1, { state: "stopped" }), [], { fault: "removed" }).kind, "discard");
  t.is(step(report(1, { state: "empty" }), [], { isFounding: true }).kind, "found");
});

test("nodes with different peer lists and late reports found exactly one group", async (t) => {
  const node = fc.nat({ max: 4 });
  const events = fc.array(fc.record({ from: node, to: node, age: fc.nat({ max: 3 }) }), { minLength: 40, maxLength: 150 });
  // Each node but the first lists an earlier one, and the order of the addresses is arbitrary.
  const lists = fc.tuple(...[1, 2, 3, 4].map((n) => fc.uniqueArray(fc.nat({ max: n - 1 }), { minLength: 1 })));
  const property = fc.property(lists, fc.shuffledSubarray([0, 1, 2, 3, 4], { minLength: 5 }), events, (listed, ranks, schedule) => {
    const known = [[], ...listed].map((list) => new Map<number, MemberReport | undefined>(list.map((other) => [other, undefined])));
    const sent = known.map((): MemberReport[] => []);
    const groups = known.map((): MemberReport["group"] => undefined);
    let founded = 0;
    const round = (n: number): void => {
      const peers = [...known[n]!].map(([id, member]) => ({ id: `${id}`, name: `${id}`, isUp: member !== undefined, report: { member } }));
      const own = fresh(n, { address: `http://${ranks[n]}`, group: groups[n], roster: rosterOf(`${n}`, peers) });
      const next = step(own, peers);
      if (next.kind === "found") groups[n] = { id: `g${++founded}`, replaces: [] };
      if (next.kind === "adopt") groups[n] = next.group;
      sent[n]!.push({ ...own, group: groups[n] });
    };
    const deliver = ({ from, to, age }: { from: number; to: number; age: number }): void => {
      round(from);
      if (from === to || !(known[from]!.has(to) || known[to]!.has(from))) return;
      known[to]!.set(from, sent[from]![Math.max(0, sent[from]!.length - 1 - age)]);
      for (const other of known[from]!.keys()) if (other !== to && !known[to]!.has(other)) known[to]!.set(other, undefined);
    };
    for (const event of schedule) deliver(event);
    for (let i = 0; i < 250; i++) deliver({ from: i % 5, to: Math.floor(i / 5) % 5, age: 0 });
    return founded === 1 && groups.every((group) => group?.id === "g1");
  });
  await holds(t, property, { numRuns: 100 });
});

test("a node joins only as the learner that waits at its address, and otherwise uses a relay", (t) => {
  const own = report(4, { state: "empty" });
  const members = [groupMember(1), groupMember(4, { name: "", isLearner: true })];
  t.deepEqual(step(own, [peer(report(1, { members }))]), { kind: "join", members });
  t.is(step(own, [peer(report(1, { members: [groupMember(1), groupMember(4)] }))]).kind, "wait");
  t.is(step(own, [peer(report(1, { members, group: { id: "g2", replaces: [] } }))]).kind, "wait");
  t.is(step({ ...own, isLeaving: true }, [peer(report(1, { members }))]).kind, "wait");
  t.deepEqual(step(own, [peer(report(1, { voters: 7, relay: urlOf(9) }))]), { kind: "relay", urls: [urlOf(9)] });
});

test("data is set aside only when the group shows that it lives on without it", (t) => {
  const own = report(2, { state: "stopped" });
  const leaderOf = (...members: GroupMember[]) => [peer(report(1, { members }))];
  t.is(step(own, [peer(report(1))], { fault: "damaged" }).kind, "run");
  t.is(step(own, leaderOf(groupMember(1), groupMember(2)), { fault: "damaged" }).kind, "discard");
  t.is(step(own, leaderOf(groupMember(1))).kind, "run");
  t.is(step(own, leaderOf(groupMember(1), groupMember(2)), { leaderlessMs: 60_000 }).kind, "run");
  t.is(step(own, leaderOf(groupMember(1)), { leaderlessMs: 60_000 }).kind, "discard");
  t.is(step(own, [], { hasMoved: true }).kind, "wait");
  t.is(step(own, [peer(report(1))], { hasMoved: true }).kind, "run");
  t.is(step(own, [peer(report(3, { name: own.name }))], { hasMoved: true }).kind, "discard");
  const recovered = { id: "g2", replaces: ["g1"] };
  t.deepEqual(step(own, [peer(report(1, { group: recovered }))]), { kind: "adopt", group: recovered });
  t.is(step(report(1, { group: recovered }), [peer(own)]).kind, "run");
});

test("of two groups, only a lone one without keys gives way", (t) => {
  const lone = (n: number, hasKeys?: boolean) => report(n, { group: { id: `h${n}`, replaces: [] }, voters: 1, hasKeys });
  const outcome = (a: MemberReport, b: MemberReport) => [step(a, [peer(b)]).kind, step(b, [peer(a)]).kind].join();
  t.is(outcome(lone(1, false), lone(2, false)), "run,adopt");
  t.is(outcome(lone(1, false), lone(2, true)), "adopt,run");
  t.is(outcome(lone(1, true), lone(2, true)), "run,run");
  t.is(outcome(lone(1), lone(2, false)), "run,run");
  t.is(outcome(lone(1, false), report(2)), "adopt,run");
  t.is(outcome(lone(1, true), report(2)), "wait,run");
});

test("the leader adds one learner at a time, promotes it, and drops one that is stuck", (t) => {
  const waiting = [2, 3].map((n) => report(n, { state: "empty" }));
  const unstarted = [groupMember(1), groupMember(2, { name: "", isLearner: true })];
  t.is(change([groupMember(1)], waiting), "add 2");
  t.is(change(unstarted, waiting), undefined);
  t.is(change(unstarted, waiting, { learnerMs: 11_000 }), "remove 2");
  t.is(change(unstarted, [report(2, { state: "running" })], { learnerMs: 11_000 }), undefined);
  t.is(change([groupMember(1)], waiting, { failedUrls: [urlOf(2)] }), "add 3");
  t.is(change([groupMember(1), groupMember(2, { isLearner: true })], [report(2)]), "promote 2");
  const seven = [1, 2, 3, 4, 5, 6, 7].map((n) => groupMember(n));
  t.is(change(seven, [report(8, { state: "empty" })]), undefined);
});

test("a voter is removed only when it leaves, is forgotten, or returns without data", (t) => {
  const three = [groupMember(1), groupMember(2), groupMember(3)];
  t.is(change(three, [report(2)]), undefined);
  t.is(change(three, [report(2)], { goneIds: new Set(["n3"]) }), "remove 3");
  t.is(change(three, [report(2), report(3)], { goneIds: new Set(["n3"]) }), undefined);
  t.is(change(three, [report(2, { evicts: ["3"] })]), "remove 3");
  t.is(change(three, [report(2), report(3, { name: "n9-a", state: "empty" })]), "remove 3");
  t.is(change(three, [report(2), report(9, { name: "n3-b", state: "empty" })]), "remove 3");
  // A report from before the member started.
  t.is(change(three, [report(2), report(3, { state: "empty" })]), undefined);
});

test("a leave never costs the majority", (t) => {
  const three = [groupMember(1), groupMember(2), groupMember(3)];
  const own = report(1, { isLeaving: true });
  t.is(change(three, [report(2), report(3, { isLeaving: true })]), "remove 3");
  t.is(change(three, [report(3, { isLeaving: true })]), undefined);
  t.is(change(three, [report(2), report(3)], { own }), "hand-over 2");
  t.is(change(three, [report(2)], { own }), undefined);
  t.is(change([groupMember(1)], [], { own }), undefined);
});

test("a report that could change etcd's command line is ignored", (t) => {
  const parsed = (member: object) => parseReport(JSON.stringify({ member })).member;
  t.deepEqual(parsed(report(1, { members: [groupMember(1)] })), report(1, { members: [groupMember(1)] }));
  t.is(parsed(report(1, { peerUrl: `${urlOf(1)},x=${urlOf(2)}` })), undefined);
  t.is(parsed(report(1, { members: [groupMember(1, { name: "a=b" })] })), undefined);
  for (const text of ["null", "{", '{"member":7}']) t.is(parseReport(text).member, undefined);
});

test("history is compacted by the leader, and the alarm is cleared only when there is space", (t) => {
  const due = (fileBytes: number, usedBytes: number, hasAlarm: boolean, isLeader = true): string => {
    const steps = upkeepFor({ fileBytes, usedBytes, baseBytes: 10, quotaBytes: 100, isLeader, hasAlarm });
    return Object.entries(steps)
      .flatMap(([name, isDue]) => (isDue ? name : []))
      .join();
  };
  t.deepEqual(
    [
      due(20, 15, false),
      due(30, 30, false),
      due(30, 30, false, false),
      due(60, 10, false),
      due(100, 100, true),
      due(100, 10, true, false),
      due(10, 10, true, false),
    ],
    ["", "compact", "", "defragment", "compact", "defragment", "disarm"],
  );
});
