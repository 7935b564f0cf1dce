/** Expired collections leave the disk, although their removal needs proof. */
import test from "ava";
import { QUESTION_KEYS_MAX } from "../../../../lib/core/wire/expiry-proof.ts";
import { longTest, longTestIf } from "../../../support/long.ts";
import { listing, SETTINGS } from "../../../support/virtual-cluster.ts";
import { HOUR_MS, MINUTE_MS, PRIMARY, RING, SessionCluster, sessions, setField } from "../sessions.ts";

const KEYS = sessions(12);

for (const [name, count, mode] of [
  ["three nodes", 3, {}],
  ["a ring", 4, RING],
  ["a primary", 2, PRIMARY],
  ["eighteen nodes", 18, {}],
] as const)
  longTestIf(count > 16)(`${name}: expired collections are removed within a minute under steady writes`, async (t) => {
    const cluster = await SessionCluster.started(listing(count), mode);
    const writer = cluster.machine("n1").running!.node.primary?.route === "forward" ? "n2" : "n1";
    const keys = cluster.at(writer, KEYS);
    cluster.keepWriting(40_000);
    await cluster.create(writer, keys, 10_000);
    t.deepEqual([cluster.stored(keys), keys.length > 0], [keys, true]);
    await cluster.pass(30_000);
    t.deepEqual(cluster.stored(keys), []);
  });

test("a hash whose last two fields were removed at different nodes leaves nothing behind", async (t) => {
  const cluster = await SessionCluster.started(listing(2));
  const [key] = KEYS as [string];
  await cluster.run("n1", [setField(key, "n1"), setField(key, "n2", HOUR_MS)]);
  const heal = cluster.isolate("n2");
  for (const node of ["n1", "n2"]) {
    const changes = [{ kind: "remove", name: Buffer.from(node) }] as const;
    await cluster.run(node, [{ key, value: undefined, collection: { type: "hash", changes } }]);
  }
  heal();
  await cluster.pass(MINUTE_MS);
  t.deepEqual(cluster.stored([key]), []);
});

test("full disks recover through expiry, although each has refused writes of the other", async (t) => {
  const cluster = await SessionCluster.started(listing(2));
  const disks = cluster.running.map(({ disk }) => disk);
  await cluster.create("n1", KEYS, 30_000);
  for (const [at, disk] of disks.entries()) {
    for (const other of disks) other.fullUntilMs = other === disk ? 0 : Infinity;
    await cluster.run(`n${at + 1}`, [setField(`sliding/only${at}`, "f")]);
    await cluster.extend(`n${at + 1}`, at === 0 ? KEYS.slice(0, 6) : KEYS.slice(6), 35_000);
  }
  for (const disk of disks) disk.fullUntilMs = Infinity;
  await cluster.pass(90_000);
  t.deepEqual(cluster.stored(KEYS), []);
});

for (const [name, mode] of Object.entries({ "three nodes": {}, "a ring": { ring: { ...RING.ring, copies: 3 } } }))
  test(`${name}: a dead member keeps only the collections of its time, also after restarts, until it is forgotten`, async (t) => {
    const cluster = await SessionCluster.started(listing(3), mode);
    await cluster.create("n1", KEYS, 30_000);
    cluster.stop("n3");
    await cluster.pass(90_000);
    for (const round of ["first", "second"]) {
      const later = sessions(12, round);
      await cluster.create("n1", later, 20_000);
      cluster.stop("n1", "n2");
      await cluster.start("n1", "n2");
      await cluster.pass(45_000);
      t.deepEqual([cluster.stored([...KEYS, ...later]), cluster.heldAt("n1")], [KEYS, { n3: KEYS.length }]);
    }
    cluster.machine("n2").forget(cluster.machine("n3"));
    await cluster.pass(45_000);
    t.deepEqual([cluster.stored(KEYS), cluster.heldAt("n1")], [[], {}]);
  });

test("a member that returns ends its hold", async (t) => {
  const cluster = await SessionCluster.started(listing(2));
  await cluster.create("n1", KEYS, 30_000);
  cluster.stop("n2");
  await cluster.leap(3 * HOUR_MS);
  t.deepEqual(cluster.stored(KEYS), KEYS);
  await cluster.start("n2");
  await cluster.pass(30_000);
  t.deepEqual(cluster.stored(KEYS), []);
});

test("a dead node holds nothing of the partitions that it had no copy of", async (t) => {
  const cluster = await SessionCluster.started(listing(3), RING);
  const own = cluster.at("n1", sessions(24));
  const shared = cluster.at("n3", own);
  await cluster.create("n1", own, 30_000);
  cluster.stop("n3");
  await cluster.pass(MINUTE_MS);
  t.deepEqual([cluster.stored(own), shared.length > 0, shared.length < own.length], [shared, true, true]);
});

test("members that are never up together each give their proof in turn", async (t) => {
  const cluster = await SessionCluster.started(listing(3));
  await cluster.create("n1", KEYS, 30_000);
  cluster.stop("n3");
  await cluster.pass(MINUTE_MS);
  cluster.stop("n2");
  await cluster.pass(30_000);
  t.deepEqual(cluster.stored(KEYS), KEYS);
  await cluster.start("n3");
  await cluster.pass(30_000);
  t.deepEqual(cluster.stored(KEYS), []);
});

test("a peer gives the proof for a member that only it reaches", async (t) => {
  const cluster = await SessionCluster.started(listing(3));
  const links = [["n1", "n3"] as const, ["n3", "n1"] as const];
  cluster.network.begin({ kind: "cut", shape: "cut-asymmetric", atMs: 0, untilMs: Infinity, links });
  await cluster.create("n1", KEYS, 30_000);
  await cluster.pass(90_000);
  t.deepEqual(cluster.stored(KEYS), []);
});

test("a new primary removes what the old one has left, once that has returned", async (t) => {
  const cluster = await SessionCluster.started(listing(2), PRIMARY);
  const old = cluster.machine("n1").running!.node.primary!.route === "here" ? "n1" : "n2";
  await cluster.create(old, KEYS, 30_000);
  cluster.stop(old);
  await cluster.pass(MINUTE_MS);
  t.deepEqual(cluster.stored(KEYS), KEYS);
  await cluster.start(old);
  await cluster.pass(30_000);
  t.deepEqual([cluster.stored(KEYS), cluster.machine(old).running!.node.primary!.route], [[], "forward"]);
});

test("an address that has never answered holds nothing back once a member has", async (t) => {
  const cluster = new SessionCluster(listing(3));
  await cluster.start("n1");
  await cluster.create("n1", sessions(2), 5_000);
  await cluster.pass(30_000);
  t.deepEqual(cluster.stored(sessions(2)), sessions(2));
  await cluster.start("n2");
  await cluster.pass(40_000);
  t.deepEqual(cluster.stored(sessions(2)), []);
});

test("a backlog takes ever fewer round trips", async (t) => {
  const settings = { ...SETTINGS, linkMs: 300, pushKeysMax: 100_000, answerBytesMax: 1_000_000 };
  const cluster = await SessionCluster.started(listing(2), { settings });
  const keys = sessions(8 * QUESTION_KEYS_MAX);
  await cluster.result(cluster.kv("n1").write(keys.map((key) => setField(key, "f", 10_000))));
  await cluster.pass(40_000);
  const questions = cluster.lines("n1 → n2 read-request").map((line) => Number(/\((\d+)\)/.exec(line)![1]));
  // The questions of one round have consecutive numbers, and the push of its removals follows.
  const rounds = questions.filter((exchange) => !questions.includes(exchange - 1));
  t.deepEqual([cluster.stored(keys).length, questions.length, rounds.length], [0, 8, 4]);
});

longTest("under steady writes, the pings prove expiries, so a fast writer does not depend on round trips", async (t) => {
  const cluster = await SessionCluster.started(listing(2), { settings: { ...SETTINGS, linkMs: 1_500 } });
  const { events } = cluster.world;
  const { store, running } = cluster.machine("n1");
  for (let afterMs = 0; afterMs < 30_000; afterMs += 100)
    for (const node of ["n1", "n2"])
      events.after(afterMs, () => void cluster.kv(node).write([{ key: `sliding/${node}`, value: Buffer.from("1") }]));
  await cluster.pass(10_000);
  const lifetime = { beganMs: 0, endedMs: running!.clock.now().wallMs };
  t.true(store!.mayBeExtended(lifetime));
  await cluster.pass(19_000);
  t.false(store!.mayBeExtended(lifetime));
});
