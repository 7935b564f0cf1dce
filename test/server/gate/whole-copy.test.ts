/** Whether a copy is whole is a stored fact, which neither a write, a restart nor another partial copy changes. */
import { existsSync } from "node:fs";
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../../cmd/commands/backup.ts";
import { forget } from "../../../cmd/commands/members.ts";
import { restore } from "../../../cmd/commands/restore.ts";
import { FILLING_FILE } from "../../../lib/server/maintenance/filling.ts";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { runCommand } from "../../cmd/terminal.ts";
import { send } from "../../support/http.ts";
import { longTest } from "../../support/long.ts";
import { startTestNode, startTimedNode, until, type TestNode } from "../../support/nodes.ts";
import { freePort, freePorts } from "../../support/ports.ts";
import { temporaryFolder } from "../../support/teardown.ts";

const urlOf = (port: number): string => `http://localhost:${port}`;
const statusOf = async ({ url }: TestNode) => (await send(url, "GET", "/status")).json;
const isInSync = ({ kv }: TestNode): boolean => kv.status().peers.some(({ status, inSync }) => status === "alive" && inSync === true);
const seesDown = ({ kv }: TestNode): boolean => kv.status().peers.some(({ status }) => status === "dead");

async function write({ keys }: TestNode, ...names: string[]): Promise<void> {
  await keys.write(names.map((key) => ({ key, value: Buffer.from("1") })));
}

/** The reasons in the status, and the exit code of a backup. */
async function verdictOf(t: ExecutionContext, node: TestNode): Promise<unknown[]> {
  const { exitCode } = await runCommand(backup, [join(await temporaryFolder(t), "file"), `--node=${node.url}`]);
  const { incomplete = [] } = (await statusOf(node)) as { incomplete?: { reason: string }[] };
  return [...incomplete.map(({ reason }) => reason), exitCode];
}

const [WHOLE, FILLING, UNCONFIRMED] = [[0], ["filling", 3], ["unconfirmed", 3]];

/** Settings under which repairs wait for `allow`. */
function heldRepairs() {
  let mayStart = false;
  const tuning = { pingEveryMs: 1, jitterMs: 0, mayStart: () => mayStart } as NonNullable<ServeOptions["tuning"]>;
  return { tuning, allow: () => void (mayStart = true) };
}

/** The settings of a stopped node that is whole, with the keys a, b and c. Releases up to 0.9.0 leave no mark in such a folder. */
async function wholeFolder(t: ExecutionContext) {
  const options = { folder: await temporaryFolder(t), port: await freePort(), cluster: "one" };
  const node = await startTestNode(t, options);
  await write(node, "a", "b", "c");
  await node.stop();
  await rm(join(options.folder, FILLING_FILE));
  return options;
}

/** A node that has got only the key `a` from its source, which is stopped. */
async function startPartial(t: ExecutionContext, more: Partial<ServeOptions> = {}) {
  const [whole, { tuning, allow }] = [await wholeFolder(t), heldRepairs()];
  const source = await startTestNode(t, whole);
  const options = { peers: [source.url], tuning, cluster: "one", ...more };
  const node = await startTestNode(t, options);
  await until("it fills", async () => (await statusOf(node)).firstCopy === "copying", [node]);
  await node.keys.get("a");
  return { whole, source, node, options, allow };
}

for (const hasMetSource of [true, false])
  test(`a partial copy does not make a second node whole that has ${hasMetSource ? "also" : "never"} met its source`, async (t) => {
    const { whole, source, node: first, options, allow } = await startPartial(t);
    if (!hasMetSource) await source.stop();
    const second = await startTestNode(t, { ...options, peers: [source.url, first.url] });
    const nodes = [first, second];
    await until("it has tried both", () => second.kv.status().peers.every(({ status }) => status !== "unknown"), nodes);
    await source.stop();
    await until("the source is down", () => nodes.every(seesDown), nodes);
    allow();
    await until("both have the same part", () => nodes.every(isInSync), nodes);
    t.deepEqual([await verdictOf(t, first), await verdictOf(t, second)], [FILLING, FILLING]);
    t.deepEqual([(await send(second.url, "GET", "/readyz")).status, (await send(second.url, "GET", "/v1/kv/b")).status], [503, 503]);

    nodes.push(await startTestNode(t, whole));
    await until("all are filled", async () => (await Promise.all(nodes.map(statusOf))).every(({ ready }) => ready), nodes);
    t.deepEqual([await verdictOf(t, second), second.kv.status().keys], [WHOLE, 3]);
  });

longTest("a source outlasts a restart, until it is forgotten", async (t) => {
  const { source, node, options } = await startPartial(t, { folder: await temporaryFolder(t) });
  await Promise.all([source.stop(), node.stop()]);
  const again = await startTestNode(t, options);
  await again.ready;
  t.deepEqual(await verdictOf(t, again), FILLING);
  await runCommand(forget, [source.url, `--node=${again.url}`]);
  await until("it is ready", async () => (await statusOf(again)).ready, [again]);
  t.deepEqual(await verdictOf(t, again), WHOLE);
});

test("a whole peer stands in for a source that is down", async (t) => {
  const { source, node, allow } = await startPartial(t);
  const other = await startTestNode(t, { peers: [source.url], cluster: "one" });
  await until("the other is filled", () => other.kv.status().keys === 3 && isInSync(other), [source, other]);
  await source.stop();
  await until("the source is down", () => seesDown(node), [node, other]);
  allow();
  await until("it is ready", async () => (await statusOf(node)).ready, [node, other]);
  t.deepEqual([await verdictOf(t, node), node.kv.status().keys], [WHOLE, 3]);
});

for (const own of [["one"], ["more", "than", "the", "peer"]])
  test(`an emptied node that has written ${own.join(" ")} is unconfirmed after a restart, and then fills`, async (t) => {
    const [whole, folder, { tuning, allow }] = [await wholeFolder(t), await temporaryFolder(t), heldRepairs()];
    const options = { folder, peers: [urlOf(whole.port)], tuning, cluster: "one" };
    const before = await startTestNode(t, options);
    await write(before, ...own);
    await before.stop();
    const node = await startTestNode(t, options);
    await node.ready;
    t.deepEqual(await verdictOf(t, node), UNCONFIRMED);

    const source = await startTestNode(t, { ...whole, tuning });
    await until("they have met", () => !seesDown(node), [node]);
    t.deepEqual([await verdictOf(t, node), (await statusOf(node)).ready], [FILLING, false]);
    t.is((await send(node.url, "GET", "/v1/kv/b")).text, "1");
    allow();
    await until("it is ready", async () => (await statusOf(node)).ready, [node, source]);
    t.deepEqual([await verdictOf(t, node), node.kv.status().keys], [WHOLE, 3 + own.length]);
    t.false(existsSync(join(folder, FILLING_FILE)));
  });

test("the empty file of a node of 0.9.0 that was filling continues its wait", async (t) => {
  const options = { ...(await wholeFolder(t)), peers: [urlOf(await freePort())] };
  await writeFile(join(options.folder, FILLING_FILE), "");
  const node = await startTestNode(t, options);
  await node.ready;
  t.deepEqual(await verdictOf(t, node), UNCONFIRMED);
});

test("a single node takes backups after a restart, and stays ready beside an emptier new node", async (t) => {
  const [folder, { tuning }] = [await temporaryFolder(t), heldRepairs()];
  const [port, otherPort] = (await freePorts(2)) as [number, number];
  const before = await startTestNode(t, { folder, port });
  await write(before, "a", "b");
  await before.stop();
  const other = await startTestNode(t, { port: otherPort, peers: [urlOf(port)], tuning });
  await write(other, "own");
  const node = await startTestNode(t, { folder, port, tuning });
  t.deepEqual(await verdictOf(t, node), WHOLE);
  await until("they have met", () => [node, other].every(({ kv }) => kv.status().peers[0]?.inSync === false), [node, other]);
  t.deepEqual([await verdictOf(t, node), await verdictOf(t, other)], [WHOLE, FILLING]);
});

test("two founders of three take backups, also when one restarts alone", async (t) => {
  const [ports, folder] = [await freePorts(3), await temporaryFolder(t)];
  const peers = ports.map(urlOf);
  const nodes = [await startTestNode(t, { port: ports[0]!, peers, folder }), await startTestNode(t, { port: ports[1]!, peers })];
  await until("they have met", () => nodes.every(isInSync), nodes);
  await write(nodes[0]!, "a");
  await until("both have the key", () => nodes[1]!.kv.status().keys === 1, nodes);
  t.deepEqual([await verdictOf(t, nodes[0]!), await verdictOf(t, nodes[1]!)], [WHOLE, WHOLE]);
  await Promise.all(nodes.map((node) => node.stop()));
  t.deepEqual(await verdictOf(t, await startTestNode(t, { port: ports[0]!, peers, folder })), WHOLE);
});

async function checkLastBackup(node: TestNode) {
  await until("the backup is made", async () => (await statusOf(node)).backups.last);
  return runCommand(restore, [(await statusOf(node)).backups.last.file, "--dry-run"]);
}

longTest("the overdue backup of a node that returns waits until the node has caught up", async (t) => {
  const [stale, peer, { tuning, allow }] = [await wholeFolder(t), await startTestNode(t, { cluster: "one" }), heldRepairs()];
  await write(peer, "new");
  const backups = { folder: await temporaryFolder(t), everyMs: 86_400_000, keep: 1 };
  const node = await startTimedNode(t, { ...stale, peers: [peer.url], tuning, backups });
  await until("the backup has waited through a tick", async () => (await statusOf(node)).backups.waiting?.forMs > 1_500);
  t.regex((await statusOf(node)).backups.waiting.why, /not caught up/);
  allow();
  const checked = await checkLastBackup(node);
  t.is(checked.exitCode, 0);
  t.regex(checked.stdout, /with 4 keys/);
});

longTest("if its peers stay down, the backup is made with a warning", async (t) => {
  const backups = { folder: await temporaryFolder(t), everyMs: 2_000, keep: 100 };
  const node = await startTimedNode(t, { ...(await wholeFolder(t)), peers: [urlOf(await freePort())], backups });
  t.is((await checkLastBackup(node)).exitCode, 1);
  await until("the log warns", () => node.lines.some((line) => line.includes("may be outdated")));
});
