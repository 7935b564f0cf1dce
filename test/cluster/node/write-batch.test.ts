/** Group commit with a deferred loop: which writes share a batch, and that outputs follow their own batch in order. */
import test from "ava";
import { ConcordError } from "../../../lib/core/errors.ts";
import type { Operation } from "../../../lib/cluster/replica/replica.ts";
import { createClock } from "../../support/deterministic.ts";
import {
  createDrivenNode,
  createHeldStorage,
  entriesOf,
  flushMicrotasks,
  meet,
  watched,
  type DrivenNode,
  type HeldStorage,
} from "../../support/driven-nodes.ts";
import { json } from "../../support/stores.ts";

const put = (key: string, text = "1"): Operation => ({ key, write: json(text) });

/** A node whose loop runs only when the test calls `run`. */
async function createDeferred(): Promise<DrivenNode & { readonly storage: HeldStorage; readonly run: () => void }> {
  const [storage, tasks] = [createHeldStorage(), [] as (() => void)[]];
  const timing = { defer: (task: () => void) => void tasks.push(task) };
  const run = (): void => tasks.splice(0).forEach((task) => task());
  return { ...(await createDrivenNode("a", { storage, timing })), storage, run };
}

test("writes that arrive before the loop runs share a batch, and so do writes that arrive during a disk write", async (t) => {
  const { node, storage, changed, run } = await createDeferred();
  const write = (key: string) => watched(node.write([put(key)], 1));
  const results = [write("a"), write("b")];
  t.is(storage.waiting, 0);
  run();
  results.push(write("c"));
  run();
  results.push(write("d"));
  await storage.release();
  run();
  await flushMicrotasks();
  t.deepEqual(storage.batches.map(entriesOf), [
    ["ea", "eb"],
    ["ec", "ed"],
  ]);
  t.deepEqual(
    [results.map(({ value }) => value?.ok), changed],
    [
      [true, true, undefined, undefined],
      ["a", "b"],
    ],
  );
  await storage.release();
  t.deepEqual([results.every(({ value }) => value?.ok), changed], [true, ["a", "b", "c", "d"]]);
});

test("a request made by a watcher is answered after the rest of the batch that triggered it", async (t) => {
  const storage = createHeldStorage();
  const { node, kv } = await createDrivenNode("a", { storage });
  const order: string[] = [];
  kv.watch("", () => node.receive("b", { kind: "read-request", exchange: 1, key: "k", held: [] }, () => void order.push("reply")));
  kv.watch("", () => void order.push("second watcher"));
  void node.write([put("k")], 1);
  await storage.release();
  t.deepEqual(order, ["second watcher", "reply"]);
});

test("a durable write is acknowledged even if the next batch fails", async (t) => {
  for (const breaks of ["write", "step"] as const) {
    const { node, storage, changed, failures, run } = await createDeferred();
    const first = watched(node.write([put("a")], 1));
    run();
    const broken = {
      ...put("b"),
      get write(): never {
        throw new Error("broken invariant: as planned");
      },
    };
    const second = watched(node.write([breaks === "step" ? broken : put("b")], 1));
    await storage.release();
    run();
    if (breaks === "write") await storage.fail(new ConcordError("disk-full", "no room"));
    await flushMicrotasks();
    t.deepEqual([first.value?.ok, second.value?.ok, changed, failures.length], [true, false, ["a"], 1], breaks);
  }
});

test("a second push to a peer is sent when the push interval has passed", async (t) => {
  const [clock, timers] = [createClock(), [] as { afterMs: number; run: () => void }[]];
  const timing = { later: (afterMs: number, run: () => void) => void timers.push({ afterMs, run }) };
  const held = await createDrivenNode("a", { peers: ["b"], clock, timing, pushEveryMs: 10 });
  meet(held, "b");
  held.sent.length = 0;
  await held.node.write([put("k")], 1);
  const { message } = held.sent[0]!;
  held.node.receive("b", { kind: "push-ack", exchange: message.exchange, accepted: true });
  await held.node.write([put("l")], 1);
  t.deepEqual([held.sent.length, timers.map(({ afterMs }) => afterMs)], [1, [10]]);
  clock.advance(10);
  timers[0]!.run();
  t.deepEqual(
    held.sent.map(({ message: { kind } }) => kind),
    ["push", "push"],
  );
});
