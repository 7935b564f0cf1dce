/** Members that know each other only from the list. Once all lists are equal, no ping names them again. */
import test from "ava";
import { DORMANT_AFTER_MS } from "../../../../lib/cluster/membership/membership.ts";
import { joining, VirtualCluster } from "../../../support/virtual-cluster.ts";

const MODES = {
  "full replication": {},
  "a ring": { ring: { copies: 2, partitions: 4, dropRowsMax: 512 } },
  "a primary": { primary: { failoverMs: 3_000, hasSingleFailures: false } },
};

const peersAt = (cluster: VirtualCluster, node: string) => cluster.machine(node).running!.node.replica.membership.peers();

/** n2 and n3 have joined n1, and cannot reach each other until the returned function is called. */
async function apart(mode: ConstructorParameters<typeof VirtualCluster>[1]) {
  const cluster = new VirtualCluster(joining(3), mode);
  const links = [["n2", "n3"] as const, ["n3", "n2"] as const];
  const cut = { kind: "cut", shape: "split", atMs: 0, untilMs: Infinity, links } as const;
  cluster.network.begin(cut);
  await cluster.start("n1", "n2", "n3");
  await cluster.pass(60_000);
  return { cluster, heal: () => cluster.network.end(cut) };
}

async function passLong(cluster: VirtualCluster): Promise<void> {
  cluster.world.events.leap(DORMANT_AFTER_MS);
  await cluster.pass(30_000);
}

for (const [name, mode] of Object.entries(MODES)) {
  test.serial(`${name}: two members that have never met do so after a long split`, async (t) => {
    const { cluster, heal } = await apart(mode);
    await passLong(cluster);
    heal();
    await cluster.pass(120_000);
    t.deepEqual(
      peersAt(cluster, "n2").flatMap((peer) => (peer.isUp ? peer.name : [])),
      ["n1", "n3"],
    );
  });

  test.serial(`${name}: the address of a member that was never met is dropped after it is forgotten`, async (t) => {
    const { cluster } = await apart(mode);
    cluster.machine("n3").crash();
    await cluster.pass(30_000);
    cluster.machine("n1").forget(cluster.machine("n3"));
    await cluster.pass(30_000);
    await passLong(cluster);
    t.deepEqual(
      peersAt(cluster, "n2").map(({ address }) => address),
      ["n1"],
    );
  });
}
