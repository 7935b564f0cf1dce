/** When the time steps forward, TTLs keep their remaining length. */
import test from "ava";
import type { KvOperation } from "../../../lib/core/interface/kv.ts";
import { starOf } from "../../../lib/sim/generate/star.ts";
import { listing } from "../../support/virtual-cluster.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS, PRIMARY, RING, SessionCluster, sessions, setField, VOTERS } from "./sessions.ts";

const field = (key: string, ttlMs: number): KvOperation => {
  const changes = [{ kind: "set", name: Buffer.from("f"), value: Buffer.from("1"), ttlMs }] as const;
  return { key, value: undefined, collection: { type: "hash", changes } };
};
const string = (key: string, ttlMs: number): KvOperation => ({ key, value: Buffer.from("1"), ttlMs });

/** One key of each kind, at a node that takes its writes. */
async function store(cluster: SessionCluster, name: string, ttlMs: number, nodes = cluster.running.map((one) => one.name)) {
  const keys = sessions(4, name);
  const writes = [
    string(keys[0]!, ttlMs),
    { key: keys[1]!, value: undefined, increment: 1, ttlMs },
    setField(keys[2]!, "f", ttlMs),
    field(keys[3]!, ttlMs),
  ];
  const decides = (node: string) => (cluster.machine(node).running!.node.primary?.route ?? "here") === "here";
  for (const [at, write] of writes.entries()) {
    const writers = nodes.filter((node) => decides(node) && cluster.machine(node).serves(write.key));
    await cluster.run(writers[at % writers.length]!, [write]);
  }
  return keys;
}

/** The whole hours that these keys have left, on all their nodes; -1 for a key that is gone. */
function hoursLeft(cluster: SessionCluster, keys: readonly string[]): number[] {
  const hours = cluster.running.flatMap(({ name, running }) =>
    cluster.at(name, keys).map((key) => {
      const value = cluster.kv(name).get(key);
      const atMs = value?.expiresAtMs || value?.collection?.get(Buffer.from("f"))?.expiresAtMs;
      return atMs === undefined ? -1 : Math.round((atMs - running!.clock.now().wallMs) / HOUR_MS);
    }),
  );
  return [...new Set(hours)];
}

async function offlineShop(offsetMs: number) {
  const { nodes, nat } = starOf(["hub", "shop"], 1);
  const cluster = new SessionCluster(nodes, { faults: [nat] });
  await cluster.start("hub", "shop");
  await cluster.pass(35_000);
  const earlier = await store(cluster, "earlier", 2 * DAY_MS, ["shop"]);
  const heal = cluster.isolate("shop");
  await cluster.reboot({ shop: offsetMs }, 12 * HOUR_MS);
  return { cluster, heal, earlier };
}

test("the sessions of a shop that has booted behind keep their time when its link returns", async (t) => {
  const { cluster, heal, earlier } = await offlineShop(-12 * HOUR_MS);
  const ended = await store(cluster, "ended", MINUTE_MS, ["shop"]);
  const running = await store(cluster, "running", 8 * HOUR_MS, ["shop"]);
  await cluster.leap(HOUR_MS, 5_000);
  heal();
  await cluster.pass(40_000);
  t.deepEqual(
    [running, ended, earlier].map((keys) => hoursLeft(cluster, keys)),
    [[7], [-1], [35]],
  );
});

test("a step back shortens no TTL", async (t) => {
  const { cluster, heal, earlier } = await offlineShop(5 * HOUR_MS);
  const running = await store(cluster, "running", 8 * HOUR_MS, ["shop"]);
  heal();
  await cluster.pass(40_000);
  t.deepEqual([hoursLeft(cluster, running), hoursLeft(cluster, earlier)], [[13], [36]]);
});

for (const [name, mode] of Object.entries({ "the default mode": {}, "a ring": RING, "a primary": PRIMARY, voters: VOTERS }))
  test(`${name}: TTLs keep their time when NTP steps all clocks forward after a boot`, async (t) => {
    const cluster = await SessionCluster.started(listing(3), mode);
    const earlier = await store(cluster, "earlier", 2 * DAY_MS);
    await cluster.reboot({ n1: -12 * HOUR_MS, n2: -12 * HOUR_MS, n3: -12 * HOUR_MS }, 12 * HOUR_MS);
    await cluster.pass(30_000);
    const running = await store(cluster, "running", 8 * HOUR_MS);
    for (const { clock } of cluster.running) clock.set(0);
    await cluster.pass(90_000);
    t.deepEqual([hoursLeft(cluster, running), hoursLeft(cluster, earlier)], [[8], [36]]);
  });

test("a long shift moves each deadline once, also those of writes that were waiting at the step", async (t) => {
  const cluster = await SessionCluster.started(listing(1));
  await cluster.reboot({ n1: -12 * HOUR_MS }, 12 * HOUR_MS);
  const keys = sessions(1_200);
  const writes = keys.map((key) => cluster.kv("n1").write([string(key, 8 * HOUR_MS)]));
  const { node, clock } = cluster.machine("n1").running!;
  t.not(node.backlog.inbox, 0);
  cluster.machine("n1").clock.set(0);
  clock.now();
  t.true(node.replica.isShifting);
  await cluster.result(Promise.all(writes));
  t.deepEqual(hoursLeft(cluster, keys), [8]);
});
