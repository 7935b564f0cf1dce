/** A node that stops in order continues its writer, and no second process ever does. The simulator's checks apply to every test. */
import test from "ava";
import type { KvOperation } from "../../../lib/core/interface/kv.ts";
import type { Message } from "../../../lib/core/wire/message.ts";
import { starOf } from "../../../lib/sim/generate/star.ts";
import { intercept } from "../../../lib/sim/intercept.ts";
import { passWriter } from "../../../lib/sim/world/faults.ts";
import { longTest, longTestIf } from "../../support/long.ts";
import { listing } from "../../support/virtual-cluster.ts";
import { HOUR_MS, MINUTE_MS, PRIMARY, RING, SessionCluster, VOTERS } from "../expiry/sessions.ts";
import { playNights } from "./nights.ts";

const COUNTER = "sliding/counter";
const session = (name: string, ttlMs: number): KvOperation => ({ key: `sliding/${name}`, value: Buffer.from("1"), ttlMs });

const count = (cluster: SessionCluster, node: string) => cluster.run(node, [{ key: COUNTER, value: undefined, increment: 1 }]);
const writersAt = (cluster: SessionCluster, node: string) => cluster.machine(node).store!.context.incarnationCount;
const continued = (cluster: SessionCluster) => cluster.world.coverage.of("writer-continued");

/** Returns the node's last ping, if it has sent one. */
async function stop(cluster: SessionCluster, node: string): Promise<Message | undefined> {
  let ping: Message | undefined;
  intercept(cluster.network, "send", (send, from, _to, message) => {
    if (from === node && message.extras?.baton !== undefined) ping ??= message;
    send();
  });
  await cluster.until("the node to be idle", () => {
    passWriter(cluster.machine(node));
    return ping !== undefined || cluster.world.plan.primary === undefined || cluster.machine(node).store!.incarnation === undefined;
  });
  cluster.stop(node);
  await cluster.pass(200);
  return ping;
}

async function start(cluster: SessionCluster, node: string): Promise<void> {
  await cluster.start(node);
  await cluster.pass(3_000);
}

/** The shop has written, and has left its writer with the hub. Its folder was copied after that. */
async function stoppedShop(writes: readonly KvOperation[] = []) {
  const { nodes, nat } = starOf(["hub", "shop", "other"], 1);
  const cluster = new SessionCluster(nodes, { faults: [nat] });
  await cluster.start("hub", "shop");
  await cluster.pass(35_000);
  await cluster.run("shop", writes);
  await count(cluster, "shop");
  const lastPing = (await stop(cluster, "shop"))!;
  cluster.machine("shop").takeCopy();
  return { cluster, lastPing };
}

/** The shop continues its writer, crashes, and gets the folder of its earlier stop back. */
async function writeAndRollBack(cluster: SessionCluster): Promise<void> {
  await start(cluster, "shop");
  await count(cluster, "shop");
  cluster.stop("shop");
  cluster.machine("shop").alter("copy", undefined);
}

test("a rolling restart adds no writer, also through runs that write nothing, and a crash adds one", async (t) => {
  const cluster = await SessionCluster.started(listing(3));
  const names = ["n1", "n2", "n3"];
  for (const writes of [true, false, true]) {
    for (const node of names) {
      if (writes) await count(cluster, node);
      await stop(cluster, node);
      await start(cluster, node);
    }
  }
  t.is(writersAt(cluster, "n1"), 3);
  cluster.stop("n2");
  await start(cluster, "n2");
  for (const node of names) await count(cluster, node);
  t.deepEqual([writersAt(cluster, "n1"), Buffer.from(cluster.kv("n1").get(COUNTER)!.value).toString()], [4, "9"]);
});

for (const [name, mode] of Object.entries({ "a primary": PRIMARY, voters: VOTERS })) {
  longTestIf(mode === VOTERS)(`with ${name}, a former primary continues its writer`, async (t) => {
    const cluster = await SessionCluster.started(listing(3), mode);
    const primary = () => cluster.running.find(({ running }) => running!.node.primary!.route === "here")?.name;
    const first = primary()!;
    await count(cluster, first);
    const writer = cluster.machine(first).store!.incarnation;
    await stop(cluster, first);
    await start(cluster, first);
    await cluster.pass(15_000);
    if (primary() !== first) await cluster.result(cluster.machine(primary()!).running!.node.primary!.handOver(first));
    await cluster.until("the role to return", () => primary() === first);
    await count(cluster, first);
    t.like(cluster.machine(first).store, { incarnation: writer, counter: 2 });
  });
}

test("a ring's node passes no writer", async (t) => {
  const cluster = await SessionCluster.started(listing(2), RING);
  await count(cluster, "n1");
  t.is(await stop(cluster, "n1"), undefined);
});

test("a spoke continues its writer, and its hub passes none to it", async (t) => {
  const { cluster } = await stoppedShop();
  await start(cluster, "shop");
  await cluster.pass(40_000);
  for (const node of ["shop", "hub"]) await count(cluster, node);
  t.is(writersAt(cluster, "hub"), 2);
  t.is(await stop(cluster, "hub"), undefined);
});

test("the sweep of values that expired during the night waits for the baton", async (t) => {
  const { cluster } = await stoppedShop([session("short", 10_000)]);
  await cluster.pass(20_000);
  await start(cluster, "shop");
  await cluster.pass(5_000);
  t.deepEqual([cluster.machine("shop").store!.count, writersAt(cluster, "shop")], [1, 1]);
});

test("a baton arrives although the first pong is lost", async (t) => {
  const { cluster } = await stoppedShop();
  const cut = { kind: "cut", shape: "cut-one-way", atMs: 0, untilMs: Infinity, links: [["hub", "shop"]] } as const;
  cluster.network.begin(cut);
  await start(cluster, "shop");
  t.is(continued(cluster), 0);
  cluster.network.end(cut);
  await cluster.pass(30_000);
  t.is(continued(cluster), 1);
});

test("of two nodes from one stopped folder, only one continues the writer", async (t) => {
  const { cluster } = await stoppedShop();
  const [shop, other] = [cluster.machine("shop"), cluster.machine("other")];
  other.alter("twin", shop);
  // Under its saved name, a copy with `--join` would take a new id at once.
  other.remembered = { ...other.remembered!, name: undefined };
  await cluster.start("shop", "other");
  await cluster.pass(3_000);
  t.is(continued(cluster), 1);
});

test("a repeated last ping makes no second baton", async (t) => {
  const { cluster, lastPing } = await stoppedShop();
  await writeAndRollBack(cluster);
  cluster.network.send("shop", "hub", lastPing);
  await cluster.pass(200);
  await start(cluster, "shop");
  t.is(continued(cluster), 1);
});

test("a last ping that reaches the keeper's next process makes no second baton", async (t) => {
  const { cluster, lastPing } = await stoppedShop();
  await writeAndRollBack(cluster);
  cluster.stop("hub");
  await start(cluster, "hub");
  cluster.network.send("shop", "hub", lastPing);
  await cluster.pass(200);
  await start(cluster, "shop");
  t.is(continued(cluster), 1);
});

test("a pong that reaches the node's next process makes no second baton", async (t) => {
  const { cluster } = await stoppedShop();
  const shop = cluster.machine("shop");
  const pongs: Message[] = [];
  intercept(shop, "deliver", (deliver, _from, message) => {
    if (message.extras?.baton !== undefined) pongs.push(message);
    return deliver();
  });
  await writeAndRollBack(cluster);
  await cluster.start("shop");
  shop.deliver("hub", pongs[0]!, () => undefined);
  await cluster.pass(3_000);
  t.is(continued(cluster), 1);
});

test("a late ping of the stopped process does not use up the baton", async (t) => {
  const { cluster, lastPing } = await stoppedShop();
  cluster.network.send("shop", "hub", { ...lastPing, extras: { ...lastPing.extras, baton: undefined } });
  await cluster.pass(200);
  await start(cluster, "shop");
  t.is(continued(cluster), 1);
});

test("a write after the last ping takes a new writer", async (t) => {
  const cluster = await SessionCluster.started(listing(2));
  await count(cluster, "n1");
  passWriter(cluster.machine("n1"));
  await count(cluster, "n1");
  t.is(writersAt(cluster, "n2"), 2);
});

test("a node with a write on its way to the disk passes no writer", async (t) => {
  const cluster = await SessionCluster.started(listing(2));
  await count(cluster, "n1");
  void cluster.kv("n1").write([session("pending", HOUR_MS)]);
  t.is(await stop(cluster, "n1"), undefined);
});

for (const fate of ["copy", "lost-entries"] as const) {
  test(`a folder that is not as its last run left it takes a new writer: ${fate}`, async (t) => {
    const { cluster } = await stoppedShop(Array.from({ length: 10 }, (_, at) => session(`${at}`, HOUR_MS)));
    await start(cluster, "shop");
    await count(cluster, "shop");
    await stop(cluster, "shop");
    cluster.machine("shop").alter(fate, undefined);
    await start(cluster, "shop");
    await cluster.pass(20_000);
    await count(cluster, "shop");
    t.deepEqual([writersAt(cluster, "hub"), Buffer.from(cluster.kv("hub").get(COUNTER)!.value).toString()], [2, "3"]);
  });
}

test("a run that has had a reason to change its writer drops the baton", async (t) => {
  const { cluster } = await stoppedShop();
  await cluster.start("shop");
  cluster.machine("shop").store!.rotateIncarnation();
  await cluster.pass(3_000);
  t.is(continued(cluster), 0);
});

for (const [what, disturb] of Object.entries<(cluster: SessionCluster) => void>({
  "a pause": (cluster) => cluster.machine("hub").pause(cluster.world.events.nowMs + 6_000),
  "a jump of its clock": (cluster) => cluster.machine("hub").clock.set(MINUTE_MS),
})) {
  test(`a keeper drops its batons after ${what}`, async (t) => {
    const { cluster } = await stoppedShop();
    disturb(cluster);
    await start(cluster, "shop");
    await cluster.pass(15_000);
    await count(cluster, "shop");
    t.is(writersAt(cluster, "hub"), 2);
  });
}

/** The shop is off for ten minutes, and boots with a clock that has stood still. */
async function bootBehind(cluster: SessionCluster): Promise<void> {
  await cluster.pass(10 * MINUTE_MS);
  cluster.machine("shop").clock.set(-10 * MINUTE_MS);
  cluster.machine("shop").clock.reboot();
  await start(cluster, "shop");
}

function minutesLeft(cluster: SessionCluster, name: string): number | undefined {
  const value = cluster.kv("hub").get(`sliding/${name}`);
  return value && Math.round((value.expiresAtMs - cluster.machine("hub").running!.clock.now().wallMs) / MINUTE_MS);
}

test("keys that a shop stores offline under a wrong clock survive when the link brings the baton", async (t) => {
  const { cluster } = await stoppedShop();
  const heal = cluster.isolate("shop");
  await bootBehind(cluster);
  await cluster.run("shop", [session("offline", 5 * MINUTE_MS)]);
  heal();
  await cluster.pass(25_000);
  t.deepEqual([minutesLeft(cluster, "offline"), continued(cluster)], [5, 0]);
});

test("a step of the time does not move the deadlines of the run whose writer is continued", async (t) => {
  const { cluster } = await stoppedShop([session("earlier", HOUR_MS)]);
  await bootBehind(cluster);
  await cluster.pass(15_000);
  t.deepEqual([minutesLeft(cluster, "earlier"), continued(cluster)], [50, 1]);
});

longTest("a week of nightly restarts adds one writer for each crash, and every increment counts", async (t) => {
  const { crashes, ...outcome } = await playNights({ shops: 20, nights: 7, crashShare: 0.02 });
  t.not(crashes, 0);
  t.like(outcome, { writers: 20 + crashes, sales: 20 * 8, fields: 20 * 7 });
});
