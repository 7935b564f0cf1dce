/** A node that lacks the extension of a TTL deletes nothing, however long it was away. */
import test from "ava";
import { joining, listing } from "../../../support/virtual-cluster.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS, PRIMARY, RING, SessionCluster, sessions } from "../sessions.ts";

const KEYS = sessions(8);
const LONG_MS = 100 * DAY_MS;

for (const [away, awayMs] of [
  ["three hours", 3 * HOUR_MS],
  ["forty days", 40 * DAY_MS],
] as const)
  for (const ttlMs of [LONG_MS, undefined])
    test(`a node that was off for ${away} keeps what was ${ttlMs === undefined ? "made persistent" : "extended"} meanwhile`, async (t) => {
      const cluster = await SessionCluster.started(listing(3));
      await cluster.create("n3", KEYS, 30 * MINUTE_MS);
      cluster.stop("n3");
      await cluster.extend("n1", KEYS, ttlMs);
      await cluster.leap(awayMs);
      await cluster.start("n3");
      await cluster.pass(30_000);
      t.deepEqual(cluster.missing(KEYS), []);
    });

test("the larger side of a long split keeps what only the smaller side has extended", async (t) => {
  const cluster = await SessionCluster.started(listing(3));
  await cluster.create("n1", KEYS, 30 * MINUTE_MS);
  const heal = cluster.isolate("n3");
  await cluster.extend("n3", KEYS, LONG_MS);
  await cluster.leap(3 * HOUR_MS);
  t.deepEqual(cluster.heldAt("n1"), { n3: KEYS.length });
  heal();
  await cluster.pass(40_000);
  t.deepEqual([cluster.missing(KEYS), cluster.heldAt("n1")], [[], {}]);
});

for (const [name, mode] of Object.entries({ "the default mode": {}, "a ring": RING, "a primary": PRIMARY }))
  test(`${name}: the stalest node may start first, and run alone`, async (t) => {
    const cluster = await SessionCluster.started(listing(2), mode);
    const first = cluster.machine("n1").running!.node.primary?.route === "forward" ? "n2" : "n1";
    const second = first === "n1" ? "n2" : "n1";
    await cluster.create(first, KEYS, 40_000);
    cluster.stop(first);
    await cluster.pass(20_000);
    await cluster.extend(second, KEYS, LONG_MS);
    cluster.stop(second);
    await cluster.start(first);
    await cluster.leap(3 * HOUR_MS, 90_000);
    await cluster.start(second);
    await cluster.pass(30_000);
    t.deepEqual(cluster.missing(KEYS), []);
  });

test("a node whose full disk has refused the extensions keeps the collections", async (t) => {
  const cluster = await SessionCluster.started(listing(3));
  await cluster.create("n1", KEYS, 20_000);
  cluster.machine("n1").disk.fullUntilMs = Infinity;
  await cluster.extend("n2", KEYS, LONG_MS);
  await cluster.pass(MINUTE_MS);
  t.is(cluster.missing(KEYS).length, KEYS.length, "only n1 hides them");
  cluster.machine("n1").disk.fullUntilMs = 0;
  await cluster.pass(90_000);
  t.deepEqual(cluster.missing(KEYS), []);
});

test("the context in a busy peer's ping proves nothing until its extensions have arrived", async (t) => {
  const cluster = await SessionCluster.started(listing(2));
  await cluster.run(
    "n1",
    KEYS.map((key) => ({ key, value: Buffer.from("1"), ttlMs: 20_000 })),
  );
  cluster.machine("n1").disk.fullUntilMs = Infinity;
  await cluster.extend("n2", KEYS, LONG_MS);
  cluster.keepWriting(MINUTE_MS);
  await cluster.pass(MINUTE_MS);
  cluster.machine("n1").disk.fullUntilMs = 0;
  await cluster.pass(90_000);
  t.deepEqual(cluster.missing(KEYS), []);
});

test("a hub that no longer pings its spoke keeps what the spoke may have extended, also after a restart", async (t) => {
  const cluster = await SessionCluster.started([listing(1)[0]!, { name: "n2", peers: ["n1"], startMs: 0 }]);
  await cluster.create("n1", KEYS, 30 * MINUTE_MS);
  const heal = cluster.isolate("n2");
  await cluster.extend("n2", KEYS, LONG_MS);
  await cluster.leap(35 * MINUTE_MS);
  cluster.stop("n1");
  await cluster.start("n1");
  await cluster.leap(3 * HOUR_MS);
  t.deepEqual([cluster.machine("n1").running!.node.replica.membership.peers(), cluster.heldAt("n1")], [[], { n2: KEYS.length }]);
  heal();
  await cluster.pass(40_000);
  t.deepEqual(cluster.missing(KEYS), []);
});

test("a returning node waits for a member that it has never met, and that is away", async (t) => {
  const cluster = new SessionCluster(joining(3));
  await cluster.start("n1", "n2");
  await cluster.pass(35_000);
  await cluster.create("n2", KEYS, 30 * MINUTE_MS);
  cluster.stop("n2");
  await cluster.start("n3");
  await cluster.pass(15_000);
  const heal = cluster.isolate("n3");
  await cluster.extend("n3", KEYS, LONG_MS);
  await cluster.leap(3 * HOUR_MS);
  await cluster.start("n2");
  await cluster.pass(30_000);
  heal();
  await cluster.pass(40_000);
  t.deepEqual(cluster.missing(KEYS), []);
});

test("a member that only another member has reached counts as having seen what was written then", async (t) => {
  const cluster = await SessionCluster.started(listing(3));
  const links = [["n1", "n3"] as const, ["n3", "n1"] as const];
  cluster.network.begin({ kind: "cut", shape: "cut-asymmetric", atMs: 0, untilMs: Infinity, links });
  await cluster.pass(2 * MINUTE_MS);
  await cluster.create("n1", KEYS, 2 * MINUTE_MS);
  await cluster.pass(30_000);
  const heal = cluster.isolate("n3");
  await cluster.extend("n3", KEYS, LONG_MS);
  // n1 has all that n2 holds, up to a time after the deadline, and cannot ask it any more.
  cluster.stop("n1");
  await cluster.start("n1");
  await cluster.pass(20_000);
  await cluster.leap(5 * MINUTE_MS);
  cluster.stop("n2");
  await cluster.leap(3 * HOUR_MS);
  await cluster.start("n2");
  heal();
  await cluster.pass(MINUTE_MS);
  t.deepEqual(cluster.missing(KEYS), []);
});

test("a member that hands its extensions over and leaves voids the horizon of the member that took them", async (t) => {
  const cluster = await SessionCluster.started(listing(4));
  await cluster.create("n1", KEYS, MINUTE_MS);
  const heal = cluster.isolate("n3");
  await cluster.extend("n3", KEYS, LONG_MS);
  await cluster.pass(2 * MINUTE_MS);
  // Only n2 gets the data of n3.
  cluster.stop("n4");
  const healFirst = cluster.isolate("n1");
  heal();
  await cluster.pass(20_000);
  await cluster.result(new Promise<void>((left) => cluster.machine("n3").leave(MINUTE_MS, left)));
  await cluster.pass(2_000);
  cluster.stop("n2", "n3");
  const { node } = cluster.machine("n1").running!;
  const { id, address } = node.replica.membership.find("n3")!;
  node.operate({ type: "forget", id, address });
  await cluster.pass(MINUTE_MS);
  await cluster.start("n2", "n4");
  healFirst();
  await cluster.pass(40_000);
  t.deepEqual(cluster.missing(KEYS), []);
});

test("a node that returns forty days after another has left does not make that a member again", async (t) => {
  const cluster = await SessionCluster.started(joining(3));
  cluster.stop("n2");
  await cluster.result(new Promise<void>((left) => cluster.machine("n3").leave(MINUTE_MS, left)));
  await cluster.pass(2_000);
  cluster.stop("n3");
  await cluster.leap(40 * DAY_MS);
  await cluster.start("n2");
  await cluster.pass(30_000);
  const membersAt = (name: string) => cluster.machine(name).running!.node.replica.members.contacts.holders.map((holder) => holder.name);
  t.deepEqual([membersAt("n1"), membersAt("n2")], [["n2"], ["n1"]]);
});

test("a value whose first TTL a node has missed survives there, although it has expired at another node", async (t) => {
  const [key] = sessions(1) as [string];
  const cluster = await SessionCluster.started(listing(3));
  await cluster.run("n1", [{ key, value: Buffer.from("1") }]);
  cluster.stop("n3");
  await cluster.extend("n1", [key], 30_000);
  await cluster.extend("n1", [key], 40_000);
  const healFirst = cluster.isolate("n2");
  await cluster.extend("n2", [key], LONG_MS);
  await cluster.start("n3");
  const { puller } = cluster.machine("n3").running!.node.replica.copy;
  puller.pause(cluster.machine("n3").clock.now());
  await cluster.pass(MINUTE_MS);
  t.is(cluster.kv("n1").get(key), undefined);
  cluster.stop("n1");
  healFirst();
  await cluster.pass(15_000);
  await cluster.extend("n2", [key], LONG_MS);
  puller.resume();
  await cluster.start("n1");
  await cluster.pass(40_000);
  t.deepEqual(cluster.missing([key]), []);
});
