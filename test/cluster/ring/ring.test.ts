/** A node with several copies: its writes, quorums and messages, and the operator's commands across partitions. */
import test from "ava";
import type { ConcordError } from "../../../lib/core/errors.ts";
import { encodeFrame } from "../../../lib/core/wire/frame.ts";
import type { Message } from "../../../lib/core/wire/message.ts";
import { longTest } from "../../support/long.ts";
import { keys, listing, VirtualRing } from "./virtual-ring.ts";
import { compared, everyOf } from "../../support/explained.ts";

async function settled(count: number, ring: ConstructorParameters<typeof VirtualRing>[1] = {}): Promise<VirtualRing> {
  const nodes = listing(count);
  const cluster = new VirtualRing(nodes, ring);
  await cluster.start(...nodes.map(({ name }) => name));
  await cluster.settle();
  return cluster;
}

/** Collects the requests that n1 sends from now on. */
function sentByFirst({ network }: VirtualRing): Message[] {
  const sent: Message[] = [];
  const send = network.send.bind(network);
  network.send = (from, to, message) => {
    if (from === "n1") sent.push(message);
    send(from, to, message);
  };
  return sent;
}

const puts = (names: readonly string[]) => names.map((key) => ({ key, kind: "put" as const }));

test("a write to 64 partitions is one bundle for the peer, and a ping stays under 3 kB", async (t) => {
  const cluster = await settled(2, { partitions: 64 });
  const sent = sentByFirst(cluster);
  cluster.perform({ node: "n1", parts: puts(keys(400)), copies: 2 });
  await cluster.pass(11_000);
  t.is(cluster.lines("is acknowledged: durable on 2").length, 1);
  const bundles = sent.filter((message) => message.kind === "bundle");
  t.is(bundles.length, 1);
  t.true(...compared(bundles[0]!.parts.length, ">", 50));
  const pings = sent.filter(({ kind }) => kind === "ping");
  t.is(pings[0]!.extras!.ring!.copies.length, 64);
  t.true(...everyOf(pings, (ping) => encodeFrame(ping).length < 3_000));
});

test("a write across partitions is rejected as a whole, and the error names the operation", async (t) => {
  const cluster = await settled(1);
  await cluster.write(["taken"]);
  const operations = [...keys(8), "taken"].map((key) => ({ key, value: Buffer.from("1"), condition: { kind: "absent" as const } }));
  cluster.machine("n1").running!.view.submit(operations.map(({ key }) => ({ key, observed: undefined, demand: "free", records: [] })));
  const error = await t.throwsAsync<ConcordError>(cluster.result(cluster.kv("n1").write(operations)), { code: "condition-failed" });
  t.is(error.operation, 8);
  t.is(cluster.countAt("n1"), 1);
});

test("quorums are counted among a key's holders", async (t) => {
  const cluster = await settled(4);
  const key = keys(20).find((one) => cluster.machine("n1").serves(one))!;
  const kv = cluster.kv("n1");
  t.is(await cluster.result(kv.refresh(key, { copies: 2 })), 2);
  const tooMany = { code: "invalid", message: /the key is stored on 2/ };
  await t.throwsAsync(cluster.result(kv.refresh(key, { copies: 3 })), tooMany);
  await t.throwsAsync(cluster.result(kv.write([{ key, value: Buffer.from("1") }], { copies: 3 })), tooMany);
  const [other, ...more] = cluster.ring("n1").serversOf(cluster.ring("n1").stores.partitionOf(key));
  t.deepEqual(more, []);
  cluster.machine(other!.name).crash();
  cluster.perform({ node: "n1", parts: puts([key]), copies: 2 });
  await cluster.pass(7_000);
  t.is(cluster.lines("1 of 2 nodes hold the write").length, 1);
});

test("a comparison and a repair cover all shared partitions, one at a time, and have one result each", async (t) => {
  const cluster = await settled(2);
  const reconnect = cluster.isolate("n1");
  await cluster.write(keys(20), "put", "n2");
  reconnect();
  cluster.machine("n1").operate({ type: "compare", peer: "n2", ticket: 1 });
  await cluster.until("the comparison", () => cluster.lines("n1 reports compared").length > 0);
  t.deepEqual(cluster.lines("n1 reports compared"), cluster.lines("20 differences"));
  const before = cluster.lines("n1 reports repair from").length;
  cluster.machine("n1").operate({ type: "repair", peer: "n2" });
  await cluster.until("the repair", () => {
    if (cluster.ring("n1").copies.filter(({ puller }) => puller.activePeer !== undefined).length > 1) t.fail("two repairs at once");
    return cluster.lines("n1 reports repair from").length > before;
  });
  t.regex(cluster.lines("n1 reports repair from")[before]!, /joined, \d+ requests, 20 entries/);
});

test("a holder's last write, whose push was lost, is repaired while the other holder keeps writing", async (t) => {
  const cluster = await settled(2, { partitions: 1 });
  const { network, world } = cluster;
  const send = network.send.bind(network);
  let losesPushes = true;
  network.send = (from, to, message) => {
    const isPush = message.kind === "bundle" && message.parts.some((part) => part.message?.kind === "push");
    if (!(losesPushes && from === "n1" && isPush)) send(from, to, message);
  };
  const keepWriting = async (ms: number): Promise<void> => {
    for (const endMs = world.events.nowMs + ms; world.events.nowMs < endMs;) await cluster.write(["busy"], "put", "n2");
  };
  await keepWriting(1_000);
  await cluster.write(["last"]);
  await keepWriting(15_000);
  t.is(cluster.countAt("n2"), 1);
  losesPushes = false;
  await keepWriting(30_000);
  t.is(cluster.countAt("n2"), 2);
});

test("one scrub finds the damage in all partitions, and the holders restore it", async (t) => {
  const cluster = await settled(2);
  await cluster.write(keys(20));
  const { disk } = cluster.machine("n1");
  for (const [key, value] of disk.rows()) if (/^P.ek1?[0-3]$/s.test(key) || key === "Rt") disk.damage.hit(key, value);
  t.is(disk.damage.size, 9);
  cluster.machine("n1").scrub();
  await cluster.until("the scrub", () => cluster.lines("n1 reports scrub 1 ended").length > 0, 100);
  t.regex(cluster.lines("n1 reports scrub 1 ended")[0]!, /8 damaged, 8 lost/);
  await cluster.settle();
  t.is(disk.damage.size, 0);
  t.is(cluster.countAt("n1"), 20);
});

longTest("in a ring of more than 16, every node knows who serves each partition", async (t) => {
  const cluster = await settled(17, { copies: 3, partitions: 8 });
  await cluster.write(keys(16));
  for (const { name } of cluster.running) {
    const ring = cluster.ring(name);
    for (const { partition } of cluster.view(name).all)
      t.is(ring.serversOf(partition).length + Number(ring.stores.isServing(partition)), 3);
  }
});
