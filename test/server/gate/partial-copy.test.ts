/** Nothing presents the copy of a node that is filling, refused or damaged as all the data. Listings and watches: first-copy.test.ts. */
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../../cmd/commands/backup.ts";
import { doctor } from "../../../cmd/commands/doctor.ts";
import { exportCommand } from "../../../cmd/commands/files/export.ts";
import { importCommand } from "../../../cmd/commands/files/import.ts";
import { forget } from "../../../cmd/commands/members.ts";
import { restore } from "../../../cmd/commands/restore.ts";
import { status } from "../../../cmd/commands/status.ts";
import { entryAt } from "../../../lib/core/data/layout.ts";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { runCommand, runWithStreams } from "../../cmd/terminal.ts";
import { externalStore, openBroker } from "../../net/mqtt/support.ts";
import { startForeignNode } from "../../net/transport/foreign-node.ts";
import { startFilling } from "../../support/filling.ts";
import { send } from "../../support/http.ts";
import { longTest } from "../../support/long.ts";
import { startTestNode, startTimedNode, until, type TestNode } from "../../support/nodes.ts";
import { freePort } from "../../support/ports.ts";
import { RING } from "../../support/rings.ts";
import { damage } from "../../support/stores.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { PRIMARY } from "../primary/support.ts";

async function startSource(t: ExecutionContext, options: Partial<ServeOptions> = {}): Promise<TestNode> {
  const source = await startTestNode(t, options);
  await source.keys.write(["a", "b", "c"].map((key) => ({ key, value: Buffer.from("1") })));
  return source;
}

async function takeBackup(t: ExecutionContext, { url }: TestNode) {
  const folder = await temporaryFolder(t);
  return { ...(await runCommand(backup, [join(folder, "file"), `--node=${url}`])), files: await readdir(folder), folder };
}

/** The values of the header on the routes that stand for all keys. */
async function marksAt({ url }: TestNode, paths = ["/store", "/store/hash", "/v1/kv", "/v1/count", "/v1/export"]): Promise<unknown[]> {
  return [...new Set(await Promise.all(paths.map(async (path) => (await send(url, "GET", path)).headers["concord-partial"])))];
}

for (const [mode, options] of Object.entries({ "without a primary": {}, "with a primary": { primary: true } })) {
  test(`a filling node ${mode} refuses a backup and marks its hash`, async (t) => {
    const source = await startSource(t, options);
    const { node, finish } = await startFilling(t, source, options);
    const refused = await takeBackup(t, node);
    t.like(refused, { exitCode: 3, files: [] });
    t.regex(refused.failure, /still copying the data of its peers/);
    t.deepEqual(await marksAt(node, ["/store/hash"]), ["true"]);
    await finish();
    t.like(await takeBackup(t, node), { exitCode: 0, files: ["file"] });
    t.deepEqual(await marksAt(node), [undefined]);
  });
}

longTest("the first scheduled backup of a new node holds the keys of its peer", async (t) => {
  const [source, folder, target] = [await startSource(t), await temporaryFolder(t), await startTestNode(t)];
  let mayStart = false;
  const tuning = { jitterMs: 0, mayStart: () => mayStart } as NonNullable<ServeOptions["tuning"]>;
  const node = await startTimedNode(t, { peers: [source.url], tuning, backups: { folder, everyMs: 86_400_000, keep: 1 } });
  const backups = async () => (await send(node.url, "GET", "/status")).json.backups;
  await until("the backup has waited through a tick", async () => (await backups()).waiting?.forMs > 1_500);
  t.deepEqual(await readdir(folder), []);
  mayStart = true;
  await until("the backup is made", async () => (await backups()).last);
  t.regex((await runCommand(restore, [(await backups()).last.file, `--node=${target.url}`])).stdout, /^3 keys restored/);
});

const UNHEARD: Record<string, (t: ExecutionContext) => Promise<string>> = {
  "is down": async () => `http://localhost:${await freePort()}`,
  "belongs to another cluster": async (t) => (await startSource(t, { cluster: "other" })).url,
};

for (const [why, startPeer] of Object.entries(UNHEARD)) {
  test(`a new node whose peer ${why} refuses a backup, and marks its listings and exports`, async (t) => {
    const node = await startTestNode(t, { peers: [await startPeer(t)], cluster: "own" });
    await until("the first round is over", async () => (await send(node.url, "GET", "/readyz")).status === 200, [node]);
    await node.keys.write([{ key: "own", value: Buffer.from("1") }]);
    t.regex((await takeBackup(t, node)).failure, /started empty, and has never compared its data with http/);
    t.deepEqual(await marksAt(node), ["true"]);
    const exported = await runWithStreams(exportCommand, [`--node=${node.url}`]);
    t.is(exported.exitCode, 1);
    const other = await startSource(t);
    await runCommand(importCommand, ["-", "--replace", `--node=${other.url}`], { stdin: exported.bytes });
    t.is(other.kv.status().keys, 4);
  });
}

test("such a node marks its listings and exports as the primary too", async (t) => {
  const node = await startTimedNode(t, { peers: [`http://localhost:${await freePort()}`], primary: true });
  await until("it serves", async () => (await send(node.url, "GET", "/primary")).status === 200, [node]);
  t.deepEqual(await marksAt(node), ["true"]);
  t.is((await runWithStreams(exportCommand, [`--node=${node.url}`])).exitCode, 1);
  t.regex((await runCommand(status, [`--node=${node.url}`])).stdout, /^incomplete +unconfirmed$/m);
});

test("such a node makes backups once that peer is forgotten", async (t) => {
  const peer = `http://localhost:${await freePort()}`;
  const node = await startTestNode(t, { peers: [peer] });
  await node.ready;
  t.like(await runCommand(forget, [peer, `--node=${node.url}`]), { exitCode: 0, failure: "" });
  t.is((await takeBackup(t, node)).exitCode, 0);
});

test("a node that has lost a key marks its listings, and its backup says so", async (t) => {
  const storage = createMemoryStorage();
  const node = await startSource(t, { storage });
  damage(storage, entryAt("b"), 50);
  node.kv.scrub();
  await until("the scrub ends", () => node.kv.status().scrub.last !== undefined, [node]);
  t.deepEqual(await marksAt(node), ["true"]);
  t.like((await send(node.url, "GET", "/status")).json, { incomplete: [{ reason: "lost-keys" }] });
  t.regex((await runCommand(doctor, [`--node=${node.url}`])).stdout, /disk has lost keys/);
  const taken = await takeBackup(t, node);
  t.like(taken, { exitCode: 1, files: ["file"] });
  t.regex(taken.failure, /lacks 1 key that the disk has lost/);
  const checked = await runCommand(restore, [join(taken.folder, "file"), "--dry-run"]);
  t.is(checked.exitCode, 1);
  t.regex(checked.stdout, /with 2 keys\n.*lacks 1 key/);
});

test("a filling node sends nothing to a base peer or a broker until it is filled", async (t) => {
  const [source, foreign, broker] = [await startSource(t), await startForeignNode(t), await openBroker(t)];
  const external = await externalStore(t, broker.url);
  const { node, finish } = await startFilling(t, source, { peers: [source.url, foreign.url], mqtt: broker.url });
  await until("the bridge is active", async () => (await send(node.url, "GET", "/status")).json.mqtt.speaks, [node]);
  await (
    await connectLines(t, node.port)
  )("SET early 1");
  const pingsOf = (): number => foreign.seen.filter((line) => line === "GET /ping").length;
  const before = pingsOf();
  await until("more pings have passed", () => pingsOf() > before + 3, [node]);
  t.deepEqual([foreign.data.size, external.received.length], [0, 0]);
  await finish();
  await until("both have all keys", () => foreign.data.size === 4 && external.received.length >= 4, [node]);
});

test("a new node whose cluster has never answered calls no key missing, until one answer, even of an empty node", async (t) => {
  const port = await freePort();
  const node = await startTimedNode(t, { join: [`http://localhost:${port}`] });
  t.is((await send(node.url, "PUT", "/v1/kv/own", { body: "1" })).status, 200);
  t.is((await send(node.url, "GET", "/v1/kv/own")).status, 200);
  const missing = await send(node.url, "GET", "/v1/kv/lock");
  t.is(missing.status, 503);
  t.regex(missing.json.detail, /has never answered/);
  t.regex(await node.command("SET lock me NX").catch(String), /LOADING/);
  t.is((await send(node.url, "GET", "/readyz")).status, 503);
  const hub = await startTestNode(t, { port });
  await until("an answer", async () => (await send(node.url, "GET", "/v1/kv/lock")).status === 404, [node, hub]);
});

for (const [mode, options, cause, word] of [
  // The refusal comes after the failover time, which therefore keeps its default.
  ["a primary", { primary: true }, /has never answered; check --join/, "CLUSTERDOWN"],
  ["a ring", RING, /no layout table yet/, "UNAVAILABLE"],
] as const)
  longTest(`with ${mode}, a new node whose cluster has never answered calls no key missing`, async (t) => {
    const port = await freePort();
    const node = await startTimedNode(t, { ...options, join: [`http://localhost:${port}`] });
    const ask = () => Promise.all([send(node.url, "GET", "/v1/kv/lock"), node.command("SET lock me NX").catch(String)]);
    // An early request also waits for the first round, so it may reach the listener's deadline, which names no cause.
    const isPastFirstRound = async () => !(await send(node.url, "GET", "/readyz")).text.includes("first round");
    const [[early, earlyLock], [missing, lock]] = await Promise.all([ask(), until("the first round is over", isPastFirstRound).then(ask)]);
    t.deepEqual([early.status, missing.status], [503, 503]);
    t.regex(missing.json.detail, cause);
    for (const reply of [earlyLock, lock]) t.regex(reply, new RegExp(`\\b${word} `));
    t.is((await send(node.url, "GET", "/readyz")).status, 503);
    const first = await startTimedNode(t, { ...options, port });
    await until("an answer", async () => (await send(node.url, "GET", "/v1/kv/lock")).status === 404, [node, first]);
  });

for (const [mode, options] of Object.entries({ "a node": {}, "a node with a primary": PRIMARY }))
  test(`${mode} that joins itself begins the cluster`, async (t) => {
    const port = await freePort();
    const node = await startTimedNode(t, { ...options, port, join: [`http://127.0.0.1:${port}`, `http://localhost:${await freePort()}`] });
    await until("its own answer", async () => (await send(node.url, "GET", "/v1/kv/lock")).status === 404, [node]);
    t.is((await send(node.url, "GET", "/readyz")).status, 200);
  });

for (const [mode, options] of Object.entries({ "a node": {}, "a ring's node": RING }))
  test(`${mode} with a disk does not leave its data to a member in memory`, async (t) => {
    const disk = await startSource(t, { ...options, folder: await temporaryFolder(t) });
    const memory = await startTestNode(t, { ...options, join: [disk.url] });
    await until("a full copy", () => memory.kv.status().keys === 3 && disk.kv.status().peers[0]?.status === "alive", [disk, memory]);
    const refusalsFor = async ({ name }: TestNode, at: TestNode) => (await send(at.url, "GET", `/v1/preview?leave=${name}`)).json.refusals;
    for (const at of [disk, memory]) t.regex(String(await refusalsFor(disk, at)), /only with members that run with --memory/);
    t.deepEqual(await refusalsFor(memory, disk), []);
    const { status: code, json } = await send(disk.url, "POST", "/v1/members/leave");
    t.true(code >= 400);
    t.regex(json.detail, /only with members that run with --memory/);
    t.is(await disk.command("SET d 1"), "OK");
  });
