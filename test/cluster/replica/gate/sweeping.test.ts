/** Sweeping keeps up with expiry, removes each value once per cluster, yields to clients, and respects backpressure from peers. */
import test from "ava";
import { REPLICA_DEFAULTS } from "../../../../lib/cluster/config.ts";
import { ClusterTime } from "../../../../lib/core/time/cluster-time.ts";
import { TRUST } from "../../../../lib/core/time/time-report.ts";
import { SWEEP_FOREIGN_AFTER_MS } from "../../../../lib/core/store/expiry.ts";
import type { Output } from "../../../../lib/core/interface/output.ts";
import { Replica } from "../../../../lib/cluster/replica/replica.ts";
import { at, createClock, createRandom } from "../../../support/deterministic.ts";
import {
  createDrivenCluster,
  createDrivenNode,
  createTestReplica,
  flushMicrotasks,
  meet,
  type DrivenNode,
} from "../../../support/driven-nodes.ts";
import { json, openTestStore } from "../../../support/stores.ts";
import { createMemoryNetwork } from "../../../support/memory-network.ts";
import { someOf } from "../../../support/explained.ts";
import { sweepAlone } from "../../../support/sweep.ts";

const TTL_MS = 2_000;
/** The sweep asks its peers this long after a deadline. */
const ASKED_AFTER_MS = 3_000;
const COUNT = 1_000;
const SLICE = 100;

const sessions = (count: number, prefix = "session") =>
  Array.from({ length: count }, (_, i) => ({ key: `${prefix}${i}`, value: Buffer.from("1"), ttlMs: TTL_MS }));

const sum = (counts: readonly number[]): number => counts.reduce((total, count) => total + count, 0);
const sweptIn = (outputs: readonly Output[]): number =>
  sum(outputs.map((output) => (output.type === "event" && output.event.kind === "swept" ? output.event.siblings : 0)));

/** As if the operator had forgotten all members, so that the sweep needs no proof. */
function withoutHolders({ members }: Replica): void {
  Object.defineProperty(members.contacts, "holders", { value: [] });
}

/** The values removed by each step of a replica that follows its own `continue`. */
function steps(replica: Replica, elapsedMs: number, onStep: () => unknown = () => undefined): number[] {
  const swept: number[] = [];
  for (let outputs = replica.step({ type: "tick" }, at(elapsedMs)); ; outputs = replica.step({ type: "continue" }, at(elapsedMs))) {
    swept.push(sweptIn(outputs));
    if (!outputs.some(({ type }) => type === "continue")) return swept;
    onStep();
  }
}

test("thousands of values that expire together are gone from all nodes after one tick, each removed only by its writer", async (t) => {
  const { nodes, tick } = await createDrivenCluster(["a", "b", "c"], { sweepMax: SLICE, pushKeysMax: COUNT + 1_000 });
  await Promise.all(nodes.map(({ kv }, i) => kv.write(sessions(COUNT, `of${i} `))));
  await untilAll(nodes, 3 * COUNT);
  await tick(TTL_MS + ASKED_AFTER_MS);
  await untilAll(nodes, 0);
  t.deepEqual(
    nodes.map(({ node }) => node.replica.store.keyCount),
    [0, 0, 0],
    "without another tick",
  );
  t.deepEqual(nodes.map(removedBy), [COUNT, COUNT, COUNT]);
  const isDropped = nodes.some(({ events }) => events.some(({ kind }) => kind === "push-dropped"));
  t.false(isDropped, "no peer's queue overflows");
});

test("each step removes a small slice, or twice as many values as were written since the last step", async (t) => {
  const replica = await createTestReplica("a", { sweepMax: SLICE });
  const put = (count: number, prefix: string, ttlMs: number) => {
    const operations = Array.from({ length: count }, (_, i) => ({
      key: `${prefix}${i}`,
      write: json("1", { expiresAtMs: at(ttlMs).wallMs }),
    }));
    do replica.step({ type: "write", ticket: 1, operations, copies: 1 }, at(0));
    while (replica.unfinishedWrite !== undefined);
  };
  put(COUNT, "x", 10);
  const quietly = steps(replica, 1_000);
  t.deepEqual([quietly.length, Math.max(...quietly)], [COUNT / SLICE + 2, SLICE]);
  put(COUNT, "y", 10);
  let round = 0;
  const busily = steps(replica, 2_000, () => round++ < 2 && put(SLICE, `${round} `, 1_000_000));
  t.deepEqual(busily.slice(0, 4), [SLICE, 2 * SLICE, 2 * SLICE, SLICE]);
  t.is(replica.store.keyCount, 2 * SLICE);
});

test("a sweep goes on past values that were deleted after it had read their rows", async (t) => {
  const replica = await createTestReplica("a", { sweepMax: SLICE });
  const keys = Array.from({ length: COUNT }, (_, i) => `x${i}`);
  const operations = keys.map((key, i) => ({ key, write: json("1", { expiresAtMs: at(10 + i).wallMs }) }));
  do replica.step({ type: "write", ticket: 1, operations, copies: 1 }, at(0));
  while (replica.unfinishedWrite !== undefined);
  const deleteMiddle = () => keys.slice(SLICE, -SLICE).map((key) => replica.store.remove(key, undefined, at(2_000).wallMs));
  t.is(sum(steps(replica, 2_000, deleteMiddle)), 2 * SLICE);
  t.is(replica.store.keyCount, 0);
});

test("while a peer accepts no pushes, sweeping is limited to one slice per tick plus twice the write rate", async (t) => {
  const held = await createDrivenNode("a", { peers: ["b"], sweepMax: SLICE, pushKeysMax: 10 * SLICE });
  meet(held, "b");
  const { replica } = held.node;
  withoutHolders(replica);
  // Nothing is queued while no peer is up.
  const operations = Array.from({ length: COUNT }, (_, i) => ({ key: `x${i}`, write: json("1", { expiresAtMs: at(10).wallMs }) }));
  do replica.step({ type: "write", ticket: 1, operations, copies: 1, local: true }, at(0));
  while (replica.unfinishedWrite !== undefined);
  t.is(sum(steps(replica, 1_000)), 5 * SLICE, "until the queue is half full");
  t.deepEqual(steps(replica, 2_000), [SLICE]);
  const more = { key: "y", write: json("1") };
  const outputs = replica.step({ type: "write", ticket: 2, operations: [more, { ...more, key: "z" }], copies: 1 }, at(2_000));
  t.true(...someOf(outputs, ({ type }) => type === "continue"));
  t.is(sweptIn(replica.step({ type: "continue" }, at(2_000))), 4);
});

test("a value whose writer is gone and forgotten is removed an hour later, by the first node to check", async (t) => {
  const [clock, network, names] = [createClock(), createMemoryNetwork(), ["a", "b", "c"]];
  const nodes = await Promise.all(names.map((name) => createDrivenNode(name, { peers: names, clock, network, sweepMax: SLICE })));
  const [a, b, c] = nodes as [DrivenNode, DrivenNode, DrivenNode];
  for (const { node } of nodes) node.tick();
  await flushMicrotasks();
  await a.kv.write(sessions(COUNT));
  await untilAll([b, c], COUNT);
  network.detach("a");
  await a.node.stop();
  for (const { node } of [b, c]) withoutHolders(node.replica);
  clock.advance(TTL_MS + SWEEP_FOREIGN_AFTER_MS);
  b.node.tick();
  await untilAll([b, c], 0);
  c.node.tick();
  t.deepEqual([removedBy(b), removedBy(c)], [COUNT, 0]);
});

test("a node that starts with its clock ahead removes nothing early, even in the batch in which it learns the cluster time", async (t) => {
  const { store } = await openTestStore("a");
  store.put("k", json("1", { expiresAtMs: at(60_000).wallMs }), at(0).wallMs);
  const ahead = { wallMs: at(3_600_000).wallMs, monotonicMs: 0 };
  const boot = () => ({ id: "boot", uptimeMs: 0, countedMs: 0 });
  const time = new ClusterTime({ now: ahead, boot, saved: undefined, stampMs: 0, isEmpty: false });
  const replica = new Replica(store, { ...REPLICA_DEFAULTS, peers: ["b"], name: "a", address: "a" }, createRandom(1), ahead, time);
  withoutHolders(replica);
  const turnBegan = time.read(ahead);
  const ms = at(0).wallMs;
  time.onReport({ id: "b" }, { ms, clockMs: ms, guessMs: ms, errorMs: 0, ageMs: 600_000, trust: TRUST.sure }, 0, 0);
  t.is(sweptIn(replica.step({ type: "tick" }, turnBegan)), 0);
  t.is(sweptIn(replica.step({ type: "tick" }, at(61_000))), 1);
});

test("after its time has gone back, a primary still removes the values of other writers at their deadline", async (t) => {
  const [{ store }, { store: other }] = [await openTestStore("a"), await openTestStore("b")];
  const sweep = (ms: number) => sweepAlone(store, at(ms).wallMs).length;
  store.foreignRows.rewind();
  t.deepEqual([sweep(7_200_000), sweep(0)], [0, 0]);
  const { entry } = other.put("k", json("1", { expiresAtMs: at(60_000).wallMs }), at(0).wallMs);
  store.merge(entry, other.context, at(0).wallMs);
  t.deepEqual([sweep(59_000), sweep(61_000)], [0, 1]);
});

const removedBy = ({ events }: DrivenNode): number => sum(events.map((event) => (event.kind === "swept" ? event.siblings : 0)));

async function untilAll(nodes: readonly DrivenNode[], keys: number): Promise<void> {
  for (let rounds = 0; rounds < 1_000 && nodes.some(({ node }) => node.replica.store.keyCount !== keys); rounds++) await flushMicrotasks();
}
