/** A barrier counts a peer only when it holds every write, whatever happens to the pushes. Repairs wait while pushes do their work. */
import test from "ava";
import { POSTPONED_MS_MAX } from "../../../lib/cluster/repair/postponement.ts";
import type { Message } from "../../../lib/core/wire/message.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks, type TestReplicaOptions } from "../../support/driven-nodes.ts";
import { createMemoryNetwork } from "../../support/memory-network.ts";
import { compared, everyOf } from "../../support/explained.ts";

/** Pushes stay in `held` until the test delivers them. */
function createHoldingNetwork() {
  const [clock, below] = [createClock(), createMemoryNetwork()];
  const held: (() => void)[] = [];
  const transport = (from: string) => ({
    send(to: string, message: Message) {
      const send = (): void => below.transport(from).send(to, message);
      if (message.kind === "push") held.push(send);
      else send();
    },
  });
  return { clock, held, network: { ...below, transport } };
}

/** Node a writes. */
async function startPair(options: TestReplicaOptions = {}) {
  const { clock, held, network } = createHoldingNetwork();
  const shared = { ...options, peers: ["a", "b"], clock, network };
  const [a, b] = [await createDrivenNode("a", shared), await createDrivenNode("b", shared)];
  const tick = async (nodes = [a, b]): Promise<void> => {
    clock.advance(1_000);
    for (const { node } of nodes) node.tick();
    await flushMicrotasks();
  };
  await tick();
  clock.advance(1);
  const deliver = async (): Promise<void> => {
    await flushMicrotasks();
    held.shift()!();
    await flushMicrotasks();
  };
  const write = (key: string, bytes = 1) => a.kv.write([{ key, value: Buffer.alloc(bytes, "1"), contentType: "text/plain" }]);
  return { b, held, clock, tick, deliver, write, replication: a.node.replication };
}

test("a barrier waits for the batch in flight, the queued keys and large values, but not for later writes", async (t) => {
  const { b, deliver, write, replication } = await startPair();
  const sinceMs = replication.now();
  await write("in flight");
  await write("queued");
  await write("large", 100_000);
  const count = replication.barrier(sinceMs);
  const counts = [count()];
  replication.onProgress(() => void count());
  for (let pushes = 0; pushes < 2; pushes++) {
    await deliver();
    counts.push(count());
  }
  t.deepEqual(counts, [0, 0, 1]);
  t.truthy(b.kv.get("large"));
  await write("later");
  t.is(count(), 1);
});

test("a lost push is repeated, and counts when it has arrived", async (t) => {
  const { b, held, tick, deliver, write, replication } = await startPair({ pushTimeoutMs: 500 });
  const sinceMs = replication.now();
  await write("lost");
  held.length = 0;
  const count = replication.barrier(sinceMs);
  await tick();
  t.is(count(), 0);
  await deliver();
  t.deepEqual([b.kv.get("lost") === undefined, count()], [false, 1]);
});

test("after an overflow the peer counts for later writes at once, and for all when it has repaired, also under load", async (t) => {
  const { b, clock, deliver, write, replication } = await startPair({ pushKeysMax: 4 });
  const sinceMs = replication.now();
  for (let i = 0; i < 5; i++) await write(`k${i}`);
  clock.advance(1);
  const beforeNext = replication.now();
  await write("next");
  const onlyNext = replication.barrier(beforeNext);
  await deliver();
  await deliver();
  const all = replication.barrier(sinceMs);
  t.deepEqual([b.kv.get("k1"), onlyNext(), all()], [undefined, 1, 0]);
  // No ping is sent, so only the receipt can close the gap.
  for (let i = 0; i < 3; i++) {
    await write(`later${i}`);
    await deliver();
  }
  t.deepEqual([b.kv.get("k1") === undefined, all()], [false, 1]);
});

/** Three nodes. In each round a writes, pings are exchanged while its push is held back, and the push then arrives. */
async function startBusyTrio() {
  const { clock, held, network } = createHoldingNetwork();
  const options = { peers: ["a", "b", "c"], clock, network, pingEveryMs: 1_000, jitterMs: 0 };
  const nodes = [await createDrivenNode("a", options), await createDrivenNode("b", options), await createDrivenNode("c", options)] as const;
  const ping = async (): Promise<void> => {
    for (const { node } of nodes) node.tick();
    await flushMicrotasks();
  };
  const deliver = async (): Promise<void> => {
    for (const send of held.splice(0)) send();
    await flushMicrotasks();
  };
  let written = 0;
  const write = () => nodes[0].kv.write([{ key: `k${written++}`, value: Buffer.from("1") }]);
  const round = async (): Promise<void> => {
    clock.advance(500);
    await write();
    await deliver();
    clock.advance(500);
    await write();
    await ping();
    await deliver();
  };
  await ping();
  const repairs = () => nodes.reduce((sum, { events }) => sum + events.filter(({ kind }) => kind === "repair-started").length, 0);
  return { nodes, clock, round, repairs };
}

test("no repair runs while pushes explain the difference, until the digests are due to be verified", async (t) => {
  const { clock, round, repairs } = await startBusyTrio();
  for (let n = 0; n < 10; n++) await round();
  t.is(repairs(), 0);
  clock.advance(POSTPONED_MS_MAX);
  for (let n = 0; n < 3; n++) await round();
  t.true(...compared(repairs(), ">", 0));
});

test("a write that no push carries is repaired within three pings, also under load", async (t) => {
  const { nodes, round } = await startBusyTrio();
  for (let n = 0; n < 3; n++) await round();
  await nodes[2].kv.write([{ key: "unpushed", value: Buffer.from("1") }], { local: true });
  for (let n = 0; n < 3; n++) await round();
  t.true(...everyOf(nodes, ({ kv }) => kv.get("unpushed") !== undefined));
});
