/** Every kind of data (kinds.ts) through every way in which data travels. It keeps its type, value, order and TTL, or is left out as documented. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import test, { type ExecutionContext } from "ava";
import type { Command } from "../../../cmd/cli/command.ts";
import { backup } from "../../../cmd/commands/backup.ts";
import { compact } from "../../../cmd/commands/compact.ts";
import { exportCommand } from "../../../cmd/commands/files/export.ts";
import { importCommand } from "../../../cmd/commands/files/import.ts";
import { leave } from "../../../cmd/commands/members.ts";
import { restore } from "../../../cmd/commands/restore.ts";
import { connect } from "../../../lib/client/sdk/connect.ts";
import { readEvents } from "../../../lib/client/sdk/watch.ts";
import { bytesOfName } from "../../../lib/core/data/reserved-keys.ts";
import { MEMBER_CHANGES_MAX } from "../../../lib/core/interface/write-limits.ts";
import type { ServeOptions } from "../../../lib/server/serve.ts";
import { grpcClient } from "../../api/grpc/support.ts";
import { pipeInto } from "../../api/redis/compare.ts";
import { connectResp, type Resp } from "../../api/redis/resp-client.ts";
import { runWithStreams } from "../../cmd/terminal.ts";
import { externalStore, openBroker } from "../../net/mqtt/support.ts";
import { startWithPrimary } from "../../server/primary/support.ts";
import { startEtcd, type TestEtcd } from "../../support/etcd.ts";
import { send } from "../../support/http.ts";
import { startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { freePorts } from "../../support/ports.ts";
import { RING, settled } from "../../support/rings.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { AGREED_PREFIX, DAY_SECONDS, KINDS, type Kind, type Words } from "../kinds.ts";

/** HTTP, gRPC, watches and MQTT show database 0. */
const VISIBLE = KINDS.filter(({ database }) => database === undefined);

let etcd: TestEtcd;
let clusters = 0;

test.before(async () => void (etcd = await startEtcd()));
test.after.always(() => etcd.stop());

/** The options of a new cluster's nodes. Each cluster has its own part of etcd. */
function newCluster(): Partial<ServeOptions> {
  const agree = { endpoints: [etcd.url], namespace: `cluster${++clusters}/` };
  return { agree, merge: [{ prefix: AGREED_PREFIX, policy: "agreed" }], timeoutMs: 30_000 };
}

async function serving(t: ExecutionContext, ...nodes: TestNode[]): Promise<void> {
  for (const { url } of nodes)
    await until("agreed keys are served", async () => (await send(url, "GET", `/v1/kv/${AGREED_PREFIX}`)).status === 404, nodes);
}

async function start(t: ExecutionContext, options: Partial<ServeOptions> = {}): Promise<TestNode> {
  const node = await startTestNode(t, { ...newCluster(), ...options });
  await serving(t, node);
  return node;
}

async function startFilled(t: ExecutionContext, options: Partial<ServeOptions> = {}): Promise<TestNode> {
  const node = await start(t, options);
  await writeKinds(t, node);
  return node;
}

/** Starts two peers with data folders. Returns their options too, for a restart. */
async function startPair(t: ExecutionContext) {
  const ports = await freePorts(2);
  const shared = { ...newCluster(), peers: ports.map((port) => `http://localhost:${port}`) };
  const options = await Promise.all(ports.map(async (port) => ({ ...shared, port, folder: await temporaryFolder(t) })));
  const nodes = (await Promise.all(options.map((one) => startTestNode(t, one)))) as [TestNode, TestNode];
  await serving(t, ...nodes);
  await until("the nodes have met", () => nodes.every(({ kv }) => kv.status().peers[0]?.inSync === true), nodes);
  return { nodes, options };
}

/** Returns the command's output, and fails unless it succeeds. */
async function run(t: ExecutionContext, command: Command, ...argv: string[]): Promise<string> {
  const { exitCode, stdout, failure } = await runWithStreams(command, argv);
  t.is(exitCode, 0, stdout + failure);
  return stdout;
}

function wordsOf(reply: Resp): Words {
  return typeof reply === "string" ? [reply.slice(1)] : reply.items.flatMap(wordsOf);
}

async function writeKinds(t: ExecutionContext, { port }: TestNode): Promise<void> {
  const redis = await connectResp(t, port);
  for (const { key, database = 0, type, writes } of KINDS) {
    await redis("SELECT", String(database));
    const commands = writes.map(([name, ...words]) => [...name!.split(" "), bytesOfName(key), ...words]);
    // Each record takes a command, and MQTT would publish the states in between.
    const sent = type === "stream" ? [["MULTI"], ...commands, ["EXEC"]] : commands;
    t.notRegex(JSON.stringify(await Promise.all(sent.map((words) => redis(...words)))), /"-[A-Z]/, key);
  }
}

function inDays(seconds: string): string {
  return Number(seconds) < 0 ? seconds : String(Math.round(Number(seconds) / DAY_SECONDS));
}

/** A consumer's own times come from the clock. */
function withoutTimes(texts: unknown): unknown {
  if (Array.isArray(texts)) return texts.map(withoutTimes);
  return typeof texts === "string" ? texts.replace(/"(seen|active)Ms":\d+/g, '"$1Ms":0') : texts;
}

/** Like `t.deepEqual`, which would take minutes to describe the difference between large values. */
function same(t: ExecutionContext, actual: unknown, expected: unknown, what: string): void {
  const isSame = isDeepStrictEqual(withoutTimes(actual), expected);
  t.true(isSame, isSame ? what : `${what} is ${JSON.stringify(actual)?.slice(0, 200)}, not ${JSON.stringify(expected)?.slice(0, 200)}`);
}

async function holdsKinds(t: ExecutionContext, { port }: TestNode): Promise<void> {
  const redis = await connectResp(t, port);
  for (const { key, database = 0, type, reads, hasTtl } of KINDS) {
    await redis("SELECT", String(database));
    const about = [
      [["TYPE"], [type]],
      [["TTL"], [hasTtl === true ? "9" : "-1"]],
    ] as const;
    for (const [[name = "", ...words], expected] of [...about, ...reads]) {
      const reply = wordsOf(await redis(...name.split(" "), bytesOfName(key), ...words));
      same(t, name.endsWith("TTL") ? reply.map(inDays) : reply, expected, `${name} ${key}`);
    }
  }
}

/** What other stores and gRPC get in place of the value. */
function textOf({ value }: Pick<Kind, "value">): string {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("base64");
  return typeof value === "string" ? value : JSON.stringify(value);
}

function isLargerThan(bytes: number, kind: Kind): boolean {
  return kind.type !== "string" && textOf(kind).length > bytes;
}

/** An export and a backup of all kinds. The first test that needs them makes them. */
let files: Promise<{ readonly exported: Buffer; readonly backedUp: Buffer }> | undefined;

async function fileOf(t: ExecutionContext, name: "exported" | "backedUp"): Promise<string> {
  const folder = await temporaryFolder(t);
  files ??= startFilled(t, { folder: await temporaryFolder(t) }).then(async ({ url }) => {
    await run(t, backup, join(folder, "first"), `--node=${url}`);
    return { exported: (await runWithStreams(exportCommand, [`--node=${url}`])).bytes, backedUp: await readFile(join(folder, "first")) };
  });
  await writeFile(join(folder, name), (await files)[name]);
  return join(folder, name);
}

test.serial("export and import, also repeated", async (t) => {
  const [file, node] = [await fileOf(t, "exported"), await start(t)];
  t.regex(await run(t, importCommand, file, `--node=${node.url}`), new RegExp(`^${KINDS.length} new, 0 changed, 0 equal$`, "m"));
  t.regex(await run(t, importCommand, file, `--node=${node.url}`), new RegExp(`^0 new, 0 changed, ${KINDS.length} equal$`, "m"));
  await holdsKinds(t, node);
  t.is(node.kv.get("counter")!.rule, "counter");
});

test.serial("one import on each of two nodes that cannot reach each other", async (t) => {
  const [file, { nodes: first, options }] = [await fileOf(t, "exported"), await startPair(t)];
  await first[1].stop();
  await run(t, importCommand, file, `--node=${first[0].url}`, "--ignore-absent");
  await first[0].stop();
  const second = await start(t, options[1]);
  await run(t, importCommand, file, `--node=${second.url}`, "--ignore-absent");
  const nodes = [await start(t, options[0]), second] as const;
  await until("the nodes hold the same", () => nodes[0].kv.hash() === nodes[1].kv.hash(), nodes);
  await holdsKinds(t, second);
});

test.serial("a restore into another cluster, also repeated", async (t) => {
  const [file, node] = [await fileOf(t, "backedUp"), await start(t)];
  t.is(await run(t, restore, file, `--node=${node.url}`), `${KINDS.length} keys restored, 0 unchanged\n`);
  t.is(await run(t, restore, file, `--node=${node.url}`), `0 keys restored, ${KINDS.length} unchanged\n`);
  await holdsKinds(t, node);
});

test.serial("a restore into a folder", async (t) => {
  const folder = await temporaryFolder(t);
  await run(t, restore, await fileOf(t, "backedUp"), `--data=${folder}`);
  await holdsKinds(t, await start(t, { folder }));
});

test.serial("a set with more members than one write, through import --only-new, a backup and a restore", async (t) => {
  const members = Array.from({ length: MEMBER_CHANGES_MAX + 1_000 }, (_, at) => at);
  const folder = await temporaryFolder(t);
  const [lines, file] = [join(folder, "set.jsonl"), join(folder, "backup")];
  await writeFile(lines, JSON.stringify({ key: "s", value: members, merge: "union" }));
  const [source, target] = [await startTestNode(t, { folder: join(folder, "data") }), await startTestNode(t)];
  await run(t, importCommand, lines, "--format=pairs", "--only-new", `--node=${source.url}`);
  await run(t, backup, file, `--node=${source.url}`);
  await run(t, restore, file, `--node=${target.url}`);
  const restored = (await send(target.url, "GET", "/v1/kv/s")).json as number[];
  same(
    t,
    restored.sort((a, b) => a - b),
    members,
    "the set",
  );
});

// The source is a node, because Redis has field TTLs only from 7.4. test/cmd/full/import-redis.test.ts uses a real Redis.
test.serial("import --from", async (t) => {
  const [source, target] = [await startFilled(t), await start(t)];
  t.notRegex(await run(t, importCommand, `--from=redis://127.0.0.1:${source.port}`, `--node=${target.url}`), /warning/);
  await holdsKinds(t, target);
});

// The target is a node for the same reason. test/cmd/full/export-redis.test.ts uses a real Redis.
test.serial("export --format=redis", async (t) => {
  const [source, target] = [await startFilled(t), await start(t)];
  await pipeInto(target.port, (await runWithStreams(exportCommand, ["--format=redis", `--node=${source.url}`])).bytes);
  await holdsKinds(t, target);
});

test.serial("MQTT, except for agreed keys, other databases and very large collections", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  const node = await startFilled(t, { mqtt: url });
  await node.command("SET last 1");
  await waitFor("the last key", () => other.received.some(({ Key }) => Key === "last"));
  const published = new Map(other.received.map(({ Key, Versions }) => [Key, Versions[0]!["value"]]));
  for (const kind of KINDS) {
    const isLeftOut = kind.database !== undefined || bytesOfName(kind.key).startsWith(AGREED_PREFIX) || isLargerThan(2 * 1024 * 1024, kind);
    same(t, published.get(kind.key), isLeftOut ? undefined : textOf(kind), kind.key);
  }
  t.regex(node.lines.join("\n"), /is not published/);
  await holdsKinds(t, node);
});

test.serial("a watch, which leaves out the members of large collections", async (t) => {
  const node = await start(t);
  const { body } = await fetch(`${node.url}/v1/watch`);
  // Agreed keys and the others are each reported in order.
  const lastKeys = ["last", `${AGREED_PREFIX}last`];
  const events = new Map<string, { readonly value?: unknown; readonly expiresIn?: number }>();
  const watching = (async () => {
    for await (const { data } of readEvents(body!)) {
      const event = JSON.parse(data || "{}") as { key?: string; value?: unknown };
      if (event.key !== undefined) events.set(event.key, event);
      if (lastKeys.every((key) => events.has(key))) return;
    }
  })();
  await writeKinds(t, node);
  for (const key of lastKeys) await node.command(`SET ${key} 1`);
  await watching;
  t.deepEqual([...events.keys()].sort(), [...VISIBLE.map(({ key }) => key), ...lastKeys].sort());
  for (const kind of VISIBLE) {
    const { value, expiresIn } = events.get(kind.key)!;
    const text = value === undefined ? undefined : textOf({ value });
    // An agreed collection is stored as one value.
    const isLeftOut = isLargerThan(4_096, kind) && !kind.key.startsWith(AGREED_PREFIX);
    same(t, [text, expiresIn !== undefined], [isLeftOut ? undefined : textOf(kind), kind.hasTtl === true], kind.key);
  }
});

test.serial("gRPC", async (t) => {
  const node = await startFilled(t);
  const { call } = grpcClient(t, node.port, "kvstore.proto", "kvstore.KvStore");
  for (const kind of KINDS) {
    const { versions } = (await call("Get", { key: kind.key })) as { versions: { value: string; data: Buffer }[] };
    const texts = versions.map(({ value, data }) => value + data.toString("base64"));
    same(t, texts, kind.database === undefined ? [textOf(kind)] : [], kind.key);
  }
});

test.serial("the client reads each kind, and writes it back unchanged", async (t) => {
  const node = await startFilled(t);
  const client = connect(node.url);
  const listed = new Map<string, unknown>();
  for await (const { key, value } of client.list()) listed.set(key, value);
  t.is(listed.size, VISIBLE.length);
  for (const kind of VISIBLE) {
    const { key } = kind;
    const { value, token, expiresInMs, contentType } = (await client.read(key))!;
    // The client returns a Redis string as bytes.
    const expected = kind.type === "string" && typeof kind.value === "string" ? Buffer.from(kind.value) : kind.value;
    // The properties of a streamed object are in the order of their names.
    const comparable = (one: unknown): unknown => (isLargerThan(256 * 1024, kind) ? one : textOf({ value: one }));
    for (const one of [value, listed.get(key)]) same(t, comparable(one), comparable(expected), key);
    // A put replaces an agreed hash or set with a JSON value (examples/manual/agreed-keys.md).
    if (key.startsWith(AGREED_PREFIX) && kind.type !== "string") continue;
    await client.put(key, value, { token, ttlMs: expiresInMs, ...(value instanceof Uint8Array && { contentType }) });
  }
  await holdsKinds(t, node);
});

test.serial("the client's add, remove and patch refuse a list and a sorted set", async (t) => {
  const options = { ...newCluster(), folder: await temporaryFolder(t) };
  // A node with these policies would not create the keys.
  await (await startFilled(t, options)).stop();
  const merge = [...options.merge!, { prefix: "list:", policy: "union" }, { prefix: "zset:", policy: "fields" }] as const;
  const node = await start(t, { ...options, merge });
  const client = connect(node.url);
  await t.throwsAsync(client.add("list:few", ["y"]), { message: /a list/ });
  await t.throwsAsync(client.remove("list:few", ["a"]), { message: /a list/ });
  await t.throwsAsync(client.patch("zset:few", { y: 1 }), { message: /a sorted set/ });
  await holdsKinds(t, node);
});

test.serial("a compaction and a restart", async (t) => {
  const options = { ...newCluster(), folder: await temporaryFolder(t) };
  const node = await startFilled(t, options);
  await run(t, compact, `--node=${node.url}`);
  await node.stop();
  await holdsKinds(t, await start(t, options));
});

test.serial("a leave of the node that accepted the writes", async (t) => {
  const { nodes } = await startPair(t);
  await writeKinds(t, nodes[0]);
  let hasLeft = false;
  const leaving = run(t, leave, `--node=${nodes[0].url}`).finally(() => (hasLeft = true));
  await until("the node has left", () => hasLeft, nodes);
  await leaving;
  await nodes[0].stop();
  await holdsKinds(t, nodes[1]);
});

test.serial("from one spoke to another, through their hub", async (t) => {
  const shared = newCluster();
  const hub = await start(t, shared);
  const spokes: TestNode[] = [];
  for (const closed of await freePorts(2))
    spokes.push(await start(t, { ...shared, join: [hub.url], address: `http://localhost:${closed}` }));
  await until("the hub relays", () => spokes.every(({ kv }) => kv.status().peers.some(({ via }) => via !== undefined)), spokes);
  await writeKinds(t, spokes[0]!);
  await until("the spokes hold the same", () => spokes[0]!.kv.hash() === spokes[1]!.kv.hash(), spokes);
  await holdsKinds(t, spokes[1]!);
});

test.serial("a move of every partition on a ring, with reads through the other node", async (t) => {
  const options = { ...newCluster(), ...RING, copies: 1 };
  const first = await startTestNode(t, { ...options, name: "first" });
  await settled([first]);
  await serving(t, first);
  await writeKinds(t, first);
  const second = await startTestNode(t, { ...options, name: "second", peers: [first.url] });
  await settled([first, second]);
  await serving(t, first, second);
  await holdsKinds(t, first);
  let hasLeft = false;
  const leaving = run(t, leave, `--node=${first.url}`).finally(() => (hasLeft = true));
  await until("the first node has left", () => hasLeft, [first, second]);
  await leaving;
  await first.stop();
  await holdsKinds(t, second);
});

test.serial("a follower of a primary, beside agreed keys: Redis, an export, an import, and a handover", async (t) => {
  const options = newCluster();
  const nodes = await startWithPrimary(t, 2, () => options);
  const [primary, follower] = nodes;
  await serving(t, ...nodes);
  await writeKinds(t, follower);
  await holdsKinds(t, follower);
  const file = join(await temporaryFolder(t), "exported");
  await writeFile(file, (await runWithStreams(exportCommand, [`--node=${follower.url}`])).bytes);
  await follower.command("FLUSHALL");
  t.regex(await run(t, importCommand, file, `--node=${follower.url}`), new RegExp(`^${KINDS.length} new, 0 changed, 0 equal$`, "m"));
  await primary.stop();
  await holdsKinds(t, follower);
});
