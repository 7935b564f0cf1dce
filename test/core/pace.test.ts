/** Background work runs in bounded slices, and rests only beside clients. */
import test from "ava";
import { Pace, Slice } from "../../lib/core/pace.ts";
import { Scrub } from "../../lib/core/store/scrub.ts";
import { SCRUB_AT_OPEN_BYTES_MAX } from "../../lib/core/store/store-open.ts";
import { createClock } from "../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks } from "../support/driven-nodes.ts";
import { createSweep } from "../support/sweep.ts";

const MIB = 1024 * 1024;

function createPace() {
  const world = { nowMs: 0, rests: [] as number[] };
  const pace = new Pace(
    () => world.nowMs,
    async (ms) => void world.rests.push(ms),
  );
  const work = (ms: number) => {
    world.nowMs += ms;
    return pace.rest(ms);
  };
  return { world, pace, work };
}

async function withLargeValues(count: number, more = {}) {
  const node = await createDrivenNode("a");
  const value = Buffer.alloc(MIB);
  for (let n = 0; n < count; n++) await node.kv.write([{ key: `large${n}`, value, contentType: "image/png", ...more }]);
  return node;
}

test("work rests for three times its length beside clients, and not at all without them", async (t) => {
  const { world, pace, work } = createPace();
  await work(5);
  pace.onRequest();
  await work(40);
  world.nowMs += 120;
  await work(5);
  t.deepEqual(world.rests, [0, 120, 0]);
});

test("two tasks share one quarter of the time, and a paused process causes no long rest", async (t) => {
  const { world, pace, work } = createPace();
  for (const ms of [5, 5, 60_000]) {
    pace.onRequest();
    await work(ms);
  }
  t.deepEqual(world.rests, [15, 30, 500]);
});

test("a slice ends by its time, but takes at least one row", (t) => {
  const rows = Array.from({ length: 100 }, () => ({ key: "k", value: new Uint8Array(1) }));
  let nowMs = 0;
  const takenAt = (rowMs: number) => new Slice(() => nowMs).take(rows, () => (nowMs += rowMs));
  t.deepEqual([0, 1, 1_000].map(takenAt), [100, 10, 1]);
});

test("a slice of a scrub reads one large value, also after many small ones", async (t) => {
  const { kv, node } = await withLargeValues(5);
  await kv.write(Array.from({ length: 300 }, (_, n) => ({ key: `a${n}`, value: Buffer.from("1") })));
  const scrub = new Scrub(node.replica.store);
  for (let before = 0; scrub.bytes < 5 * MIB; before = scrub.bytes) {
    scrub.step();
    t.true(scrub.bytes - before < 2 * MIB, `${scrub.bytes - before} bytes`);
  }
  t.is(scrub.runToEnd().kind, "sound");
});

test("a slice of a sweep removes one large value, and the next slices the others", async (t) => {
  const { store } = (await withLargeValues(3, { ttlMs: 1 })).node.replica;
  const laterMs = store.latestMs + 10;
  const expiry = createSweep(store);
  const sweep = () => expiry.slice({ wallMs: laterMs, monotonicMs: 0 }, 256, true, new Slice()).entries.length;
  t.deepEqual([sweep(), sweep(), sweep(), sweep()], [1, 1, 1, 0]);
});

test("a store with few values but many bytes is scrubbed after it has opened", async (t) => {
  for (const more of [-1, 1]) {
    const { storage } = await withLargeValues(SCRUB_AT_OPEN_BYTES_MAX / MIB + more);
    const { node } = await createDrivenNode("a", { storage });
    t.is(node.replica.scrubber.isRunning, more > 0);
  }
});

test("a sweep rests after each slice, except after one that had to keep up with writers", async (t) => {
  const rests: (() => void)[] = [];
  const pace = new Pace(
    () => 0,
    () => new Promise((resolve) => rests.push(resolve)),
  );
  const clock = createClock();
  const { node, kv } = await createDrivenNode("a", { clock, timing: { pace } });
  const write = (prefix: string, length: number, ttlMs: number) =>
    kv.write(Array.from({ length }, (_, n) => ({ key: prefix + n, value: Buffer.from("1"), ttlMs })));
  const sweptUntilNextRest = async () => {
    await flushMicrotasks();
    const { count } = node.replica.store;
    rests.pop()!();
    await flushMicrotasks();
    return count - node.replica.store.count;
  };
  await write("expiring", 2_000, 1);
  clock.advance(2_000);
  node.tick();
  t.is(await sweptUntilNextRest(), 256);
  await write("lasting", 300, 60_000);
  t.is(await sweptUntilNextRest(), 2 * 300 + 256);
});
