/** With one history, a repair alone does not admit a voter: pushes may overtake it, and leave the copy without a point. */
import test from "ava";
import type { Self } from "../../../lib/cluster/membership/ping-sender.ts";
import { Admissions } from "../../../lib/cluster/primary/voters/admissions.ts";
import type { LeaderState } from "../../../lib/cluster/primary/leader-state.ts";
import type { ElectionPeer } from "../../../lib/cluster/primary/peer.ts";
import { Voters } from "../../../lib/cluster/primary/voters/voters.ts";
import type { Pusher } from "../../../lib/cluster/push/pusher.ts";
import { blankRecord, listOf } from "../../../lib/core/interface/voters.ts";

const NAMES = ["a", "b", "c"];

test("a voter is admitted with a point of this claim, at or after the position where its admission began", (t) => {
  const self = { name: "a", instance: "a" } as Self;
  const voters = new Voters(self, {
    names: NAMES,
    record: { ...blankRecord(NAMES), list: { ...listOf(NAMES, 1), hasOneHistory: true }, admittedAs: "a" },
  });
  const leader = { claim: { term: 2, id: "a" }, isFollowing: () => true, confirmedBy: () => 5 } as unknown as LeaderState;
  const pusher = { position: 7, requireRepair: () => undefined };
  const admissions = new Admissions(self, voters, leader, pusher as unknown as Pusher);
  const peerOf = (name: string, point: object | undefined) =>
    ({ member: {}, state: { instance: name }, voter: { name, list: voters.list, counts: name === "b", losses: 0 }, point }) as ElectionPeer;
  const admits = (point: object | undefined): boolean => {
    admissions.review([peerOf("b", undefined), peerOf("c", point)], 0);
    return admissions.granted.length > 0;
  };
  admits(undefined);
  pusher.position = 9;
  const points = [undefined, { term: 1, id: "a", position: 8 }, { term: 2, id: "a", position: 6 }, { term: 2, id: "a", position: 7 }];
  t.deepEqual(points.map(admits), [false, false, false, true]);
});

test("a full machine that another has replaced is released, though it is never admitted", (t) => {
  const self = { name: "a", instance: "a" } as Self;
  const voters = new Voters(self, {
    names: NAMES,
    record: { ...blankRecord(NAMES), list: { ...listOf(NAMES, 1), hasOneHistory: true }, admittedAs: "a" },
  });
  const leader = { claim: { term: 2, id: "a" }, isFollowing: () => true, confirmedBy: () => 5 } as unknown as LeaderState;
  const admissions = new Admissions(self, voters, leader, { position: 7 } as Pusher);
  const peerOf = (name: string, instance = name) => {
    const counts = instance === name;
    return { state: { instance }, voter: { name, list: voters.list, counts, losses: 0 }, copy: { needsRoom: !counts } } as ElectionPeer;
  };
  admissions.review([peerOf("b"), peerOf("c"), peerOf("c", "old c")], 0);
  t.deepEqual(admissions.released, ["old c"]);
  admissions.review([peerOf("b"), peerOf("c"), peerOf("a", "old a")], 0);
  t.deepEqual(admissions.released, ["old a"]);
});
