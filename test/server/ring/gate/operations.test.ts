/**
 * What operators see of a partitioned cluster, and what they can do with it. The tests run one at a time: their thirty nodes would share
 * one thread, and miss each other's pings on a busy machine.
 */
import { writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import test from "ava";
import { renderRing } from "../../../../cmd/commands/ring.ts";
import { renderStatus } from "../../../../cmd/commands/status.ts";
import { createMemoryStorage } from "../../../../lib/storage/memory/memory.ts";
import { findingsIn } from "../../../../lib/client/doctor/findings.ts";
import { send } from "../../../support/http.ts";
import { startTestNode, until } from "../../../support/nodes.ts";
import { keysUpTo } from "../../../support/partitions.ts";
import { freePorts, serveDuring } from "../../../support/ports.ts";
import { hashAt, RING, ringReport, settled, startRing, writeAtHolders } from "../../../support/rings.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { someOf } from "../../../support/explained.ts";

const KEYS = keysUpTo(100);
const PLAIN = { write: () => true };
const statusOf = async ({ url }: { url: string }) => (await send(url, "GET", "/status")).json;

test.serial("all nodes report the hash of a single store with the same data, and how many keys each holds", async (t) => {
  const clusterKeyFile = join(await temporaryFolder(t), "cluster.key");
  await writeFile(clusterKeyFile, `${"k".repeat(43)}\n`, { mode: 0o600 });
  const nodes = await startRing(t, 3, () => ({ clusterKeyFile }));
  const single = await startTestNode(t);
  await writeAtHolders(nodes, KEYS, "1");
  await single.kv.write(KEYS.map((key) => ({ key, value: Buffer.from("1") })));
  // No ping is needed: the hash is computed from what the holders have now.
  for (const node of nodes) t.is(await hashAt(node), single.kv.hash());

  const isCurrent = async () => (await Promise.all(nodes.map(statusOf))).every(({ hash }) => hash === single.kv.hash());
  await until("the pings to carry the totals", isCurrent, nodes);
  const states = await Promise.all(nodes.map(statusOf));
  const report = await ringReport(nodes[0]!);
  for (const [at, { keys, keysHere, partitions, name }] of states.entries()) {
    t.deepEqual([keys, keysHere], [100, nodes[at]!.kv.list({ limit: 1000 }).entries.length]);
    t.like(
      report.nodes.find((node) => node.name === name),
      { keysHere, partitions: partitions.here },
    );
  }
  t.is(
    states.reduce((sum, { keysHere }) => sum + keysHere, 0),
    200,
  );
  t.is((await statusOf(single)).keysHere, 100);
  t.regex(
    renderRing(report, true, PLAIN),
    /^100 keys in 8 partitions, 2 copies of each.*\n7 +14336-16383 +\d+ +node\d, node\d\n\nnothing is moving\n$/s,
  );
  t.regex(renderStatus(states[0], Date.now(), PLAIN), /keys here +\d+\npartitions +[56] of 8 here; 2 copies of each on 3 nodes\n/);
  t.regex((await send(nodes[0]!.url, "GET", "/metrics")).text, /^concord_ring_partitions_here [56]$/m);
  for (const path of ["backup?session=a&partition=0&part=0", "lost?partitions=0"])
    t.is((await send(nodes[0]!.url, "POST", `/peer/ring/${path}`)).status, 401);
});

test.serial("the number of copies changes on a running cluster, in both directions", async (t) => {
  const nodes = await startRing(t, 3);
  await writeAtHolders(nodes, KEYS, "1");
  const hash = await hashAt(nodes[0]!);
  for (const copies of [3, 1]) {
    t.deepEqual((await send(nodes[1]!.url, "POST", `/v1/ring/copies?copies=${copies}`)).json, { copies });
    await settled(nodes);
    const report = await ringReport(nodes[2]!);
    t.is(
      report.nodes.reduce((sum, { keysHere }) => sum + keysHere!, 0),
      100 * copies,
    );
    t.is(await hashAt(nodes[0]!), hash);
  }
  for (const copies of ["0", "256", "x"]) t.is((await send(nodes[0]!.url, "POST", `/v1/ring/copies?copies=${copies}`)).status, 400);
});

test.serial("a leave through another node may take longer than that node's timeout", async (t) => {
  const disk = createMemoryStorage();
  let [stalled, resume] = [Promise.resolve(), (): void => undefined];
  const storage: typeof disk = { ...disk, write: (batch) => stalled.then(() => disk.write(batch)) };
  const nodes = await startRing(t, 3, (at) => (at === 2 ? { storage } : {}));
  stalled = new Promise((resolve) => (resume = resolve));
  const { status } = await send(nodes[0]!.url, "POST", "/v1/members/leave?name=node2").finally(resume);
  t.is(status, 202);
});

test.serial("partitions without a holder in reach are named, and are served again only when declared lost", async (t) => {
  const [first, second, gone] = await startRing(t, 3, () => ({ copies: 1 }));
  const left = [first!, second!];
  await writeAtHolders([...left, gone!], KEYS, "1");
  const { partitions: lost, keysHere } = (await ringReport(first!)).nodes.find(({ name }) => name === "node3")!;
  const declare = (partitions: readonly number[]) => send(first!.url, "POST", `/v1/ring/lost?partitions=${partitions.join()}`);
  t.regex((await declare(lost)).json.detail, /is not lost/);
  t.regex((await declare([8])).json.detail, /numbered from 0 to 7/);

  await gone!.stop();
  await until("node3 to be down", async () => (await statusOf(first!)).partitions.unavailable.length > 0, left);
  t.deepEqual((await statusOf(first!)).partitions.unavailable, lost);
  const hash = await send(first!.url, "GET", "/store/hash");
  t.deepEqual([hash.status, /the holders are node3/.test(hash.text)], [503, true]);
  const findings = findingsIn((await send(first!.url, "GET", "/v1/cluster")).json);
  t.true(...someOf(findings, ({ what, isBad }) => isBad && what === `${lost.length} of 8 partitions are unavailable`));
  t.regex((await declare(lost)).json.detail, /held by node3, which is down: .*concord forget/);

  await send(first!.url, "POST", "/v1/members/forget?name=node3");
  const isWaiting = async () => (await ringReport(first!)).moves.filter(({ state }) => state === "filling").length === lost.length;
  await until("the new holders to wait for a source", isWaiting, left);
  t.regex(renderRing(await ringReport(first!), false, PLAIN), /to node\d +no complete copy is in reach.*unavailable, because/s);
  t.deepEqual((await declare(lost)).json, { lost });
  await settled(left);
  t.is((await ringReport(second!)).keys, 100 - keysHere!);
});

test.serial("a holder that is down leaves its partitions short of copies", async (t) => {
  const [first, second, down] = await startRing(t, 3);
  const { here } = (await statusOf(down!)).partitions;
  await down!.stop();
  await until("node3 to be down", async () => (await statusOf(first!)).partitions.short.length > 0, [first!, second!]);
  t.like((await statusOf(first!)).partitions, { short: here, unavailable: [] });
  const findings = findingsIn((await send(first!.url, "GET", "/v1/cluster")).json);
  t.true(...someOf(findings, ({ what }) => what === `${here.length} of 8 partitions are short of copies`));
});

test.serial("a partitioned node refuses the base protocol, and unpartitioned nodes", async (t) => {
  const requests: string[] = [];
  const base = createServer(({ url }, response) => {
    requests.push(url!);
    response.writeHead(url === "/ping" ? 200 : 404).end("{}");
  });
  const port = await serveDuring(t, base);
  const [node] = await startRing(t, 1);
  const whole = await startTestNode(t);
  const peers = [`http://127.0.0.1:${port}`, whole.address];
  const mixed = await startTestNode(t, { ...RING, peers });
  const isRefused = async () => /base protocol/.test((await statusOf(mixed)).peers[0].why ?? "");
  await until("the base peer to be refused", isRefused, [mixed]);
  t.deepEqual([...new Set(requests)], ["/peer"]);
  await until("the unpartitioned peer to be named", async () => /exchanges no data/.test(String((await statusOf(mixed)).attention)), [
    mixed,
  ]);
  const replicated = await send(node!.url, "POST", "/replicate", { body: '{"key":"k","value":1}' });
  t.deepEqual([replicated.status, /base protocol/.test(replicated.text)], [400, true]);
  t.regex((await send(whole.url, "GET", "/v1/ring")).json.detail, /not partitioned.*--copies=3/);
});

test.serial("a new ring gets the number of partitions that one of its founders was given", async (t) => {
  const nodes = await startRing(t, 5, (at) => ({ partitions: at === 3 ? 8 : undefined }));
  t.is((await statusOf(nodes[0]!)).partitions.total, 8);
});

test.serial("a new node adopts the cluster's number of partitions, and one with data of another number is refused", async (t) => {
  const [first] = await startRing(t, 1, () => ({ cluster: "one" }));
  const joined = await startTestNode(t, { copies: 2, cluster: "one", join: [first!.address] });
  await settled([first!, joined]);
  t.is((await statusOf(joined)).partitions.total, 8);

  const folder = await temporaryFolder(t);
  const before = await startTestNode(t, { folder });
  await before.kv.write([{ key: "a", value: Buffer.from("1") }]);
  await before.stop();
  const other = await startTestNode(t, { ...RING, folder, partitions: 16, cluster: "one", peers: [first!.address] });
  const isNamed = async () => /exchanges no data.*16/.test(String((await statusOf(first!)).attention));
  await until("the other number to be named", isNamed, [first!, other]);
  t.is((await ringReport(first!)).keys, 0);
});

test.serial("a node that cannot be reached counts as down, and the status says why", async (t) => {
  const [first] = await startRing(t, 1);
  const address = `http://localhost:${(await freePorts(1))[0]}`;
  const hidden = await startTestNode(t, { ...RING, address, join: [first!.address] });
  const isNamed = async () => String((await statusOf(first!)).attention).includes(`${address} reaches this node, but cannot be reached`);
  await until("the node to be named", isNamed, [first!, hidden]);
  t.like(await statusOf(first!), { peers: [{ status: "dead" }], partitions: { here: [0, 1, 2, 3, 4, 5, 6, 7] } });
});

test.serial("a node is not ready until its ring has a layout table", async (t) => {
  const ports = await freePorts(2);
  const peers = ports.map((port) => `http://localhost:${port}`);
  const first = await startTestNode(t, { ...RING, port: ports[0]!, peers });
  await first.ready;
  const waiting = await send(first.url, "GET", "/readyz");
  t.is(waiting.status, 503);
  t.regex(JSON.stringify(waiting.json), /no layout table yet/);
  await settled([first, await startTestNode(t, { ...RING, port: ports[1]!, peers })]);
  t.is((await send(first.url, "GET", "/readyz")).status, 200);
});
