/** The cluster level rises when the last member has been upgraded, and no earlier. */
import test from "ava";
import { ClusterLevel } from "../../../lib/cluster/membership/cluster-level.ts";
import type { Message } from "../../../lib/core/wire/message.ts";
import { starOf } from "../../../lib/sim/generate/star.ts";
import type { Plan, PlannedNode } from "../../../lib/sim/plan.ts";
import { longTestIf } from "../../support/long.ts";
import { joining, listing, VirtualCluster } from "../../support/virtual-cluster.ts";

const UPGRADE_MS = 20_000;

/** All nodes run the last release, and a restart upgrades one. */
async function oldCluster(nodes: readonly PlannedNode[], mode: Partial<Pick<Plan, "ring" | "primary" | "faults">> = {}) {
  const cluster = new VirtualCluster(
    nodes.map((node) => ({ ...node, upgradedMs: UPGRADE_MS })),
    mode,
  );
  await cluster.start(...nodes.map(({ name }) => name));
  await cluster.pass(UPGRADE_MS);
  return cluster;
}

async function upgrade(cluster: VirtualCluster, names: readonly string[]): Promise<void> {
  for (const name of names) {
    cluster.machine(name).crash();
    await cluster.start(name);
    await cluster.pass(1_000);
  }
  await cluster.pass(20_000);
}

const risenIn = ({ world }: VirtualCluster): string[] => [...world.upgrade.risen].sort();
const behindAt = (cluster: VirtualCluster, name: string): string[] =>
  cluster.machine(name).running!.node.replica.members.level.behind.map((member) => member.name);

const star = starOf(["hub", "s1", "s2"], 1);

for (const [name, nodes, mode] of [
  ["the default mode", listing(3), {}],
  ["a ring", listing(3), { ring: { copies: 2, partitions: 4, dropRowsMax: 512 } }],
  ["a primary", listing(3), { primary: { failoverMs: 3_000, hasSingleFailures: false } }],
  ["a star", star.nodes, { faults: [star.nat] }],
  ["20 nodes, which each hear only a few", listing(20), {}],
] as const)
  longTestIf(nodes.length > 3)(`${name}: the level rises with the last upgrade`, async (t) => {
    const cluster = await oldCluster(nodes, mode);
    const names = nodes.map((node) => node.name);
    await upgrade(cluster, names.slice(0, -1));
    t.deepEqual([risenIn(cluster), behindAt(cluster, names[0]!).includes(names.at(-1)!)], [[], true]);
    await upgrade(cluster, names.slice(-1));
    t.deepEqual(risenIn(cluster), names.toSorted());
  });

test("a dead member holds the level back until it is forgotten, and an address that never answered does not", async (t) => {
  const cluster = await oldCluster(listing(3).map((node) => ({ ...node, peers: [...node.peers, "nobody"] })));
  const { id } = cluster.machine("n3");
  cluster.machine("n3").crash();
  await upgrade(cluster, ["n1", "n2"]);
  t.deepEqual([risenIn(cluster), behindAt(cluster, "n1")], [[], ["n3"]]);
  cluster.world.upgrade.old.delete("n3");
  for (const machine of cluster.running) machine.mayGo(id);
  cluster.machine("n1").operate({ type: "forget", id: id!, address: "n3" });
  await cluster.pass(10_000);
  t.deepEqual(risenIn(cluster), ["n1", "n2"]);
});

test("a first node that returns empty and upgraded waits for the old nodes that join it", async (t) => {
  const cluster = await oldCluster(joining(3));
  const heal = cluster.isolate("n1");
  cluster.wipe("n1");
  await cluster.start("n1");
  await cluster.pass(2_000);
  heal();
  await cluster.pass(60_000);
  t.deepEqual(risenIn(cluster), []);
});

test("a new hub with a cluster's name waits for its sites, and rises at its next start if none has called", async (t) => {
  const cluster = new VirtualCluster([{ ...listing(1)[0]!, peers: [], upgradedMs: 0 }]);
  cluster.world.clusterName = "shops";
  await cluster.start("n1");
  await cluster.pass(600_000);
  t.deepEqual(risenIn(cluster), []);
  await upgrade(cluster, ["n1"]);
  t.deepEqual(risenIn(cluster), ["n1"]);
});

for (const [name, peers, risen] of [
  ["without peers rises by itself", [], ["n1"]],
  ["that lists only itself rises too", ["n1"], ["n1"]],
  ["whose only peer has never answered does not rise", ["nobody"], []],
] as const)
  test(`a node ${name}`, async (t) => {
    const cluster = new VirtualCluster([{ ...listing(1)[0]!, peers, upgradedMs: 0 }]);
    await cluster.start("n1");
    await cluster.pass(60_000);
    t.deepEqual(risenIn(cluster), risen);
  });

test("a node adopts the level from the answer to its request", (t) => {
  const deps = { self: { instance: "instance" }, members: () => [], expectsOthers: () => false, aloneFromMs: 0 };
  const [risen, behind] = [new ClusterLevel(deps, true), new ClusterLevel(deps, false)];
  const request = { kind: "read-request", exchange: 1, key: "k", held: [], extras: { level: risen.value } } as const;
  const [asked] = behind.withLevel([{ type: "send", to: "n1", message: request }], undefined) as { message: Message }[];
  const answer = { type: "reply", message: { kind: "push-ack", exchange: 1, accepted: true } } as const;
  t.deepEqual(risen.withLevel([answer], request), [answer]);
  behind.onMessage((risen.withLevel([answer], asked!.message)[0] as typeof answer).message);
  t.deepEqual([behind.isCurrent, behind.takeUnsaved(), behind.takeUnsaved()], [true, true, false]);
});
