/** The deletion of a counter beside other nodes' increments, and when the sweep removes its zero. */
import test from "ava";
import { keyToBytes } from "../../../lib/core/data/layout.ts";
import { ConcordError } from "../../../lib/core/errors.ts";
import { starOf } from "../../../lib/sim/generate/star.ts";
import { holds } from "../../support/property.ts";
import { listing } from "../../support/virtual-cluster.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS, PRIMARY, RING, SessionCluster } from "./sessions.ts";
import { ZERO_LAWS } from "./zero-laws.ts";

for (const { title, property, numRuns } of ZERO_LAWS) test.serial(title, (t) => holds(t, property, { numRuns }));

const KEY = "sliding/views";
const DELETE = { key: KEY, value: undefined };
const add = (increment: number) => ({ key: KEY, value: new Uint8Array(), increment });

function storing(cluster: SessionCluster): string[] {
  return cluster.running.filter(({ stores }) => stores.some((store) => store.read(keyToBytes(KEY)).length > 0)).map(({ name }) => name);
}

function counts(cluster: SessionCluster): string[] {
  return cluster.running.map(({ name }) => Buffer.from(cluster.kv(name).get(KEY)?.value ?? []).toString());
}

for (const [name, mode] of Object.entries({ peers: {}, "a primary": PRIMARY, "a ring": RING }))
  test(`with ${name}, a zero does not count, and is soon removed`, async (t) => {
    const cluster = await SessionCluster.started(listing(3), mode);
    const node = cluster.running.find(
      (machine) => machine.serves(KEY) && machine.running!.node.replica.primary?.election.followed === undefined,
    )!.name;
    await cluster.run(node, [add(100), DELETE]);
    t.true(storing(cluster).includes(node));
    t.is(cluster.kv(node).status().keys, 0);
    await cluster.pass(30_000);
    t.deepEqual(storing(cluster), []);
  });

test("a zero waits for an absent member, through any number of later collections", async (t) => {
  const cluster = await SessionCluster.started(listing(3));
  await cluster.run("n1", [add(100)]);
  const heal = cluster.isolate("n3");
  for (let collection = 0; collection < 3; collection++) {
    await cluster.run("n1", [add(10), DELETE]);
    await cluster.leap(2 * HOUR_MS);
  }
  await cluster.run("n3", [add(1)]);
  heal();
  await cluster.leap(2 * HOUR_MS, MINUTE_MS);
  t.deepEqual(counts(cluster), ["1", "1", "1"]);
});

test("a zero does not wait for a member that died before the counter began", async (t) => {
  const cluster = await SessionCluster.started(listing(3));
  cluster.stop("n3");
  await cluster.pass(30_000);
  await cluster.leap(HOUR_MS);
  await cluster.run("n1", [add(100), DELETE]);
  await cluster.pass(30_000);
  t.deepEqual(storing(cluster), []);
});

test("a zero waits for a peer that answers, but has not merged it", async (t) => {
  const cluster = await SessionCluster.started(listing(2));
  await cluster.run("n1", [add(100)]);
  const store = cluster.machine("n2").store!;
  const [merge, drop] = [store.merge.bind(store), store.drop.bind(store)];
  const refuse = (): never => {
    throw new ConcordError("overloaded", "the test says so");
  };
  Object.assign(store, { merge: refuse, drop: () => undefined });
  await cluster.run("n1", [DELETE]);
  await cluster.pass(20_000);
  await cluster.run("n2", [add(1)]);
  Object.assign(store, { merge, drop });
  await cluster.pass(MINUTE_MS);
  t.deepEqual(counts(cluster), ["1", "1"]);
});

test("a hub removes a zero although its sites never call at the same time", async (t) => {
  const { nodes, nat } = starOf(["hub", "a", "b"], 1);
  const cluster = new SessionCluster(nodes, { faults: [nat] });
  await cluster.start("hub", "a", "b");
  await cluster.pass(35_000);
  await cluster.run("hub", [add(100)]);
  await cluster.pass(10_000);
  cluster.stop("a", "b");
  await cluster.run("hub", [DELETE]);
  for (const site of ["a", "b"]) {
    await cluster.leap(DAY_MS / 2);
    t.deepEqual(storing(cluster), ["hub"]);
    await cluster.start(site);
    await cluster.pass(MINUTE_MS);
    cluster.stop(site);
  }
  await cluster.pass(MINUTE_MS);
  t.deepEqual(storing(cluster), []);
});
