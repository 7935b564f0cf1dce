/** Long tasks run in slices: the driver yields after each slice, keeps deciding during a disk write, and limits the size of a batch. */
import test from "ava";
import { REPLICA_DEFAULTS } from "../../../lib/cluster/config.ts";
import { Context } from "../../../lib/core/data/context.ts";
import type { Message, RepairAnswer, RepairRequest } from "../../../lib/core/wire/message.ts";
import type { Output } from "../../../lib/core/interface/output.ts";
import { Node } from "../../../lib/cluster/node/node.ts";
import { Replica } from "../../../lib/cluster/replica/replica.ts";
import { at, createClock, createRandom, START_MS, type ManualClock } from "../../support/deterministic.ts";
import { createHeldStorage, entriesOf, flushMicrotasks, type HeldStorage } from "../../support/driven-nodes.ts";
import { json, openTestStore } from "../../support/stores.ts";
import { exchanged } from "../../support/world.ts";

const NOW = START_MS;

const REQUEST: RepairRequest = { kind: "repair-request", exchange: 1, seen: new Context(), bytesMax: 1000, count: 0, cells: 0 };

interface Bench {
  readonly node: Node;
  readonly storage: HeldStorage;
  readonly sent: Message[];
  readonly deferred: (() => void)[];
  readonly clock: ManualClock;
}

/** A node whose loop and disk advance only when the test says so. */
async function createBench(keys: number): Promise<Bench> {
  const storage = createHeldStorage();
  const { store, persist } = await openTestStore("a");
  for (let n = 0; n < keys; n++) store.put(`k${n}`, json("1"), NOW);
  await persist();
  const options = {
    ...REPLICA_DEFAULTS,
    firstStepEntries: REPLICA_DEFAULTS.stepEntriesMax,
    jitterMs: 0,
    peers: ["b"],
    name: "a",
    address: "a",
  };
  const replica = new Replica(store, options, createRandom(1), at(0));
  const sent: Message[] = [];
  const deferred: (() => void)[] = [];
  const transport = { send: (_to: string, message: Message) => void sent.push(message) };
  const clock = createClock();
  const node = new Node({ replica, storage, clock, defer: (work) => void deferred.push(work) }, { transport });
  return { node, storage, sent, deferred, clock };
}

/** One iteration of the event loop. */
function iterate({ deferred }: Bench): void {
  for (const one of deferred.splice(0)) one();
}

test("two peers that ask for a page each are answered in separate iterations", async (t) => {
  const bench = await createBench(10);
  await bench.storage.stopHolding();
  const answered: string[] = [];
  for (const peer of ["b", "c"]) bench.node.receive(peer, REQUEST, () => void answered.push(peer));
  const rounds: string[][] = [];
  while (bench.deferred.length > 0) {
    iterate(bench);
    await flushMicrotasks();
    rounds.push(answered.splice(0));
  }
  t.deepEqual(
    rounds.filter((names) => names.length > 0),
    [["b"], ["c"]],
  );
});

test("page requests that arrive together are not answered synchronously", async (t) => {
  const bench = await createBench(10);
  await bench.storage.stopHolding();
  const answered: string[] = [];
  for (const peer of ["b", "c", "d", "e"]) {
    bench.node.receive(peer, REQUEST, () => void answered.push(peer));
    bench.clock.advance(10);
  }
  await flushMicrotasks();
  t.true(answered.length <= 1, answered.join());
  while (bench.deferred.length > 0) {
    iterate(bench);
    await flushMicrotasks();
  }
  t.deepEqual(answered, ["b", "c", "d", "e"]);
});

test("the driver yields after a tick, because a tick advances a scrub", async (t) => {
  const bench = await createBench(10);
  await bench.storage.stopHolding();
  const answered: string[] = [];
  bench.node.tick();
  bench.node.receive("b", REQUEST, () => void answered.push("b"));
  const before = bench.sent.length;
  iterate(bench);
  await flushMicrotasks();
  t.deepEqual([bench.sent.length - before, answered], [1, []]);
  while (bench.deferred.length > 0) {
    iterate(bench);
    await flushMicrotasks();
  }
  t.deepEqual(answered, ["b"]);
});

test("a large page is built in slices with clients served in between, and is abandoned on stop", async (t) => {
  const bench = await createBench(5_000);
  await bench.storage.stopHolding();
  iterate(bench);
  await flushMicrotasks();
  const said: string[] = [];
  const ask = (): void =>
    bench.node.receive("b", { ...REQUEST, bytesMax: 1_000_000 }, (message) =>
      said.push(message === undefined ? "nothing" : `${(message as RepairAnswer).entries.length} entries`),
    );
  ask();
  iterate(bench);
  void bench.node.write([{ key: "k0", write: json("2") }], 1).then(() => said.push("written"));
  for (let rounds = 0; rounds < 40; rounds++) {
    iterate(bench);
    await flushMicrotasks();
  }
  t.deepEqual(said, ["written", "5000 entries"]);
  ask();
  iterate(bench);
  const stopped = bench.node.stop();
  iterate(bench);
  await stopped;
  t.is(said.at(-1), "nothing");
});

/** Iterates until the node sends something. */
function sentBy(bench: Bench): Message {
  while (bench.sent.length === 0 && bench.deferred.length > 0) iterate(bench);
  return bench.sent.pop()!;
}

/** An empty node that has begun a repair from a peer with the given number of entries. */
async function beginRepair(bench: Bench, keys: number): Promise<RepairAnswer> {
  const { store } = await openTestStore("b");
  for (let n = 0; n < keys; n++) store.put(`k${n}`, json("1"), NOW);
  bench.node.tick();
  const ping = sentBy(bench) as Message & { readonly kind: "ping" };
  bench.node.receive("b", { ...ping, kind: "pong", name: "b", address: "b", instance: "bbbbbbbb", summary: store.summary() });
  // A response built in one step has fewer entries, and sets `more`.
  const entries = Array.from({ length: keys }, (_, n) => store.wireEntry(`k${n}`, []));
  return { ...exchanged(sentBy(bench) as RepairRequest, store), entries, more: false, summary: store.summary() };
}

test("a repair keeps merging during a disk write, and its slices share the next batch with a client's write", async (t) => {
  const bench = await createBench(0);
  const answer = await beginRepair(bench, 1500);
  const { store } = bench.node.replica;
  bench.node.receive("b", answer);
  iterate(bench);
  t.deepEqual([store.count, bench.storage.waiting], [256, 1]);
  void bench.node.write([{ key: "mine", write: json("1") }], 1);
  for (let slices = 0; slices < 20; slices++) iterate(bench);
  t.deepEqual([store.count, bench.storage.batches.length], [1501, 1]);
  await bench.storage.release();
  iterate(bench);
  t.deepEqual(
    bench.storage.batches.map((batch) => entriesOf(batch).length),
    [256, 1501 - 256],
  );
});

test("a node that fails while it sends a batch schedules no more work", async (t) => {
  const bench = await createBench(10);
  const { replica } = bench.node;
  const step = replica.step.bind(replica);
  const ending: Output = { type: "event", event: { kind: "scrub-failed", problem: "the digests differ" } };
  replica.step = (input, now) => (input.type === "write" ? [...step(input, now), ending] : step(input, now));
  void bench.node.write([{ key: "k", write: json("1") }], 1);
  iterate(bench);
  t.is(bench.storage.waiting, 1);
  bench.clock.advance(10);
  bench.node.tick();
  bench.clock.advance(100);
  await bench.storage.release();
  t.truthy(bench.node.stopped);
  for (let rounds = 0; rounds < 5; rounds++) iterate(bench);
  t.is(bench.deferred.length, 0);
});

test("a repair pauses when the open batch is full, and resumes after the disk write", async (t) => {
  const bench = await createBench(0);
  const answer = await beginRepair(bench, 8000);
  bench.node.receive("b", answer);
  for (let slices = 0; slices < 100; slices++) iterate(bench);
  const { store } = bench.node.replica;
  t.deepEqual([bench.storage.batches.length, store.count], [1, 256 + 4096], "two rows each");
  await bench.storage.stopHolding();
  for (let slices = 0; slices < 100; slices++) {
    iterate(bench);
    await flushMicrotasks();
  }
  t.is(store.count, answer.entries.length);
  t.not(bench.storage.get("ek7999"), undefined);
});

test("stopping in the middle of a page writes what was merged, and merges no more", async (t) => {
  const bench = await createBench(0);
  bench.node.receive("b", await beginRepair(bench, 1500));
  iterate(bench);
  const stopped = bench.node.stop();
  await bench.storage.stopHolding();
  for (let rounds = 0; rounds < 3; rounds++) {
    iterate(bench);
    await flushMicrotasks();
  }
  await stopped;
  t.deepEqual([bench.node.replica.store.count, bench.storage.get("ek0") !== undefined], [256, true]);
});
