/** A disk without room: the node refuses what would fill it, takes deletions, and goes on. */
import test from "ava";
import type { Storage } from "../../../lib/core/ports.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { createMemoryNetwork } from "../../../lib/net/transport/memory.ts";
import { createClock } from "../../support/chance.ts";
import { createTestNode, quiet } from "../../support/driven-nodes.ts";

const VALUE = Buffer.from(JSON.stringify("x".repeat(1_000)));

interface SmallDisk extends Storage {
  room: number;
  hasRoom(valueBytes: number): boolean;
}

/** Room is what a test says; a deletion makes more of it with the next batch. */
function createSmallDisk(room: number): SmallDisk {
  const below = createMemoryStorage();
  const freed: number[] = [];
  const disk: SmallDisk = {
    room,
    hasRoom: (valueBytes) => valueBytes <= disk.room,
    get: (key) => below.get(key),
    range: (from, to, limit) => below.range(from, to, limit),
    close: () => below.close(),
    async write(batch) {
      for (const bytes of freed.splice(0)) disk.room += bytes;
      for (const { key, value } of batch) if (key.startsWith("e") && value === undefined) freed.push(2_000);
      await below.write(batch);
    },
  };
  return disk;
}

test("a write without room is refused and changes nothing; after a deletion it waits for that and is taken", async (t) => {
  const storage = createSmallDisk(5_000);
  const { node, kv, failures } = await createTestNode("a", { storage });
  await kv.write([{ key: "a", value: VALUE }]);
  storage.room = 0;
  const before = node.replica.store.counter;
  await t.throwsAsync(kv.write([{ key: "b", value: VALUE }]), { code: "disk-full" });
  await t.throwsAsync(kv.write([{ key: "a", touch: true, value: undefined, ttlMs: 1_000 }]), { code: "disk-full" });
  t.deepEqual([node.replica.store.counter, kv.get("b"), failures], [before, undefined, []]);
  await kv.write([{ key: "a", value: undefined }]);
  await kv.write([{ key: "b", value: VALUE }]);
  t.deepEqual(kv.get("b")?.value, VALUE);
  storage.room = 0;
  const late = kv.write([{ key: "c", value: VALUE }]);
  await node.stop();
  await t.throwsAsync(late, { code: "disk-full" }, "a node that stops does not say that it is stored");
});

test("of what a peer sends deletions are taken, and values when there is room", async (t) => {
  const [clock, network, names] = [createClock(), createMemoryNetwork(), ["a", "b"]];
  const storage = createSmallDisk(1_000_000);
  const options = { peers: names, clock, network, pingEveryMs: 1_000 };
  const [a, b] = [await createTestNode("a", options), await createTestNode("b", { ...options, storage })];
  const tick = async () => {
    clock.advance(1_000);
    for (const { node } of [a, b]) node.tick();
    for (let i = 0; i < 20; i++) await quiet();
  };
  await tick();
  await a.kv.write([{ key: "old", value: VALUE }]);
  await tick();
  t.truthy(b.kv.get("old"));
  storage.room = -1_000_000;
  await a.kv.write([{ key: "new", value: VALUE }, { key: "old", value: undefined }]); // prettier-ignore
  await tick();
  t.deepEqual([b.kv.get("new"), b.kv.get("old"), b.failures], [undefined, undefined, []]);
  storage.room = 1_000_000;
  for (let i = 0; i < 100 && b.kv.get("new") === undefined; i++) await tick();
  t.truthy(b.kv.get("new"), "a repair brings it");
});
