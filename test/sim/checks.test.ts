/** Tests that the simulator's checks can fail: each check gets a history that it must detect. */
import test from "ava";
import { Context } from "../../lib/core/data/context.ts";
import { DEFAULT_DIGEST_KEY } from "../../lib/core/data/digest.ts";
import type { ScrubFix, Change } from "../../lib/core/store/change.ts";
import { NO_RECORD } from "../../lib/core/data/codec.ts";
import type { Dot } from "../../lib/core/data/dot.ts";
import type { Storage } from "../../lib/core/ports.ts";
import { openStore } from "../../lib/core/store/store-open.ts";
import type { Store } from "../../lib/core/store/store.ts";
import { Tally } from "../../lib/core/data/tally.ts";
import { EPOCH_MS, MachineClock } from "../../lib/sim/world/clock.ts";
import { areEqual } from "../../lib/sim/checks/convergence.ts";
import { Disk } from "../../lib/sim/world/disk.ts";
import { generatePlan } from "../../lib/sim/generate/generate.ts";
import { Network } from "../../lib/sim/world/network.ts";
import { Prng } from "../../lib/sim/prng.ts";
import { StoreObserver } from "../../lib/sim/checks/store-observer.ts";
import { World } from "../../lib/sim/world/world.ts";
import { related } from "../support/explained.ts";
import { intercept } from "../../lib/sim/intercept.ts";
import { listFiles, readText } from "../tidy/tree.ts";
import { dotsOf } from "../../lib/core/data/entry.ts";

interface Fixture {
  readonly world: World;
  readonly disk: Disk;
  readonly storage: Storage;
  readonly store: Store;
  readonly view: StoreObserver;
  readonly put: (key: string, text: string) => Change;
  /** Ends the write batch and makes it durable. */
  readonly flush: () => Promise<void>;
}

async function createFixture(world = new World(generatePlan(1), false), name = "n1"): Promise<Fixture> {
  const disk = new Disk({ nowMs: () => world.events.nowMs, delayMs: () => 0, after: (_, callback) => callback() });
  world.disks.set(name, disk);
  const storage = disk.open({ onSubmitted: () => view.endBatch() });
  const options = { name, digestKey: DEFAULT_DIGEST_KEY, random: new Prng(name), recentDeletionsMax: 10 };
  const { store } = await openStore(storage, options);
  const clock = new MachineClock(world.events).startTime(true);
  clock.now();
  world.lifetimes.watch(name, clock);
  const view: StoreObserver = new StoreObserver(world, name, clock, store);
  const fixture: Fixture = {
    ...{ world, disk, storage, store, view },
    put(key, text) {
      fixture.view.submit([{ key, observed: undefined, records: [] }]);
      return store.put(key, { contentType: "", value: Buffer.from(JSON.stringify(text)), expiresAtMs: 0 }, EPOCH_MS);
    },
    async flush() {
      await storage.write(store.takeChanges());
      store.markDurable();
    },
  };
  return fixture;
}

test("a valid history passes all checks", async (t) => {
  const { world, put, flush, view, disk } = await createFixture();
  const { dot } = put("a", "one");
  await flush();
  put("a", "two");
  await flush();
  view.checkSeen();
  t.is(world.failure, undefined);
  t.true(disk.knows(dot));
  t.false(disk.isLive(dot));
  t.is(world.ledger.find(dot)?.fate, "gone");
});

test("detects a value that disappears although no write replaced it", async (t) => {
  const { world, store, put, flush } = await createFixture();
  const { dot } = put("a", "one");
  await flush();
  store.drop(dot);
  await flush();
  t.is(world.failure?.check, "value-lost");
});

test("detects a resurrected value and a value that was never written", async (t) => {
  const fixture = await createFixture();
  const other = await createFixture(fixture.world, "n2");
  const { entry } = fixture.put("a", "one");
  await fixture.flush();
  other.store.merge(entry, new Context(), EPOCH_MS);
  await other.flush();
  t.is(fixture.world.failure, undefined);
  fixture.put("a", "two");
  await fixture.flush();
  // As if the first value were new here.
  fixture.store.context.has = () => false;
  fixture.store.merge(entry, new Context(), EPOCH_MS);
  await fixture.flush();
  t.is(fixture.world.failure?.check, "value-returned");

  const unrelated = await createFixture();
  unrelated.store.merge(entry, new Context(), EPOCH_MS);
  await unrelated.flush();
  t.is(unrelated.world.failure?.check, "value-from-nowhere");
});

test("a value lost to disk damage may return in the same batch that records the loss", async (t) => {
  const { world, store, put, flush } = await createFixture();
  const { dot, entry } = put("a", "one");
  await flush();
  store.applyFix(lossOf(dot));
  store.merge(entry, new Context(), EPOCH_MS);
  await flush();
  t.is(world.failure, undefined);
  t.true(...related(store.context, "has", dot));
});

test("nodes count as equal only once their state is durable", async (t) => {
  const [one, other] = [await createFixture(), await createFixture()];
  t.true(areEqual([one, other]));
  const { entry, dot } = one.put("a", "one");
  await one.flush();
  other.store.merge(entry, new Context(), EPOCH_MS);
  t.is(other.store.summary().root, one.store.summary().root);
  t.false(areEqual([one, other]), "the merge is not durable yet");
  await other.flush();
  t.true(areEqual([one, other]));
  for (const { store } of [one, other]) store.joinContext(Context.of([{ ...dot, counter: 2 }]));
  await one.flush();
  t.false(areEqual([one, other]), "the joined context is not durable yet");
});

test("detects a value that is in the context but missing from the store", async (t) => {
  const fixture = await createFixture();
  const other = await createFixture(fixture.world, "n2");
  const { dot } = fixture.put("a", "one");
  await fixture.flush();
  other.store.joinContext(Context.of([dot]));
  await other.flush();
  other.view.checkSeen();
  t.is(fixture.world.failure?.check, "seen-but-missing");
});

test("detects a value that is replicated before it is durable at its origin", async (t) => {
  const fixture = await createFixture();
  const other = await createFixture(fixture.world, "n2");
  const { entry } = fixture.put("a", "one");
  other.store.merge(entry, new Context(), EPOCH_MS);
  await other.flush();
  t.is(fixture.world.failure?.check, "left-before-durable");
});

test("detects an operation that no client requested, and an early expiry", async (t) => {
  const fixture = await createFixture();
  fixture.store.put("a", { contentType: "", value: Buffer.from("1"), expiresAtMs: 0 }, EPOCH_MS);
  t.is(fixture.world.failure?.check, "order-of-operations");

  // The check of lifetimes allows for a difference between the nodes' times.
  for (const [ttlMs, check] of [
    [1_000, "swept-early"],
    [60_000, "removed-too-soon"],
  ] as const) {
    const early = await createFixture();
    early.view.submit([{ key: "a", observed: undefined, records: [] }]);
    early.store.put("a", { contentType: "", value: Buffer.from("1"), expiresAtMs: EPOCH_MS + ttlMs }, EPOCH_MS);
    const hasty = { slice: () => early.store.remove("a", dotsOf(early.store.read("a")), EPOCH_MS) };
    early.view.watchSweep(hasty as never);
    hasty.slice();
    t.is(early.world.failure?.check, check);
  }
});

test("only writes that were known solely to a lost disk become uncertain", async (t) => {
  const fixture = await createFixture();
  const other = await createFixture(fixture.world, "n2");
  const shared = fixture.put("a", "one");
  await fixture.flush();
  other.store.merge(shared.entry, new Context(), EPOCH_MS);
  await other.flush();
  const unreplicated = fixture.put("b", "two");
  const deletion = fixture.put("a", "three");
  await fixture.flush();
  const fateOf = ({ dot }: Change) => [fixture.world.ledger.find(dot)?.fate, fixture.world.ledger.find(dot)?.uncertain];
  t.deepEqual(
    [fateOf(shared), fateOf(unreplicated)],
    [
      ["gone", false],
      ["live", false],
    ],
  );
  fixture.disk.empty();
  fixture.world.recomputeFates();
  t.deepEqual(
    [fateOf(shared), fateOf(unreplicated), fateOf(deletion)],
    [
      ["live", true],
      ["unknown", true],
      ["unknown", true],
    ],
  );
});

test("a value lost to disk damage may be sent at the moment of the loss, but not later and never as a deletion", async (t) => {
  for (const { gone, waits, expected } of [
    { gone: false, waits: 0, expected: undefined },
    { gone: false, waits: 1, expected: "sent-before-durable" },
    { gone: true, waits: 0, expected: "sent-before-durable" },
  ]) {
    const { world, disk, store, put, flush } = await createFixture();
    const network = new Network(world);
    network.attach("n1", {
      disk,
      deliver: () => false,
      deliverReversePoll: () => false,
      unreachable: () => undefined,
      hungUp: () => undefined,
    });
    const { dot, entry } = put("a", "one");
    await flush();
    store.applyFix(lossOf(dot));
    await flush();
    t.false(disk.knows(dot));
    world.events.next(world.events.nowMs + waits);
    const entries = [gone ? { key: "a", record: NO_RECORD, gone: [dot] } : entry];
    network.checkDurable("n1", { kind: "push", exchange: 1, context: Context.of([]), entries });
    t.is(world.failure?.check, expected);
  }
});

test("a lost key may be reported as absent once it is known to be deleted, even after a later loss", async (t) => {
  const { disk, store, put, flush } = await createFixture();
  const { dot } = put("a", "one");
  await flush();
  disk.damage.hit("ea", disk.get("ea")!);
  put("b", "two");
  await flush();
  const isLost = () => disk.damage.lostOf("a").length > 0;
  t.true(isLost(), "the damage is undetected, and the context still covers the value");
  store.applyFix(lossOf(dot));
  await flush();
  t.true(isLost(), "the key is quarantined");
  store.joinContext(Context.of([dot]));
  await flush();
  t.false(isLost(), "the key was deleted");
  store.applyFix(lossOf(dot));
  await flush();
  t.false(isLost(), "the dot of the deleted value was lost again");
});

/** The scrub result for a disk that has lost the only value of key "a". */
function lossOf(dot: Dot): ScrubFix {
  return { rows: [{ key: "ea", value: undefined }], lost: [{ dot, key: "a" }], marks: new Map(), tally: new Tally(DEFAULT_DIGEST_KEY) };
}

test("the simulated disk supports atomic batches, crashes, failures and copies", async (t) => {
  const queue: (() => void)[] = [];
  const disk = new Disk({ nowMs: () => 0, delayMs: () => 1, after: (_, callback) => queue.push(callback) });
  const value = Buffer.from("x");
  const write = (storage: Storage, key: string) =>
    storage.write([{ key, value }]).then(
      () => "durable",
      (error: Error) => error.name,
    );
  const first = disk.open({ onSubmitted: () => undefined });
  const written = write(first, "ea");
  t.is(first.get("ea"), undefined, "not visible before it is durable");
  queue.shift()!();
  t.is(await written, "durable");
  disk.takeCopy();
  void write(first, "eb");
  t.true(disk.crash(false));
  void write(disk.open({ onSubmitted: () => undefined }), "ec");
  t.true(disk.crash(true));
  t.deepEqual([...disk.rows().keys()], ["ea", "ec"]);
  const second = disk.open({ onSubmitted: () => undefined });
  disk.state = "full";
  const refused = write(second, "ed");
  queue.splice(0).forEach((callback) => callback());
  t.is(await refused, "ConcordError");
  disk.state = "well";
  t.is(await write(second, "ee"), "ConcordError", "after one failed write, all later writes fail");
  t.deepEqual(second.range("e", "f", 1), { rows: [{ key: "ea", value }], more: true });
  disk.restoreCopy();
  t.deepEqual([...disk.rows().keys()], ["ea"]);
});

test("a wrapped method gets all its arguments, however few the wrapper names", (t) => {
  const target = {
    separator: "-",
    join(first: string, second = "default") {
      return first + this.separator + second;
    },
  };
  intercept(target, "join", (join, first) => `${first}: ${join()}`);
  t.is(target.join("a", "b"), "a: a-b");
});

test("the simulator replaces the product's methods only through that wrapper", (t) => {
  const replacing = /\.bind\(|^\s*(?!world\.|this\.#?\w+ )[\w.#!]+\.\w+ = (async )?\(.*\) =>/m;
  t.deepEqual(
    listFiles("lib/sim").filter((path) => replacing.test(readText(path))),
    [],
  );
});
