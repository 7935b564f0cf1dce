/** The laws of the quorum, and of the list that the nodes pass on. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import type { Self } from "../../../lib/cluster/membership/ping-sender.ts";
import type { ElectionPeer } from "../../../lib/cluster/primary/peer.ts";
import { Voters } from "../../../lib/cluster/primary/voters/voters.ts";
import { blankRecord, type VoterList } from "../../../lib/core/interface/voters.ts";
import type { VoterState } from "../../../lib/core/wire/voter-state.ts";
import { holds } from "../../support/property.ts";

const namesOf = (list: VoterList) => list.seats.map(({ name }) => name);
const listWith = (term: number, epochs: readonly number[]): VoterList => ({
  term,
  seats: epochs.map((epoch, at) => ({ name: `n${at}`, epoch })),
});

function votersOf(list: VoterList, counts: boolean): Voters {
  const names = namesOf(list);
  const record = { ...blankRecord(names), list, admittedAs: counts ? "n0" : undefined };
  return new Voters({ name: "n0", instance: "instance" } as Self, { names, record });
}

function stateOf(name: string, list: VoterList, counts: boolean): VoterState {
  return { name, wanted: namesOf(list), list, counts, losses: 0, hasSpace: true, clockMs: 0, admissions: [] };
}

/** A peer may repeat a name, be outside the list, or have an earlier epoch. The current epoch is 2. */
const anyPeer = fc.record({
  seat: fc.integer({ min: 1, max: 5 }),
  epoch: fc.constantFrom(1, 2, 2),
  counts: fc.boolean(),
  value: fc.nat(5),
});

test("a value is agreed if a majority of the seats counts and has reached it, or if every seat has", async (t) => {
  const property = fc.property(fc.integer({ min: 1, max: 5 }), anyPeer, fc.array(anyPeer, { maxLength: 8 }), (size, own, others) => {
    const listAt = (epoch: number) => listWith(1, Array<number>(size).fill(epoch));
    const peers = others.map(({ seat, epoch, counts }) => ({ voter: stateOf(`n${seat}`, listAt(epoch), counts) }) as ElectionPeer);
    const agreed = votersOf(listAt(2), own.counts).agreedValue(own.value, peers, (peer) => others[peers.indexOf(peer)]!.value);
    for (let value = 0; value <= 5; value++) {
      const reached = [{ ...own, seat: 0, epoch: 2 }, ...others].filter((node) => node.seat < size && node.value >= value);
      const seats = (nodes: typeof reached) => new Set(nodes.map(({ seat }) => seat)).size;
      const hasMajority = 2 * seats(reached.filter(({ counts, epoch }) => counts && epoch === 2)) > size;
      assert.equal(agreed >= value, hasMajority || seats(reached) === size);
    }
  });
  await holds(t, property, { numRuns: 1_000 });
});

const anyList = fc
  .tuple(fc.integer({ min: 1, max: 3 }), fc.array(fc.nat(3), { minLength: 3, maxLength: 4 }))
  .map(([term, epochs]) => listWith(term, epochs));

test("lists merge in any order, and a voter counts only while its list and its epoch are the newest", async (t) => {
  const property = fc.property(anyList, fc.array(anyList, { maxLength: 4 }), (own, others) => {
    const merged = (first: VoterList, lists: readonly VoterList[]): Voters => {
      const voters = votersOf(first, true);
      for (const list of lists) voters.merge(stateOf("n1", list, true));
      return voters;
    };
    const { list, counts, revision } = merged(own, others);
    const reversed = [own, ...others].reverse();
    assert.deepEqual(merged(reversed[0]!, [...reversed, ...others]).list, list);
    assert.equal(
      counts,
      list!.term === own.term && list!.seats.length === own.seats.length && list!.seats[0]!.epoch === own.seats[0]!.epoch,
    );
    assert.equal(revision > 0, JSON.stringify(list) !== JSON.stringify(own), "each change is saved");
  });
  await holds(t, property, { numRuns: 1_000 });
});
