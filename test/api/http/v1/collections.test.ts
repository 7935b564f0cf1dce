/** Collections as keys: over HTTP, in the client, in exports and backups, and on a ring. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../../../cmd/commands/backup.ts";
import { exportCommand } from "../../../../cmd/commands/files/export.ts";
import { importCommand } from "../../../../cmd/commands/files/import.ts";
import { restore } from "../../../../cmd/commands/restore.ts";
import { readEvents } from "../../../../lib/client/sdk/watch.ts";
import { longTest } from "../../../support/long.ts";
import { connect } from "../../../support/patience.ts";
import { testInModes } from "../../redis/modes.ts";
import { connectLines, connectResp } from "../../redis/resp-client.ts";
import { runCommand, runWithStreams } from "../../../cmd/terminal.ts";
import { send } from "../../../support/http.ts";
import { startTestNode, type TestNode } from "../../../support/nodes.ts";
import { freePort } from "../../../support/ports.ts";
import { RING, settled, startRing } from "../../../support/rings.ts";
import { secretFolder } from "../../../support/secrets.ts";
import { temporaryFolder } from "../../../support/teardown.ts";

/** Together over 256 KiB, from where a collection is streamed. */
const NAMES = Array.from({ length: 300 }, (_, at) => `${1_000 + at}`.padEnd(1_000, "x"));

const LARGE = {
  hash: Object.fromEntries(NAMES.map((name) => [name, "v"])),
  list: NAMES.toReversed(),
  set: NAMES,
  zset: Object.fromEntries(NAMES.map((name, at) => [name, -at - 0.5])),
};

async function writeLarge(t: ExecutionContext, { port }: TestNode): Promise<void> {
  const run = await connectResp(t, port);
  await run("HSET", "hash", ...Object.entries(LARGE.hash).flat());
  await run("RPUSH", "list", ...LARGE.list);
  await run("SADD", "set", ...LARGE.set);
  await run("ZADD", "zset", ...Object.entries(LARGE.zset).flatMap(([name, score]) => [String(score), name]));
}

async function checkLarge(t: ExecutionContext, { url }: TestNode): Promise<void> {
  const byKey = (entries: { key: string; value: unknown }[]) => Object.fromEntries(entries.map(({ key, value }) => [key, value]));
  for (const [key, value] of Object.entries(LARGE)) t.deepEqual((await send(url, "GET", `/v1/kv/${key}`)).json, value, key);
  for (const [key, value] of Object.entries(LARGE)) {
    t.deepEqual((await send(url, "GET", `/store/key?key=${key}`)).json, { value }, key);
    t.deepEqual((await send(url, "GET", `/key/${key}`)).json, { [key]: value }, key);
  }
  const listed = [];
  for await (const { key, value } of connect(url).list()) listed.push({ key, value });
  t.deepEqual(byKey(listed), LARGE);
  const lines = (await send(url, "GET", "/v1/export")).text.trimEnd().split("\n");
  t.deepEqual(byKey(lines.map((line) => JSON.parse(line) as never)), LARGE);
}

test.serial("a large collection of each type is streamed, and a PUT writes only the difference", async (t) => {
  const node = await startTestNode(t);
  await writeLarge(t, node);
  await checkLarge(t, node);
  t.is((await send(node.url, "GET", "/v1/kv/set")).headers["transfer-encoding"], "chunked");
  const run = await connectLines(t, node.port);
  for (const [key, value] of Object.entries(LARGE)) {
    const { headers } = await send(node.url, "GET", `/v1/kv/${key}`);
    await run({ hash: "HSET hash unseen 1", list: "LPUSH list unseen", set: "SADD set unseen", zset: "ZADD zset 1 unseen" }[key]!);
    const body = JSON.stringify(Array.isArray(value) ? value.slice(2) : Object.fromEntries(Object.entries(value).slice(2)));
    await send(node.url, "PUT", `/v1/kv/${key}`, {
      body,
      headers: { "content-type": "application/json", "concord-token": String(headers["concord-token"]) },
    });
    t.deepEqual([await run(`TYPE ${key}`), node.kv.get(key)?.collection?.count], [`+${key}`, 299]);
    t.regex((await send(node.url, "GET", `/v1/why/${key}`)).json.because, / of 299: /);
  }
});

/** Moves the last element to the start until it is stopped, so a read that mixes two states lacks one. */
async function rotate(t: ExecutionContext, port: number, key: string): Promise<() => Promise<void>> {
  const run = await connectResp(t, port);
  let isStopped = false;
  const running = (async () => {
    while (!isStopped) await run("RPOPLPUSH", key, key);
  })();
  return () => {
    isStopped = true;
    return running;
  };
}

testInModes("a large collection beside a writer shows one state on every route", async (t, { url, port }) => {
  const elements = Array.from({ length: 3_000 }, (_, at) => `${1_000 + at}`.padEnd(200, "x"));
  const run = await connectResp(t, port);
  await run("MSET", "a", "1", "z", "1");
  await run("RPUSH", "jobs", ...elements);
  const stop = await rotate(t, port, "jobs");
  const get = (path: string) => send(url, "GET", path);
  const jobsIn = (entries: { key: string; value: string[] }[]) => entries.filter(({ key }) => key === "jobs").flatMap(({ value }) => value);
  const jobsInLines = ({ text }: { text: string }) => jobsIn(JSON.parse(`[${text.trimEnd().replaceAll("\n", ",")}]`));
  const reads: Record<string, string[]> = {
    key: (await get("/v1/kv/jobs")).json,
    "/store/key": (await get("/store/key?key=jobs")).json.value,
    "/key": (await get("/key/jobs")).json.jobs,
    "/store": jobsIn((await get("/store")).json),
    list: jobsIn((await get("/v1/kv?values")).json.entries),
    read: jobsIn((await send(url, "POST", "/v1/read", { body: '{"keys":["a","jobs","z"]}' })).json.entries),
    export: jobsInLines(await get("/v1/export")),
    inParts: jobsInLines(await get("/v1/export?inParts")),
  };
  await stop();
  for (const [route, jobs] of Object.entries(reads)) t.true(jobs.toSorted().join() === elements.join(), `${route} has ${jobs.length}`);
});

longTest("an export names a collection that is too large for one state, and has changed meanwhile", async (t) => {
  const { url, port } = await startTestNode(t);
  const run = await connectResp(t, port);
  for (let at = 0; at < 70; at++) await run("RPUSH", "jobs", "x".repeat(1_000_000));
  const file = join(await temporaryFolder(t), "file");
  const exported = () => runWithStreams(exportCommand, [`--out=${file}`, `--node=${url}`]);
  t.like(await exported(), { exitCode: 0 });
  const stop = await rotate(t, port, "jobs");
  const { exitCode, stderr } = await exported();
  await stop();
  t.is(exitCode, 1);
  t.regex(stderr, /"jobs" may lack members/);
  t.like(await runCommand(importCommand, [file, "--under=copy/", "--dry-run", `--node=${url}`]), { exitCode: 0 });
});

test.serial("a watch reports a collection as one key", async (t) => {
  const node = await startTestNode(t);
  const { body } = await fetch(`${node.url}/v1/watch`);
  const run = await connectLines(t, node.port);
  const lines = ["RPUSH q a b", "LPOP q", "LPOP q", "ZADD z 1.5 m", "DEL z"];
  const seen: unknown[] = [];
  await run(lines.shift()!);
  for await (const { data } of readEvents(body!)) {
    const { key, value } = JSON.parse(data || "{}") as { key?: string; value?: unknown };
    if (key === undefined) continue;
    seen.push([key, value]);
    if (lines.length === 0) break;
    await run(lines.shift()!);
  }
  t.deepEqual(seen, [
    ["q", ["a", "b"]],
    ["q", ["b"]],
    ["q", undefined],
    ["z", { m: 1.5 }],
    ["z", undefined],
  ]);
});

test.serial("the client's patch, add and remove do not undo a deletion that comes between their read and their write", async (t) => {
  const merge = [
    { prefix: "session", policy: "fields" },
    { prefix: "tags", policy: "union" },
  ] as const;
  const node = await startTestNode(t, { merge });
  const direct = connect(node.url);
  const racing = connect({
    nodes: [node.url],
    async fetch(url, init) {
      if (init.method === "PUT") await Promise.all([direct.delete("session"), direct.delete("tags")]);
      return fetch(url, init);
    },
  });
  await direct.patch("session", { user: "ann", role: "admin" });
  await racing.patch("session", { seen: "now" });
  t.deepEqual(await direct.get("session"), { seen: "now" });
  await direct.add("tags", ["a", "b"]);
  await racing.add("tags", ["c"]);
  t.deepEqual(await direct.get("tags"), ["c"]);
  await direct.add("tags", ["a", "b"]);
  await racing.remove("tags", ["a"]);
  t.is(await direct.get("tags"), undefined);
  await direct.add("tags", ["a", "b"]);
  t.deepEqual([await racing.add("tags", ["b"]), await direct.get("tags")], [false, ["b"]]);
  await direct.patch("session", { user: "ann", role: "admin" });
  t.deepEqual([await racing.patch("session", { user: "ann" }), await direct.get("session")], [false, { user: "ann" }]);
});

test.serial("a conflict of types is listed, read and resolved over HTTP, and an edit of another type is refused", async (t) => {
  const { url, port, kv } = await startTestNode(t);
  const run = await connectLines(t, port);
  await run("RPUSH k a a");
  const edit = { body: '["a","a","y"]', headers: { "content-type": "application/json", "concord-changed": "2" } };
  const refused = await send(url, "PUT", "/v1/kv/k", edit);
  t.is(refused.status, 400);
  t.regex(refused.text, /holds a list/);
  await kv.write([{ key: "k", value: Buffer.from('"text"'), beside: true }]);
  t.like((await send(url, "GET", "/v1/conflicts")).json, { conflicts: [{ key: "k", siblings: 2 }] });
  const { because, writes } = (await send(url, "GET", "/v1/why/k")).json as { because: string; writes: { value: string }[] };
  t.deepEqual([because.split(":")[0], writes.map(({ value }) => value)], ["the string hides a list", ["a", "a", "text"]]);
  t.deepEqual((await send(url, "GET", "/v1/export")).json, { key: "k", hidden: 1, value: "text" });
  await connect(url).resolve("k", (values) => values[1]);
  t.deepEqual([await run("LRANGE k 0 -1"), (await send(url, "GET", "/v1/conflicts")).json], ["[$a $a]", { conflicts: [] }]);
});

test.serial("DELETE with lost removes nothing from an intact key", async (t) => {
  const { url, port } = await startTestNode(t);
  const run = await connectLines(t, port);
  for (const line of ["RPUSH list a", "SET plain 1"]) await run(line);
  for (const key of ["list", "plain"]) t.regex((await send(url, "DELETE", `/v1/kv/${key}?lost`)).text, /has no lost members/);
  t.is(await run("EXISTS list plain"), ":2");
});

test.serial("an export and a backup keep all types, binary members, TTLs and databases", async (t) => {
  const folder = await secretFolder(t);
  const source = await startTestNode(t, { folder: join(folder, "data") });
  const run = await connectLines(t, source.port);
  const writes = [
    "HSET h \xff \xfe\0 n 007",
    "HEXPIRE h 9000 FIELDS 1 \xff",
    "SADD s \xc0 1",
    "ZADD z -inf \xff 0.1 m",
    "RPUSH l b \x80 b 1.10",
    "SELECT 3",
    "RPUSH l three",
    "SELECT 0",
  ];
  for (const line of [...writes, ...["h", "z", "l"].map((key) => `EXPIRE ${key} 5000`)]) await run(line);
  const read = async ({ port }: TestNode): Promise<string[]> => {
    const reads = ["HGETALL h", "SMEMBERS s", "ZRANGE z 0 -1 WITHSCORES", "LRANGE l 0 -1", "HTTL h FIELDS 2 \xff n"];
    const lines = [...reads, ...["h", "s", "z", "l"].map((key) => `TTL ${key}`), "SELECT 3", "LRANGE l 0 -1"];
    const replies = await Promise.all(lines.map(await connectLines(t, port)));
    return replies.map((reply) => reply.replace(/:(\d{4})/, (_, seconds) => `:${Math.round(Number(seconds) / 1_000)}k`));
  };
  const expected = await read(source);
  t.deepEqual(expected.slice(3), ["[$b $\x80 $b $1.10]", "[:9k :-1]", ":5k", ":-1", ":5k", ":5k", "+OK", "[$three]"]);
  const [lines, file, restored] = [join(folder, "all.jsonl"), join(folder, "backup"), join(folder, "restored")];
  await runWithStreams(exportCommand, [`--out=${lines}`, `--node=${source.url}`]);
  await runCommand(backup, [file, `--node=${source.url}`]);
  const [imported, running] = [await startTestNode(t), await startTestNode(t)];
  for (const counts of [/^5 new/m, /^0 new, 0 changed, 5 equal/m])
    t.regex((await runWithStreams(importCommand, [lines, `--node=${imported.url}`])).stdout, counts);
  await runCommand(restore, [file, `--node=${running.url}`]);
  await runCommand(restore, [file, `--data=${restored}`]);
  for (const node of [imported, running, await startTestNode(t, { folder: restored })]) t.deepEqual(await read(node), expected);
});

longTest("a collection of over 16 MiB is imported in parts", async (t) => {
  const node = await startTestNode(t);
  const value = Array.from({ length: 34 }, (_, at) => `${at}`.padEnd(500_000, "x"));
  const file = join(await secretFolder(t), "large.jsonl");
  await writeFile(file, `${JSON.stringify({ key: "q", value, collection: "list", ttl: 5_000 })}\n`);
  t.regex((await runWithStreams(importCommand, [file, `--node=${node.url}`])).stdout, /^1 new, 0 changed, 0 equal$/m);
  const { collection, expiresAtMs } = node.kv.get("q")!;
  t.is([...collection!.members()].map((member) => String(member.value)).join(), value.join());
  t.not(expiresAtMs, 0);
});

test.serial("a continuing line adds members once, and needs the earlier ones", async (t) => {
  const { url } = await startTestNode(t);
  const post = async (line: object) => (await send(url, "POST", "/v1/import", { body: JSON.stringify(line) })).json;
  const list = { key: "q", collection: "list" };
  await post({ ...list, value: [1, 2] });
  for (let i = 0; i < 2; i++) await post({ ...list, value: [3], continues: 2 });
  t.regex((await post({ ...list, value: [9], continues: 8 })).refused[0].why, /lacks the members of the earlier lines/);
  t.regex((await post({ key: "q", value: [9], continues: 3 })).refused[0].why, /^"continues" must be/);
  t.deepEqual((await send(url, "GET", "/v1/kv/q")).json, [1, 2, 3]);
  await post({ key: "h", value: { a: 1 }, merge: "fields" });
  await post({ key: "h", value: { b: 2 }, merge: "fields", continues: 1, fieldTtls: { b: 5_000 } });
  t.like((await send(url, "GET", "/v1/export?prefix=h")).json, { value: { a: 1, b: 2 } });
});

longTest("on a ring, every node serves every collection, also after a move", async (t) => {
  const first = await startRing(t, 2, () => ({ copies: 1 }));
  await writeLarge(t, first[0]!);
  for (const node of first) await checkLarge(t, node);
  const port = await freePort();
  const third = await startTestNode(t, { ...RING, copies: 1, name: "node3", port, peers: first.map(({ url }) => url) });
  await settled([...first, third]);
  await third.ready;
  await checkLarge(t, third);
  const run = await connectLines(t, third.port);
  const { keys, count } = (await send(third.url, "GET", "/status")).json as { keys: number; count: number };
  t.deepEqual([keys > 0, count], [true, keys]);
  const lines = ["ZRANK zset " + NAMES[0]!, "HLEN hash", "RPUSH list a", "RPOP list", "DEL set", "DBSIZE"];
  const replies = [];
  for (const line of lines) replies.push(await run(line));
  t.deepEqual(replies, [":299", ":300", ":301", "$a", ":1", ":3"]);
});

test.serial("on a ring, a collection can be read from two copies at any node", async (t) => {
  const nodes = await startRing(t, 3);
  await send(nodes[0]!.url, "PUT", "/v1/kv/tags?w=2", {
    body: '["a"]',
    headers: { "content-type": "application/json", "concord-changed": "0" },
  });
  for (const { url } of nodes) t.deepEqual((await send(url, "GET", "/v1/kv/tags?r=2")).json, ["a"]);
  t.is(await (await connectLines(t, nodes[1]!.port))("TYPE tags"), "+set");
});
