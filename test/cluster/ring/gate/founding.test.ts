/** How a ring gets its first table and its first ready copies, and what a node that has lost its folder does instead. */
import test from "ava";
import * as fc from "fast-check";
import { compareLayouts } from "../../../../lib/cluster/ring/layout.ts";
import { partitionsOf } from "../../../../lib/cluster/ring/table.ts";
import { TABLE } from "../../../../lib/core/partitions/partition-rows.ts";
import { holds } from "../../../support/property.ts";
import { joining, keys, listing, VirtualRing } from "../virtual-ring.ts";
import { REFUSED } from "../../../../lib/core/interface/problems.ts";

const PARTITIONS = 4;

test("nodes that start together found exactly one ring", async (t) => {
  const cluster = new VirtualRing(listing(4));
  await cluster.start("n1", "n2", "n3", "n4");
  await cluster.settle();
  t.is(cluster.world.coverage.of("founded"), PARTITIONS);
});

test("no ring is founded while a listed peer has never answered, until it is forgotten", async (t) => {
  const cluster = new VirtualRing(listing(3));
  await cluster.start("n1", "n2");
  await cluster.pass(60_000);
  for (const name of ["n1", "n2"]) {
    t.false(cluster.machine(name).serves("k"));
    t.regex(cluster.view(name).waiting!, /waits for n3/);
    cluster.machine(name).operate({ type: "forget", id: "", address: "n3" });
  }
  await cluster.settle();
  t.is(cluster.view("n1").waiting, undefined);
});

test("wiped nodes serve nothing while the node with the data is away, and then inherit their assignments", async (t) => {
  const cluster = new VirtualRing(listing(3), { copies: 3 });
  await cluster.start("n1", "n2", "n3");
  await cluster.settle();
  await cluster.write(keys(12));
  cluster.machine("n3").crash();
  for (const name of ["n1", "n2"]) cluster.wipe(name);
  cluster.world.clusterName = "named";
  await cluster.start("n1", "n2");
  await cluster.pass(60_000);
  t.deepEqual([...cluster.ring("n1").stores.held(), ...cluster.ring("n2").stores.held()], []);
  await cluster.start("n3");
  await cluster.settle();
  t.is(cluster.countAt("n1"), 12);
});

test("a wiped node takes over the assignments of its address, and nothing else moves", async (t) => {
  const cluster = new VirtualRing(listing(4), { partitions: 8 });
  await cluster.start("n1", "n2", "n3", "n4");
  await cluster.settle();
  await cluster.write(keys(20));
  const assignments = () => cluster.running.map(({ name, id }) => partitionsOf(cluster.ring(name).table!, id!));
  const [before, oldId, closed] = [assignments(), cluster.machine("n2").id, cluster.world.coverage.of("closed")];
  cluster.wipe("n2");
  await cluster.start("n2");
  await cluster.settle();
  t.not(cluster.machine("n2").id, oldId);
  t.deepEqual(assignments(), before);
  t.is(cluster.world.coverage.of("closed"), closed);
});

test("a wiped first node without peers hears from its ring before it founds another", async (t) => {
  const cluster = new VirtualRing(joining(3));
  await cluster.start("n1", "n2", "n3");
  await cluster.settle();
  await cluster.write(keys(12));
  cluster.wipe("n1");
  for (const name of ["n2", "n3"]) cluster.machine(name).unreachable("n1", REFUSED);
  await cluster.start("n1");
  await cluster.settle();
  t.is(cluster.world.coverage.of("founded"), PARTITIONS);
});

// A holder of all partitions makes a new table at once, and any other waits without one.
for (const [share, names] of [
  ["all", ["n2"]],
  ["some", ["n2", "n3"]],
] as const)
  test(`it also hears from holders of ${share} partitions whose tables are damaged`, async (t) => {
    const cluster = new VirtualRing(joining(names.length + 1));
    await cluster.start("n1", ...names);
    await cluster.settle();
    await cluster.write(keys(12));
    cluster.wipe("n1");
    for (const holder of cluster.running) {
      holder.crash();
      holder.disk.damage.hit(TABLE, holder.disk.get(TABLE)!);
    }
    await cluster.start(...names);
    await cluster.pass(2_000);
    for (const holder of cluster.running) holder.unreachable("n1", REFUSED);
    await cluster.start("n1");
    await cluster.settle();
    t.is(cluster.world.coverage.of("founded"), PARTITIONS);
  });

test("if it is cut off, its own ring gives way later, and the writes of both survive", async (t) => {
  const cluster = new VirtualRing(joining(3));
  await cluster.start("n1", "n2", "n3");
  await cluster.settle();
  await cluster.write(keys(12));
  const { origin } = cluster.ring("n2");
  cluster.wipe("n1");
  const reconnect = cluster.isolate("n1");
  await cluster.start("n1");
  await cluster.until("a second ring", () => cluster.machine("n1").serves("k"), 100);
  await cluster.write(keys(12, "alone"));
  reconnect();
  await cluster.settle();
  t.is(cluster.ring("n1").origin, origin);
  t.is(cluster.world.coverage.of("demoted"), PARTITIONS);
  t.is(cluster.world.ledger.records.filter(({ fate, uncertain }) => fate === "live" && !uncertain).length, 24);
});

test("layouts are totally ordered, and an edit never makes one lose", async (t) => {
  const rank = fc.record({
    origin: fc.constantFrom("a", "b", "c"),
    version: fc.integer({ min: 1, max: 3 }),
    hash: fc.constantFrom("x", "y"),
  });
  await holds(
    t,
    fc.property(rank, rank, rank, (a, b, c) => {
      const isAntisymmetric = Math.sign(compareLayouts(a, b)) + Math.sign(compareLayouts(b, a)) === 0;
      const isTransitive = compareLayouts(a, b) <= 0 || compareLayouts(b, c) <= 0 || compareLayouts(a, c) > 0;
      return isAntisymmetric && isTransitive && (compareLayouts(a, b) < 0 || compareLayouts({ ...a, version: a.version + 1 }, b) > 0);
    }),
    { numRuns: 500 },
  );
});
