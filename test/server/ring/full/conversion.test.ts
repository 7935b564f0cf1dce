/** A fully replicated cluster becomes a partitioned one, node by node. */
import { setTimeout as sleep } from "node:timers/promises";
import test from "ava";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { keysUpTo } from "../../../support/partitions.ts";
import { freePort, freePorts } from "../../../support/ports.ts";
import { NodeProcess } from "../../../support/processes.ts";
import { hashAt, RING, ringReport, settled } from "../../../support/rings.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";

const ONE = Buffer.from("1");

test("a key that was deleted while a node was away stays deleted, and writes on both sides of the conversion survive", async (t) => {
  const ports = await freePorts(3);
  const folders = await Promise.all(ports.map(() => temporaryFolder(t)));
  const peers = ports.map((port) => `http://localhost:${port}`);
  const start = (at: number, more = {}) =>
    startTestNode(t, { port: ports[at]!, folder: folders[at], name: `node${at + 1}`, peers, ...more });
  const nodes: TestNode[] = await Promise.all([0, 1, 2].map((at) => start(at)));
  const keys = keysUpTo(60);
  await nodes[0]!.kv.write(keys.map((key) => ({ key, value: ONE })));
  await until("all nodes to have the keys", () => nodes.every(({ kv }) => kv.status().keys === 60), nodes);
  const { token } = nodes[0]!.kv.get("key59")!;
  await nodes[2]!.stop();
  await nodes[0]!.kv.write(keys.slice(0, 30).map((key) => ({ key, value: undefined })));

  await nodes[0]!.stop();
  nodes[0] = await start(0, RING);
  await nodes[0].kv.write([{ key: "converted", value: ONE }]);
  await nodes[0].kv.write([{ key: "key59", value: Buffer.from("2"), token }]);
  await nodes[1]!.kv.write([{ key: "unconverted", value: ONE }]);
  await nodes[1]!.kv.write([{ key: "key30", value: undefined }]);
  await nodes[1]!.stop();
  for (const at of [2, 1]) nodes[at] = await start(at, RING);
  await settled(nodes);

  const expected = await startTestNode(t);
  await expected.kv.write([...keys.slice(31, 59), "converted", "unconverted"].map((key) => ({ key, value: ONE })));
  await expected.kv.write([{ key: "key59", value: Buffer.from("2") }]);
  const hashes = () => Promise.all(nodes.map(hashAt));
  await until("the copies to agree", async () => (await hashes()).every((hash) => hash === expected.kv.hash()), nodes);
  const report = await ringReport(nodes[0]);
  t.is(
    report.nodes.reduce((sum, { keysHere }) => sum + keysHere!, 0),
    2 * 31,
  );
});

test("kills during a conversion lose nothing", async (t) => {
  const folder = await temporaryFolder(t);
  const before = await startTestNode(t, { folder, name: "node1" });
  const value = Buffer.from(`"${"x".repeat(1_000)}"`);
  for (let part = 0; part < 10; part++) await before.kv.write(keysUpTo(1_000).map((key) => ({ key: `${part}/${key}`, value })));
  const hash = before.kv.hash();
  await before.stop();

  const node = new NodeProcess(t, await freePort(), { folder, name: "node1" });
  // Where a kill lands depends on the machine. The result must be the same wherever it does.
  for (const afterMs of [150, 500]) {
    node.lines.length = 0;
    await node.launch({ extra: ["--copies=3"] });
    await waitFor("the conversion to begin", () => node.lines.some((line) => /converting the data|listens on/.test(line)) || undefined);
    await sleep(afterMs);
    await node.end("SIGKILL");
  }
  const after = await startTestNode(t, { folder, name: "node1", copies: 3 });
  t.is(await hashAt(after), hash);
  await after.ready;
  t.is(after.kv.count({ prefix: "7/" }).count, 1_000);
});

test("collections convert with their members, and count as one key each", async (t) => {
  const folder = await temporaryFolder(t);
  const before = await startTestNode(t, { folder });
  const keys = keysUpTo(10);
  const changes = ["a", "b", "c"].map((name) => ({ kind: "set" as const, name: Buffer.from(name), value: ONE }));
  await before.kv.write(keys.map((key) => ({ key, value: undefined, collection: { type: "hash", changes } })));
  const valuesAt = ({ kv }: TestNode) =>
    kv.list({ limit: 100 }).entries.map(({ key, value }) => [key, Buffer.from(value.value).toString()]);
  const [values, hash] = [valuesAt(before), before.kv.hash()];
  t.like(before.kv.status(), { keys: 10, count: 10 });
  await before.stop();
  const after = await startTestNode(t, { ...RING, folder });
  t.deepEqual([valuesAt(after), await hashAt(after), (await ringReport(after)).keys], [values, hash, 10]);
});
