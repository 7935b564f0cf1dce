/** What operators do to a star loses no cart, and keeps no expired collection longer than it must. */
import test, { type ExecutionContext } from "ava";
import { SHARED_ADDRESS } from "../../../../lib/sim/generate/shops.ts";
import { starOf } from "../../../../lib/sim/generate/star.ts";
import { longTestIf } from "../../../support/long.ts";
import { joining } from "../../../support/virtual-cluster.ts";
import { UNKNOWN_SITES } from "../../../../lib/core/wire/member-gossip.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS, SessionCluster, sessions, setField } from "../sessions.ts";

const CARTS = sessions(4);
const LONG_MS = 100 * DAY_MS;
const SHOPS = ["s1", "s2", "s3"];

/** The hubs h1 and h2, and shops that share an address. Only the first `running` shops are started. `id`: the `--id` of them all. */
async function started(hubCount: number, running = SHOPS.length, id?: string) {
  const hubs = ["h1", "h2"].slice(0, hubCount);
  const { nodes, nat } = starOf([...hubs, ...SHOPS], hubCount);
  const links = [...nat.links, ...nodes.map(({ name }) => [name, SHARED_ADDRESS] as const)];
  const shared = nodes.map((node) => (node.joins === true ? { ...node, address: SHARED_ADDRESS, ...(id && { replaces: id }) } : node));
  const cluster = new SessionCluster(shared, { faults: [{ ...nat, links }] });
  cluster.world.clusterName = "shops";
  await cluster.start(...hubs, ...SHOPS.slice(0, running));
  await cluster.pass(25_000);
  return { cluster, hubs };
}

function membersAt(cluster: SessionCluster, node: string): string[] {
  const { holders } = cluster.machine(node).running!.node.replica.members.contacts;
  return holders.map(({ name }) => name).sort();
}

async function restore(cluster: SessionCluster, hubs: readonly string[]): Promise<void> {
  for (const hub of hubs) cluster.machine(hub).takeCopy();
  cluster.stop(...hubs);
  for (const hub of hubs) cluster.machine(hub).alter("restored", undefined);
  await cluster.start(...hubs);
}

/** s2 extends the carts offline, and returns three hours after `meanwhile`. Resolves with what is missing then. */
async function missingAfter(cluster: SessionCluster, meanwhile: () => Promise<void> = async () => undefined): Promise<string[]> {
  const heal = cluster.isolate("s2");
  await cluster.extend("s2", CARTS, LONG_MS);
  await cluster.pass(30_000);
  await meanwhile();
  await cluster.leap(3 * HOUR_MS, 50_000);
  heal();
  await cluster.pass(MINUTE_MS);
  return cluster.missing(CARTS);
}

for (const count of [1, 2]) {
  const testIt = (title: string, run: (t: ExecutionContext) => Promise<void>) =>
    longTestIf(count > 1)(`${count === 1 ? "one hub" : "two hubs"}: ${title}`, run);

  for (const fate of ["twin", "older-twin"] as const)
    testIt(`shops that start from ${fate === "twin" ? "one image" : "one image of 0.10.0"} are three members`, async (t) => {
      const { cluster, hubs } = await started(count, 1);
      for (const shop of ["s2", "s3"]) cluster.machine(shop).alter(fate, cluster.machine("s1"));
      await cluster.start("s2", "s3");
      await cluster.pass(MINUTE_MS);
      t.deepEqual(membersAt(cluster, "h1"), [...hubs.slice(1), ...SHOPS]);
      await cluster.create("s1", CARTS, 30 * MINUTE_MS);
      t.deepEqual(cluster.missing(CARTS), [], "the pushes reach every shop");
      t.deepEqual(await missingAfter(cluster), []);
    });

  testIt("shops that start from one image with one --id become three members, and the hub reaches each", async (t) => {
    const { cluster, hubs } = await started(count, 1, "shop");
    for (const shop of ["s2", "s3"]) cluster.machine(shop).alter("twin", cluster.machine("s1"));
    await cluster.start("s2", "s3");
    await cluster.pass(3 * MINUTE_MS);
    t.deepEqual(membersAt(cluster, "h1"), [...hubs.slice(1), "shop", "shop", "shop"]);
    const peers = cluster.machine("h1").running!.node.replica.membership.peers();
    t.is(new Set(peers.flatMap(({ isUp, name, id }) => (isUp && name === "shop" ? id : []))).size, SHOPS.length);
  });

  testIt("a new shop does not replace an absent one with its address", async (t) => {
    const { cluster } = await started(count, 0);
    await cluster.start("s2");
    await cluster.pass(15_000);
    await cluster.create("h1", CARTS, 30 * MINUTE_MS);
    t.deepEqual(await missingAfter(cluster, () => cluster.start("s3").then(() => cluster.pass(15_000))), []);
  });

  testIt("restored hubs wait for the shops of their backup", async (t) => {
    const { cluster, hubs } = await started(count);
    await cluster.create("h1", CARTS, 30 * MINUTE_MS);
    cluster.stop("s1", "s3");
    t.deepEqual(await missingAfter(cluster, () => restore(cluster, hubs)), []);
  });

  testIt("emptied hubs wait for a site that has called while the first to return was away", async (t) => {
    const { cluster, hubs } = await started(count, 2);
    const heal = cluster.isolate("s2");
    await cluster.pass(30_000);
    await cluster.leap(10 * MINUTE_MS);
    await cluster.create("s1", CARTS, 30 * MINUTE_MS);
    cluster.stop("s1");
    heal();
    await cluster.pass(40_000);
    const emptyHubs = async (): Promise<void> => {
      for (const hub of hubs) cluster.wipe(hub);
      await cluster.start(...hubs, "s1");
      await cluster.pass(30_000);
    };
    t.deepEqual(await missingAfter(cluster, emptyHubs), []);
  });

  testIt("full hubs free the expired hashes of their shops, while they refuse their writes", async (t) => {
    const { cluster, hubs } = await started(count, 2);
    await cluster.create("s1", CARTS, 10_000);
    for (const hub of hubs) Object.assign(cluster.machine(hub).disk, { refusedBytes: 1, fullUntilMs: Infinity });
    for (const shop of ["s1", "s2"]) await cluster.run(shop, [setField(`sliding/refused-${shop}`, "f")]);
    await cluster.pass(40_000);
    t.deepEqual(cluster.stored(CARTS), []);
  });

  testIt("a dead shop holds only the collections of its time, whichever other node restarts", async (t) => {
    const { cluster, hubs } = await started(count);
    await cluster.create("s1", CARTS, 20_000);
    cluster.stop("s3");
    await cluster.pass(90_000);
    for (const [at, node] of [...hubs, "s1", "s2"].entries()) {
      const later = sessions(4, `later${at}`);
      await cluster.create("s1", later, 20_000);
      cluster.stop(node);
      await cluster.start(node);
      await cluster.pass(MINUTE_MS);
      t.deepEqual(cluster.stored([...CARTS, ...later]), CARTS, node);
    }
  });
}

for (const loss of ["restored", "emptied"])
  test.serial(`a hub that is ${loss} waits for a site that it has never heard of, until that row is forgotten`, async (t) => {
    const { cluster } = await started(1, 1);
    const lapsed = sessions(2, "lapsed");
    await cluster.create("s1", [...CARTS, ...lapsed], 30 * MINUTE_MS);
    cluster.machine("h1").takeCopy();
    cluster.stop("s1");
    await cluster.start("s2");
    await cluster.pass(25_000);
    const loseHub = async (): Promise<void> => {
      cluster.stop("h1");
      cluster.machine("h1").alter(loss === "restored" ? loss : "empty", undefined);
      await cluster.start("h1", "s1");
      await cluster.pass(30_000);
    };
    t.deepEqual(await missingAfter(cluster, loseHub), []);
    t.deepEqual([cluster.stored(lapsed), cluster.heldAt("h1")], [lapsed, { [UNKNOWN_SITES.name]: lapsed.length }]);
    cluster.machine("h1").operate({ type: "forget", id: UNKNOWN_SITES.id, address: "" });
    await cluster.pass(MINUTE_MS);
    t.deepEqual(cluster.stored(lapsed), []);
  });

for (const [how, isFreed] of [
  ["restarts", true],
  ["has lost entries", false],
  ["is restored", false],
] as const)
  test.serial(`a hub that ${how} ${isFreed ? "remembers" : "forgets"} the sites that have called since a deadline`, async (t) => {
    const { cluster } = await started(1, 2);
    await cluster.create("h1", [...CARTS, "sliding/lasting"], 30 * MINUTE_MS);
    await cluster.extend("h1", ["sliding/lasting"], LONG_MS);
    cluster.stop("s2");
    await cluster.leap(HOUR_MS);
    cluster.stop("s1");
    await cluster.pass(30_000);
    if (how === "is restored") await restore(cluster, ["h1"]);
    else {
      cluster.stop("h1");
      if (!isFreed) cluster.machine("h1").alter("lost-entries", undefined);
      await cluster.start("h1");
    }
    await cluster.start("s2");
    await cluster.pass(MINUTE_MS);
    t.is(cluster.heldAt("h1").s1 === undefined && cluster.stored(CARTS).length === 0, isFreed);
  });

test.serial("a hub frees the hashes that a repair brings it after their deadline", async (t) => {
  const { cluster } = await started(1, 2);
  const heal = cluster.isolate("s1");
  await cluster.create("s1", CARTS, 2_000);
  await cluster.pass(30_000);
  // In a busy star the writer gets no proof.
  cluster.machine("s1").running!.node.replica.time.mayRemove = () => false;
  heal();
  await cluster.until("the hub to have them", () => cluster.machine("h1").store!.collections.has(CARTS[0]!), 100);
  await cluster.pass(30_000);
  t.deepEqual(cluster.stored(CARTS), []);
});

test.serial("a node that has joined a mesh asks nobody", async (t) => {
  const cluster = await SessionCluster.started(joining(3));
  await cluster.create("n2", CARTS.slice(0, 1), 100);
  await cluster.run("n2", [setField(CARTS[0]!, "new")]);
  t.deepEqual(cluster.lines("read-request"), []);
});

test.serial("after a restore, a hold ends when a shop of that name joins, or by forget at any node", async (t) => {
  const { cluster } = await started(1);
  await cluster.create("h1", CARTS, 20_000);
  cluster.stop(...SHOPS);
  await restore(cluster, ["h1"]);
  for (const shop of ["s1", "s2"]) cluster.wipe(shop);
  await cluster.start("s1", "s2");
  cluster.machine("h1").operate({ type: "forget", id: UNKNOWN_SITES.id, address: "" });
  await cluster.pass(90_000);
  t.deepEqual([cluster.heldAt("h1"), membersAt(cluster, "s1")], [{ s3: CARTS.length }, ["h1", "s2", "s3"]]);
  cluster.stop("h1");
  await cluster.start("h1");
  await cluster.leap(10 * MINUTE_MS);
  const later = sessions(4, "later");
  await cluster.create("s1", later, 5_000);
  await cluster.pass(MINUTE_MS);
  t.deepEqual(cluster.stored([...CARTS, ...later]), CARTS);
  cluster.machine("s1").mayGo(cluster.machine("s3").id);
  cluster.machine("s1").operate({ type: "forget", id: cluster.machine("s3").id!, address: "" });
  await cluster.pass(MINUTE_MS);
  t.deepEqual(cluster.stored(CARTS), []);
});

test.serial("the horizon of one process does not speak for a twin that has taken over its id", async (t) => {
  const { cluster } = await started(1, 1);
  await cluster.create("h1", CARTS, 2 * MINUTE_MS);
  const heal = cluster.isolate("s2");
  cluster.machine("s2").alter("older-twin", cluster.machine("s1"));
  await cluster.start("s2");
  await cluster.extend("s2", CARTS, LONG_MS);
  const { running, clock } = cluster.machine("h1");
  const { replica } = running!.node;
  const mayRemove = replica.time.mayRemove.bind(replica.time);
  replica.time.mayRemove = () => false;
  await cluster.pass(3 * MINUTE_MS);
  cluster.stop("s1");
  await cluster.pass(30_000);
  replica.copy.puller.pause(clock.now());
  heal();
  await cluster.until("the twin to call", () => replica.members.rows.some(({ name }) => name === "s2"), 10);
  cluster.stop("s2");
  replica.time.mayRemove = mayRemove;
  await cluster.pass(30_000);
  t.deepEqual(cluster.heldAt("h1"), { s1: CARTS.length });
});
