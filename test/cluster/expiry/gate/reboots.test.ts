/** Machines that boot with wrong clocks: what they remove, what they keep on disk, and whose time the others follow. */
import test from "ava";
import { keyToBytes } from "../../../../lib/core/data/layout.ts";
import { starOf } from "../../../../lib/sim/generate/star.ts";
import { EPOCH_MS } from "../../../../lib/sim/world/clock.ts";
import { compared } from "../../../support/explained.ts";
import { longTest } from "../../../support/long.ts";
import { listing } from "../../../support/virtual-cluster.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS, PRIMARY, RING, SessionCluster, sessions, setField } from "../sessions.ts";

const YEAR_MS = 365 * DAY_MS;
const STRINGS = sessions(3, "string");
const HASHES = sessions(3, "hash");
const ALL = [...STRINGS, ...HASHES];

const setString = (key: string, ttlMs: number) => ({ key, value: Buffer.from("1"), ttlMs });

/** `later`: shops that are not started yet. */
async function star(shops: readonly string[], later: readonly string[] = []): Promise<SessionCluster> {
  const { nodes, nat } = starOf(["hub", ...shops, ...later], 1);
  const cluster = new SessionCluster(nodes, { faults: [nat] });
  await cluster.start("hub", ...shops);
  await cluster.pass(35_000);
  return cluster;
}

async function writeAll(cluster: SessionCluster, node: string, ttlMs: number): Promise<void> {
  await cluster.run(node, [...STRINGS.map((key) => setString(key, ttlMs)), ...HASHES.map((key) => setField(key, "old", ttlMs))]);
}

function storedAt(cluster: SessionCluster, node: string, keys: readonly string[]): string[] {
  const { stores } = cluster.machine(node);
  return keys.filter((key) => stores.some((store) => store.read(keyToBytes(key)).length > 0 || store.collections.has(key)));
}

/** In whole minutes. */
function errorsOf(cluster: SessionCluster): number[] {
  const trueMs = EPOCH_MS + cluster.world.events.trueMs;
  return cluster.running.map(({ running }) => Math.abs(Math.round((running!.clock.now().wallMs - trueMs) / MINUTE_MS)));
}

function guessing(cluster: SessionCluster): string[] {
  return cluster.running.filter(({ running }) => running!.clock.time.isGuessed).map(({ name }) => name);
}

for (const hub of ["runs on", "has just rebooted"])
  for (const shop of ["a member", "a new shop"])
    test(`${shop} that boots nine years ahead removes nothing, if the hub ${hub}`, async (t) => {
      const cluster = await star(shop === "a member" ? ["shop"] : [], shop === "a member" ? [] : ["shop"]);
      await writeAll(cluster, "hub", YEAR_MS);
      const heal = cluster.isolate("shop");
      await cluster.reboot({ shop: 9 * YEAR_MS });
      await cluster.leap(11 * MINUTE_MS, 5_000);
      if (hub === "has just rebooted") await cluster.reboot({ hub: 0 });
      heal();
      await cluster.pass(25_000);
      await cluster.leap(2 * HOUR_MS, 15_000);
      t.is(errorsOf(cluster)[0], 0, "the hub keeps its time");
      cluster.machine("shop").clock.set(0);
      await cluster.pass(25_000);
      t.deepEqual(errorsOf(cluster), [0, 0]);
      t.deepEqual(cluster.missing(ALL), []);
      t.deepEqual(guessing(cluster), []);
    });

for (const [name, mode] of Object.entries({ "a ring": RING, "a primary": PRIMARY }))
  longTest(`with ${name}, a node that boots alone and nine years ahead removes nothing`, async (t) => {
    const cluster = await SessionCluster.started(listing(2), mode);
    await writeAll(cluster, "n1", YEAR_MS);
    cluster.stop("n2");
    await cluster.reboot({ n1: 9 * YEAR_MS });
    await cluster.leap(2 * HOUR_MS, 90_000);
    await cluster.start("n2");
    await cluster.pass(40_000);
    t.deepEqual(cluster.missing(ALL), []);
  });

for (const isCorrected of [true, false])
  test(`shops that boot at the time of their shutdown do not set the hub back, ${isCorrected ? "with" : "without"} NTP`, async (t) => {
    const cluster = await star(["s1", "s2"]);
    const heal = cluster.isolate("hub");
    await cluster.reboot({ s1: -12 * HOUR_MS, s2: -12 * HOUR_MS }, 12 * HOUR_MS);
    await cluster.leap(11 * MINUTE_MS, 5_000);
    await cluster.reboot({ hub: 0 });
    for (const shop of isCorrected ? ["s1", "s2"] : []) cluster.machine(shop).clock.set(0);
    heal();
    await cluster.pass(30_000);
    t.deepEqual(errorsOf(cluster), [0, 0, 0]);
  });

test("after a night without power, a shop whose clock is behind takes the guess of its hub", async (t) => {
  const cluster = await star(["shop"]);
  await cluster.reboot({ hub: 0, shop: -2 * HOUR_MS }, 12 * HOUR_MS);
  await cluster.pass(30_000);
  t.deepEqual(errorsOf(cluster), [0, 0]);
  t.deepEqual(guessing(cluster), ["hub", "shop"]);
});

test("members that have joined and stay away do not keep the others from confirming their time", async (t) => {
  const cluster = await SessionCluster.started(starOf(["hub", "c1", "c2", "c3"], 1).nodes);
  cluster.stop("c1", "c2");
  await cluster.reboot({ hub: 0, c3: 0 }, HOUR_MS);
  await cluster.leap(11 * MINUTE_MS, 25_000);
  t.deepEqual(guessing(cluster), []);
});

longTest("20 nodes, which each hear only a few others, confirm their time after a power cut and correct it", async (t) => {
  const cluster = await SessionCluster.started(listing(20));
  const names = cluster.running.map(({ name }) => name);
  await cluster.reboot(Object.fromEntries(names.map((name) => [name, -HOUR_MS])), 2 * HOUR_MS);
  await cluster.leap(11 * MINUTE_MS, 15_000);
  t.deepEqual(guessing(cluster), []);
  for (const { clock } of cluster.running) clock.set(0);
  for (let left = 5; left > 0; left--) await cluster.leap(4 * MINUTE_MS, 12_000);
  t.deepEqual(new Set(errorsOf(cluster)), new Set([0]));
});

test("a shop that has written in the future stamps its writes with the right time once the hub has confirmed it", async (t) => {
  const cluster = await star(["shop"]);
  const heal = cluster.isolate("shop");
  await cluster.reboot({ shop: 9 * YEAR_MS });
  await cluster.write(["early"], "put", "shop");
  heal();
  await cluster.pass(20_000);
  await cluster.write(["late"], "put", "shop");
  t.true(...compared(cluster.kv("hub").get("late")!.writtenMs, "<=", EPOCH_MS + cluster.world.events.trueMs + 1_000));
});

test("a collection that was stamped in the future still waits for an absent member", async (t) => {
  const cluster = await star(["s1", "s2"]);
  const heal = cluster.isolate("s1");
  await cluster.reboot({ s1: 9 * YEAR_MS });
  await cluster.write(["early"], "put", "s1");
  cluster.machine("s1").clock.set(0);
  await cluster.create("s1", HASHES, 30 * MINUTE_MS);
  heal();
  await cluster.pass(40_000);
  const healOther = cluster.isolate("s2");
  await cluster.extend("s2", HASHES, YEAR_MS);
  await cluster.pass(30_000);
  await cluster.leap(3 * HOUR_MS, 40_000);
  healOther();
  await cluster.pass(40_000);
  t.deepEqual(cluster.missing(HASHES), []);
});

for (const [name, nodes, mode] of [
  ["a single node", listing(1), {}],
  ["a primary", listing(2), PRIMARY],
] as const)
  test(`the timestamps of ${name} are fencing numbers, and never fall`, async (t) => {
    const cluster = await SessionCluster.started(nodes, mode);
    const { stamps } = cluster.machine("n1").store!;
    const aheadMs = stamps.next(EPOCH_MS + 9 * YEAR_MS).ms;
    await cluster.pass(15_000);
    t.true(...compared(stamps.latest.ms, ">=", aheadMs));
  });

test("after a power cut, a cluster frees what has expired meanwhile", async (t) => {
  const cluster = await SessionCluster.started(listing(3));
  await writeAll(cluster, "n1", HOUR_MS);
  await cluster.reboot({ n1: 0, n2: 0, n3: 9 * YEAR_MS }, DAY_MS);
  await cluster.pass(30_000);
  t.deepEqual(storedAt(cluster, "n3", ALL), []);
  t.deepEqual(errorsOf(cluster), [0, 0, 0]);
});

test("a shop that boots offline years ahead frees its own expired keys, so a correction of its clock brings none back", async (t) => {
  const cluster = await star(["shop"]);
  cluster.isolate("shop");
  await cluster.reboot({ shop: 9 * YEAR_MS });
  await cluster.pass(2 * MINUTE_MS);
  await writeAll(cluster, "shop", 1_000);
  await cluster.pass(30_000);
  t.deepEqual(guessing(cluster), ["shop"]);
  t.deepEqual(storedAt(cluster, "shop", ALL), []);
});

longTest("a shop that is offline for a month beside a rate limiter keeps at most one live set for each reboot", async (t) => {
  const [days, windows, clients] = [30, 3, 2];
  const cluster = await star(["shop"]);
  cluster.stop("hub");
  const written: string[] = [];
  for (let day = 1; day <= days; day++) {
    await cluster.reboot({ shop: 0 }, 14 * HOUR_MS);
    await cluster.leap(HOUR_MS, 2_000);
    for (let window = 1; window <= windows; window++) {
      await cluster.leap(3 * HOUR_MS, 8_000);
      const [strings, hashes] = [sessions(clients, `s${day}.${window}.`), sessions(clients, `h${day}.${window}.`)];
      await cluster.run("shop", [
        ...strings.map((key) => setString(key, MINUTE_MS)),
        ...hashes.map((key) => setField(key, "n", MINUTE_MS)),
      ]);
      written.push(...strings, ...hashes);
    }
  }
  const kept = storedAt(cluster, "shop", written).length;
  t.log(`${kept} of ${written.length} keys are kept, with ${2 * clients} in a live set`);
  t.true(...compared(kept, "<=", days * 2 * clients));
  await cluster.start("hub");
  await cluster.leap(HOUR_MS, 60_000);
  t.deepEqual(storedAt(cluster, "shop", written), []);
});

test("nodes whose shared guess is years ahead remove nothing, although both have answered", async (t) => {
  const cluster = await SessionCluster.started(listing(2));
  await writeAll(cluster, "n1", YEAR_MS);
  await cluster.reboot({ n1: 9 * YEAR_MS, n2: 8 * YEAR_MS });
  await cluster.leap(2 * HOUR_MS, 90_000);
  t.deepEqual(guessing(cluster), ["n1", "n2"]);
  t.deepEqual(storedAt(cluster, "n1", ALL), ALL);
});
