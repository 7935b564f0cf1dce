/** Random watchers and subscribers on one node, over real sockets. Tiny chunks and batches let a few messages reach every case. */
import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import * as fc from "fast-check";
import { STREAM_LIMITS } from "../../../lib/api/http/io/event-stream.ts";
import { unreadMessageBytes } from "../../../lib/runtime/fan-out.ts";
import { FAN_OUT } from "../../../lib/runtime/fan-out/limits.ts";
import type { Law } from "../../core/collections/schedule-laws.ts";
import { connectHttp2 } from "../../support/http2.ts";
import { startTestNode } from "../../support/nodes.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { connectResp } from "../redis/resp-client.ts";
import { paddingOf, Subscriber, Watcher, type World } from "./readers.ts";

const some = <T>(...items: T[]) => fc.array(fc.constantFrom(...items), { minLength: 1, maxLength: 12, size: "max" });
const stepOf = <K extends string, T extends object>(weight: number, kind: K, fields: { [F in keyof T]: fc.Arbitrary<T[F]> }) => ({
  weight,
  arbitrary: fc.record(fields).map((values) => ({ kind, ...(values as T) })),
});
const reader = fc.nat(11);

const step = fc.oneof(
  stepOf(20, "write", { prefixes: some("a/", "a/x", "ab", "b/", "c/") }),
  stepOf(20, "publish", { channels: some("a1", "a2", "b1"), isAtomic: fc.boolean() }),
  stepOf(20, "toggle", { reader, name: fc.constantFrom("a1", "a2", "b1", "a*") }),
  stepOf(10, "ping", { reader }),
  stepOf(10, "pause", { reader, isPaused: fc.boolean() }),
  stepOf(6, "disconnect", { reader }),
  stepOf(12, "connect", { reader }),
  stepOf(4, "reconnect beside writes", { reader }),
  stepOf(2, "come from elsewhere", { reader }),
  stepOf(15, "wait", { iterations: fc.nat(20) }),
  stepOf(10, "await the writers", {}),
);

const watchPlan = fc.record({
  prefixes: fc.subarray(["a", "a/", "a/x", "b/"], { minLength: 1 }).map((prefixes) => [...prefixes, "end"]),
  isHttp2: fc.boolean(),
  hasTypes: fc.boolean(),
});

const plan = fc.record({
  limits: fc.record({
    chunkBytesMin: fc.constantFrom(90, 300, 16_384),
    batchMessagesMax: fc.constantFrom(2, 5, 512),
    heldBytesMax: fc.constantFrom(FAN_OUT.heldBytesMax, FAN_OUT.heldBytesMax, 20_000),
  }),
  watchers: fc.array(watchPlan, { minLength: 2, maxLength: 4 }),
  protocols: fc.array(fc.constantFrom<2 | 3>(2, 3), { minLength: 1, maxLength: 3 }),
  steps: fc.array(step, { maxLength: 120, size: "max" }),
});

type Plan = typeof plan extends fc.Arbitrary<infer T> ? T : never;

export const DELIVERY_LAW: Law = {
  title: "no event or message is lost, doubled or reordered, and a watcher that has missed one gets a reset",
  property: fc.asyncProperty(plan, (drawn) => withTeardown((t) => play(t, drawn))) as fc.Property<unknown>,
  numRuns: 24,
};

async function play(t: Teardown, { limits, watchers: plans, protocols, steps }: Plan): Promise<void> {
  const mayDrop = limits.heldBytesMax < FAN_OUT.heldBytesMax;
  for (const [settings, small] of [
    [FAN_OUT, { ...limits, roundBytes: 0 }],
    [STREAM_LIMITS, { heartbeatMs: 15 }],
  ] as const) {
    const before = { ...settings };
    Object.assign(settings, small);
    t.teardown(() => void Object.assign(settings, before));
  }
  const { port, url, kv } = await startTestNode(t);
  const failures: unknown[] = [];
  const fail = (error: unknown) => void failures.push(error);
  const world: World = { port, http2: await connectHttp2(t, url), keys: [], channels: [], acknowledged: 0, mayDrop, mayReset: false, fail };
  kv.watch("", ({ key }) => world.keys.push(key));
  const [watchers, subscribers] = [plans.map((one) => new Watcher(world, one)), protocols.map((one) => new Subscriber(world, one))];
  const readers = [...watchers, ...subscribers];
  t.teardown(() => readers.forEach((one) => one.disconnect()));
  for (const one of readers) await one.connect();

  const publisher = await connectResp(t, port);
  const running: Promise<unknown>[] = [];
  let written = 0;
  const write = (prefixes: readonly string[]) =>
    kv.write(prefixes.map((prefix) => ({ key: prefix + ++written, value: Buffer.from(`"${paddingOf(written)}"`) })));
  const publish = async (channels: readonly string[], isAtomic: boolean): Promise<void> => {
    const numbers = channels.map((channel) => world.channels.push(channel));
    const lines = numbers.map((number, at) => ["PUBLISH", channels[at]!, number + paddingOf(number)]);
    await Promise.all((isAtomic ? [["MULTI"], ...lines, ["EXEC"]] : lines).map((words) => publisher(...words)));
    world.acknowledged = numbers.at(-1)!;
  };
  const reconnectBesideWrites = async (watcher: Watcher): Promise<void> => {
    watcher.disconnect();
    let isConnected = false;
    running.push(watcher.connect().finally(() => (isConnected = true)));
    while (!isConnected) await write(["a/x", "b/"]);
  };
  for (const [at, one] of steps.entries()) {
    const pick = <T>(list: readonly T[]): T => list["reader" in one ? one.reader % list.length : 0]!;
    if (one.kind === "write") running.push(write(one.prefixes));
    else if (one.kind === "publish") running.push(publish(one.channels, one.isAtomic));
    else if (one.kind === "toggle") pick(subscribers).toggle(one.name);
    else if (one.kind === "ping") pick(subscribers).ping(`p${at}`);
    else if (one.kind === "pause") pick(readers).setPaused(one.isPaused);
    else if (one.kind === "disconnect") pick(readers).disconnect();
    else if (one.kind === "connect") await pick(readers).connect();
    else if (one.kind === "reconnect beside writes") await reconnectBesideWrites(pick(watchers));
    else if (one.kind === "wait") for (let left = one.iterations; left > 0; left--) await nextIteration();
    else if (one.kind === "await the writers") await Promise.all(running);
    else {
      pick(watchers).disconnect();
      [pick(watchers).lastId, world.mayReset] = ["000000000000-0", true];
    }
  }
  await Promise.all(running);

  // A reader that has lost something notices it at its next message.
  const [changes, messages] = [world.keys.length, world.channels.length];
  await waitFor("all readers to catch up", async () => {
    for (const one of readers) await one.connect().then(() => one.setPaused(false));
    await Promise.all([write(["end"]), publish(["end"], false)]);
    return failures.length > 0 || (watchers.every((one) => one.position > changes) && subscribers.every((one) => one.position > messages));
  });
  if (failures.length > 0) throw failures[0];
  for (const one of readers) one.disconnect();
  await waitFor("the node to close them", async () => /"watches":\{"open":0/.test((await world.http2.request("GET", "/status")).text));
  await waitFor("the node to close them", async () => /connected_clients:1\r/.test((await publisher("INFO", "clients")) as string));
  assert.equal(unreadMessageBytes(), 0, "memory is still counted");
}
