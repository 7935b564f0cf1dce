/** Stars in virtual time: what their messages cost, and how they change. */
import test from "ava";
import { DORMANT_AFTER_MS } from "../../../../lib/cluster/membership/membership.ts";
import { suffixOf } from "../../../../lib/core/collections/ids.ts";
import { additionOfRecord } from "../../../../lib/core/collections/stream.ts";
import type { PlannedPart } from "../../../../lib/sim/plan.ts";
import { starOf } from "../../../../lib/sim/generate/star.ts";
import { compared } from "../../../support/explained.ts";
import { longTest, longTestIf } from "../../../support/long.ts";
import { keys, VirtualCluster } from "../../../support/virtual-cluster.ts";

const namesOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `n${at + 1}`);

/** `opensAtMs`: from then on, everybody can dial everybody. */
async function started(hubs: number, spokes: number, opensAtMs?: number): Promise<VirtualCluster> {
  const names = namesOf(hubs + spokes);
  const { nodes, nat } = starOf(names, hubs);
  const cluster = new VirtualCluster(nodes, { faults: [{ ...nat, ...(opensAtMs !== undefined && { opensAtMs }) }] });
  await cluster.start(...names);
  await settled(cluster);
  return cluster;
}

async function settled(cluster: VirtualCluster): Promise<void> {
  const isWhole = ({ name }: { name: string }) => {
    const alive = cluster
      .kv(name)
      .status()
      .peers.filter(({ status }) => status === "alive");
    return alive.length === cluster.running.length - 1;
  };
  await cluster.until("all to show each other", () => cluster.running.every(isWhole), 1_000);
  await cluster.pass(15_000);
}

/** The nodes that received a push of the key, once for each push. */
function receiversOf(cluster: VirtualCluster, key: string): string[] {
  return cluster
    .lines(`push of ${key} `)
    .map((line) => /→ (\S+)/.exec(line)![1]!)
    .sort();
}

for (const [hubs, spokes] of [
  [1, 2],
  [2, 3],
  [1, 20],
  [2, 20],
] as const)
  longTestIf(hubs === 1 && spokes > 2)(`a write reaches each node once, by pushes alone: ${hubs} hubs and ${spokes} spokes`, async (t) => {
    const cluster = await started(hubs, spokes);
    const names = namesOf(hubs + spokes);
    for (const writer of [names[0]!, names.at(-1)!]) {
      await cluster.write([`from-${writer}`], "put", writer);
      t.deepEqual(receiversOf(cluster, `from-${writer}`), names.filter((name) => name !== writer).sort());
    }
    t.deepEqual(
      names.map((name) => cluster.countAt(name)),
      names.map(() => 2),
    );
  });

test("a hub forwards a new TTL without the value", async (t) => {
  const cluster = await started(1, 2);
  const bytesFor = async (part: Pick<PlannedPart, "kind" | "ttlMs" | "valueBytes">): Promise<number> => {
    const [before, tag] = [cluster.network.traffic.get("n3")!.bytes, cluster.kv("n3").get("k")?.tag];
    cluster.perform({ node: "n2", parts: [{ key: "k", ...part }] });
    await cluster.until("the other spoke to have it", () => cluster.kv("n3").get("k")?.tag !== tag);
    return cluster.network.traffic.get("n3")!.bytes - before;
  };
  t.true(...compared(await bytesFor({ kind: "put", ttlMs: 60_000, valueBytes: 100_000 }), ">", 100_000));
  t.true(...compared(await bytesFor({ kind: "touch", ttlMs: 90_000, valueBytes: 0 }), "<", 500));
  t.true(...compared(cluster.kv("n3").get("k")!.expiresInMs!, ">", 60_000));
});

test.serial("restarted spokes of a large star find their hub again", async (t) => {
  const cluster = await started(1, 17);
  const restarted = namesOf(18).slice(1, 8);
  for (const name of restarted) cluster.machine(name).crash();
  await cluster.write(keys(3), "put", "n18");
  await cluster.start(...restarted);
  await settled(cluster);
  for (const name of restarted) await cluster.write([name], "put", name);
  t.deepEqual(
    cluster.running.map(({ name }) => cluster.countAt(name)),
    cluster.running.map(() => 3 + restarted.length),
  );
});

test.serial("new spokes of a large star find their hub again after an outage in which they have dropped all other peers", async (t) => {
  const names = namesOf(18);
  const { nodes, nat } = starOf(names, 1);
  const cluster = new VirtualCluster(nodes, { faults: [nat] });
  await cluster.start(...names);
  // They know the members by now, but not yet that the hub reaches them.
  await cluster.pass(1_600);
  const heal = cluster.isolate("n1");
  await cluster.pass(5_000);
  cluster.world.events.leap(DORMANT_AFTER_MS);
  await cluster.pass(5_000);
  heal();
  await cluster.write(["late"], "put", "n1");
  await cluster.pass(40_000);
  t.deepEqual(
    names.filter((name) => cluster.countAt(name) === 0),
    [],
  );
});

test.serial("the other hub relays as soon as a spoke has lost the first", async (t) => {
  const cluster = await started(2, 2);
  const relay = () =>
    cluster
      .kv("n3")
      .status()
      .peers.find(({ name }) => name === "n4")?.via;
  const first = relay()!;
  cluster.machine(first).crash();
  await cluster.until("another relay", () => relay() !== first && relay() !== undefined, 100);
  await cluster.write(["late"], "put", "n3");
  t.is(cluster.countAt("n4"), 1);
});

test.serial("a spoke may write the first stream while another spoke is away, which it has never reached", async (t) => {
  const cluster = await started(1, 2);
  for (const name of ["n2", "n3"]) cluster.machine(name).crash();
  await cluster.pass(60_000);
  await cluster.start("n2");
  await cluster.pass(5_000);
  // The simulator expects no client for keys with this prefix.
  const changes = [additionOfRecord(1n, [Buffer.from("a"), Buffer.from("b")], suffixOf(0))];
  await cluster.result(cluster.kv("n2").write([{ key: "sliding/events", value: undefined, collection: { type: "stream", changes } }]));
  t.is(cluster.kv("n2").get("sliding/events")?.collection?.count, 1);
  t.is(
    cluster
      .kv("n2")
      .status()
      .peers.find(({ name }) => name === "n3")?.status,
    "dead",
  );
});

test.serial("spokes become peers once they can dial each other", async (t) => {
  const cluster = await started(1, 2, 200_000);
  const other = () =>
    cluster
      .kv("n2")
      .status()
      .peers.find(({ name }) => name === "n3");
  t.is(other()?.via, "n1");
  await cluster.until("a direct link", () => other()?.inSync === true, 1_000);
  t.like(other(), { status: "alive", via: undefined });
  t.is(cluster.kv("n2").status().peers.length, 2);
});

longTest("a spoke dials another ever more rarely", async (t) => {
  const cluster = await started(1, 2);
  const dialsIn = async (ms: number): Promise<number> => {
    const before = cluster.network.refusedDials.get("n2") ?? 0;
    await cluster.pass(ms);
    return cluster.network.refusedDials.get("n2")! - before;
  };
  t.true(...compared(await dialsIn(100_000), ">=", 9));
  await cluster.pass(1_000_000);
  t.true(...compared(await dialsIn(100_000), "<=", 1));
});

test.serial("a healthy mesh relays nothing, and one with a cut link relays across it", async (t) => {
  const { nodes } = starOf(namesOf(3), 3);
  const cluster = new VirtualCluster(nodes);
  await cluster.start(...namesOf(3));
  await settled(cluster);
  await cluster.write(["healthy"]);
  t.deepEqual(receiversOf(cluster, "healthy"), ["n2", "n3"]);
  cluster.network.begin({
    kind: "cut",
    shape: "split",
    atMs: 0,
    untilMs: Infinity,
    links: [
      ["n1", "n3"],
      ["n3", "n1"],
    ],
  });
  await cluster.pass(40_000);
  await cluster.write(["cut"]);
  t.deepEqual(receiversOf(cluster, "cut"), ["n2", "n3"]);
  // A configured peer stays a finding.
  t.like(cluster.kv("n1").status().peers[1], { name: "n3", status: "dead" });
});
