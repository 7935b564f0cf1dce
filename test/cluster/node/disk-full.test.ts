/** A full disk: the node rejects new values, accepts deletions, and keeps running. */
import test from "ava";
import { createFilling } from "../../../lib/cluster/maintenance/filling.ts";
import type { Storage } from "../../../lib/core/ports.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks } from "../../support/driven-nodes.ts";
import { createMemoryNetwork } from "../../support/memory-network.ts";

const VALUE = Buffer.from(JSON.stringify("x".repeat(1_000)));

interface SmallDisk extends Storage {
  freeBytes: number;
  hasSpace(valueBytes: number): boolean;
}

/** The test sets the free space. A deletion frees more with the next batch. */
function createSmallDisk(freeBytes: number): SmallDisk {
  const below = createMemoryStorage();
  const freed: number[] = [];
  const disk: SmallDisk = {
    freeBytes,
    hasSpace: (valueBytes) => valueBytes <= disk.freeBytes,
    get: (key) => below.get(key),
    range: (from, to, limit) => below.range(from, to, limit),
    close: () => below.close(),
    async write(batch) {
      for (const bytes of freed.splice(0)) disk.freeBytes += bytes;
      for (const { key, value } of batch) if (key.startsWith("e") && value === undefined) freed.push(2_000);
      await below.write(batch);
    },
  };
  return disk;
}

test("a write that does not fit is rejected and changes nothing; after a deletion it waits and is accepted", async (t) => {
  const storage = createSmallDisk(5_000);
  const { node, kv, failures } = await createDrivenNode("a", { storage });
  await kv.write([{ key: "a", value: VALUE }]);
  storage.freeBytes = 0;
  const before = node.replica.store.counter;
  await t.throwsAsync(kv.write([{ key: "b", value: VALUE }]), { code: "disk-full" });
  await t.throwsAsync(kv.write([{ key: "a", touch: true, value: undefined, ttlMs: 1_000 }]), { code: "disk-full" });
  t.deepEqual([node.replica.store.counter, kv.get("b"), failures], [before, undefined, []]);
  await kv.write([{ key: "a", value: undefined }]);
  await kv.write([{ key: "b", value: VALUE }]);
  t.deepEqual(kv.get("b")?.value, VALUE);
  storage.freeBytes = 0;
  const late = kv.write([{ key: "c", value: VALUE }]);
  await node.stop();
  await t.throwsAsync(late, { code: "disk-full" }, "a stopping node does not report the write as stored");
});

test("later writes do not overtake one that waits for space", async (t) => {
  for (const later of [undefined, Buffer.from("1")]) {
    const storage = createSmallDisk(5_000);
    const { kv } = await createDrivenNode("a", { storage });
    await kv.write([{ key: "old", value: VALUE }]);
    storage.freeBytes = 700;
    await kv.write([{ key: "old", value: undefined }]);
    await Promise.all([kv.write([{ key: "k", value: VALUE }]), kv.write([{ key: "k", value: later }])]);
    t.deepEqual(kv.get("k")?.value, later);
  }
});

test("writes that do not fit share one wait", async (t) => {
  const storage = createSmallDisk(0);
  let waits = 0;
  const write: Storage["write"] = (batch) => ((waits += Number(batch.length === 0)), storage.write(batch));
  const { kv } = await createDrivenNode("a", { storage: { ...storage, write } });
  const writes = Array.from({ length: 100 }, (_, at) => kv.write([{ key: `k${at}`, value: VALUE }]));
  await Promise.all(writes.map((one) => t.throwsAsync(one, { code: "disk-full" })));
  t.is(waits, 1);
});

test("a peer's deletions are always accepted, and its values once there is free space", async (t) => {
  const [clock, network, names] = [createClock(), createMemoryNetwork(), ["a", "b"]];
  const storage = createSmallDisk(1_000_000);
  const options = { peers: names, clock, network, pingEveryMs: 1_000 };
  const [a, b] = [await createDrivenNode("a", options), await createDrivenNode("b", { ...options, storage })];
  const tick = async () => {
    clock.advance(1_000);
    for (const { node } of [a, b]) node.tick();
    for (let i = 0; i < 20; i++) await flushMicrotasks();
  };
  await tick();
  await a.kv.write([{ key: "old", value: VALUE }]);
  await tick();
  t.truthy(b.kv.get("old"));
  storage.freeBytes = -1_000_000;
  await a.kv.write([
    { key: "new", value: VALUE },
    { key: "old", value: undefined },
  ]);
  await tick();
  t.deepEqual([b.kv.get("new"), b.kv.get("old"), b.failures], [undefined, undefined, []]);
  storage.freeBytes = 1_000_000;
  for (let i = 0; i < 100 && b.kv.get("new") === undefined; i++) await tick();
  t.truthy(b.kv.get("new"), "a repair brings it");
});

test("a first copy that has refused entries is not ready until it has them", async (t) => {
  const [clock, network, storage] = [createClock(), createMemoryNetwork(), createSmallDisk(500)];
  const options = { peers: ["a", "b"], clock, network, pingEveryMs: 1_000 };
  const a = await createDrivenNode("a", options);
  await a.kv.write([
    { key: "large", value: VALUE },
    { key: "small", value: Buffer.from("1") },
  ]);
  const b = await createDrivenNode("b", { ...options, storage });
  const filling = createFilling(b.node.replica, undefined, undefined)!;
  const receiptAfterTicks = async (ticks: number) => {
    for (let tick = 0; tick < ticks; tick++) {
      clock.advance(1_000);
      for (const { node } of [a, b]) node.tick();
      for (let i = 0; i < 20; i++) await flushMicrotasks();
    }
    const events = b.events.splice(0);
    filling.onTick();
    for (const event of events) filling.onEvent(event);
    return events.flatMap((event) => (event.kind === "repair-ended" ? event.receipt : [])).at(-1);
  };
  t.like(await receiptAfterTicks(3), { result: "differs", refused: 1 });
  t.regex(filling.why ?? "ready", /still copying/);
  storage.freeBytes = 1_000_000;
  t.like(await receiptAfterTicks(20), { result: "joined", refused: 0 });
  t.is(filling.why, undefined);
});
