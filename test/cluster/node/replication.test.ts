/** A barrier counts a peer only when it holds every write, whatever happens to the pushes. */
import test from "ava";
import type { Message } from "../../../lib/core/wire/message.ts";
import { createMemoryNetwork } from "../../../lib/net/transport/memory.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks, type TestReplicaOptions } from "../../support/driven-nodes.ts";

/** Node a writes. Its pushes stay in `held` until the test delivers them. */
async function startPair(options: TestReplicaOptions = {}) {
  const [clock, below] = [createClock(), createMemoryNetwork()];
  const held: (() => void)[] = [];
  const transport = (from: string) => ({
    send(to: string, message: Message) {
      const send = (): void => below.transport(from).send(to, message);
      if (message.kind === "push") held.push(send);
      else send();
    },
  });
  const shared = { ...options, peers: ["a", "b"], clock, network: { ...below, transport } };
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
  for (let pushes = 0; pushes < 3; pushes++) {
    await deliver();
    counts.push(count());
  }
  t.deepEqual(counts, [0, 0, 0, 1]);
  t.truthy(b.kv.get("large"));
  await write("later");
  t.is(count(), 1);
});

test("after a lost push the peer counts for later writes at once, and for the lost one when it has been repaired", async (t) => {
  const { b, held, clock, tick, deliver, write, replication } = await startPair({ pushTimeoutMs: 500 });
  const beforeLost = replication.now();
  await write("lost");
  held.length = 0;
  await tick();
  clock.advance(1);
  const beforeNext = replication.now();
  await write("next");
  const [both, onlyNext] = [replication.barrier(beforeLost), replication.barrier(beforeNext)];
  await deliver();
  t.deepEqual([b.kv.get("lost"), both(), onlyNext()], [undefined, 0, 1]);
  for (let ticks = 0; ticks < 20 && both() === 0; ticks++) await tick();
  t.is(both(), 1);
  t.truthy(b.kv.get("lost"));
});

test("writes that overflowed the queue are not counted as delivered", async (t) => {
  const { b, deliver, write, replication } = await startPair({ pushKeysMax: 4 });
  const sinceMs = replication.now();
  for (let i = 0; i < 7; i++) await write(`k${i}`);
  const count = replication.barrier(sinceMs);
  await deliver();
  await deliver();
  t.deepEqual([b.kv.get("k1"), b.kv.get("k6") === undefined, count()], [undefined, false, 0]);
});
