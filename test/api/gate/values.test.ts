/** Every way to write a value, against every way to read or change it. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { withClient } from "../../../cmd/cli/client.ts";
import { remoteBackend } from "../../../cmd/commands/console/backends.ts";
import { execute } from "../../../cmd/commands/console/commands.ts";
import { exportCommand } from "../../../cmd/commands/files/export.ts";
import { importCommand } from "../../../cmd/commands/files/import.ts";
import { increment } from "../../../cmd/commands/increment.ts";
import { get, put } from "../../../cmd/commands/keys/kv.ts";
import { runCommand, runWithStreams } from "../../cmd/terminal.ts";
import { send } from "../../support/http.ts";
import { longTest } from "../../support/long.ts";
import { startCluster, startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { grpcClient } from "../grpc/support.ts";
import { connectResp } from "../redis/resp-client.ts";

const CURL = { "content-type": "application/x-www-form-urlencoded" };
const base64 = (text: string): string => Buffer.from(text).toString("base64");

async function openInterfaces(t: ExecutionContext) {
  const { url, port } = await startTestNode(t);
  const at = `--node=${url}`;
  const load = async (stdin: string, ...flags: string[]): Promise<void> =>
    void t.like(await runCommand(importCommand, ["-", at, ...flags], { stdin }), { exitCode: 0 });
  const [store, redis] = [connect({ nodes: [url], text: "string" }), await connectResp(t, port)];
  return { url, at, load, store, redis, grpc: grpcClient(t, port, "kvstore.proto", "kvstore.KvStore") };
}

type Interfaces = Awaited<ReturnType<typeof openInterfaces>>;

const WRITERS: Readonly<Record<string, (by: Interfaces, key: string, text: string) => Promise<unknown>>> = {
  "POST /store": ({ url }, key, value) => send(url, "POST", "/store", { body: JSON.stringify({ key, value }) }),
  "curl -d": ({ url }, key, body) => send(url, "PUT", `/v1/kv/${key}`, { body, headers: CURL }),
  "PUT as text/plain": ({ url }, key, body) => send(url, "PUT", `/v1/kv/${key}`, { body, headers: { "content-type": "text/plain" } }),
  SET: ({ redis }, key, text) => redis("SET", key, text),
  gRPC: ({ grpc }, key, value) => grpc.call("Put", { key, value }),
  "the console": ({ url }, key, text) =>
    withClient({ node: url, "token-file": undefined, "tls-ca": undefined }, (client, to) =>
      execute(remoteBackend(client, "node", to), `put ${key} ${text}`),
    ),
  "concord put": ({ at }, key, text) => runCommand(put, [key, text, at]),
  "the client": ({ store }, key, text) => store.put(key, text),
  "an import of pairs": ({ load }, key, value) => load(JSON.stringify({ key, value })),
  "an import of an object": ({ load }, key, text) => load(JSON.stringify({ [key]: text })),
  "an import of .env": ({ load }, key, text) => load(`${key}=${text}`),
  "an import of properties": ({ load }, key, text) => load(`${key}: ${text}`, "--format=properties"),
  "an import of CSV": ({ load }, key, text) => load(`key,value\n${key},${text}\n`),
  "an import of CSV as text": ({ load }, key, text) => load(`key,value\n${key},${text}\n`, "--text"),
  "an import from Consul": ({ load }, key, text) => load(JSON.stringify([{ key, flags: 0, value: base64(text) }])),
  "an import from etcd": ({ load }, key, text) => load(JSON.stringify({ kvs: [{ key: base64(key), value: base64(text) }], count: 1 })),
  "an import from RIOT": ({ load }, key, value) => load(JSON.stringify([{ key, value, type: "string", ttl: -1 }])),
  "an import from Cloudflare": ({ load }, key, text) => load(JSON.stringify([{ key, value: base64(text), base64: true }])),
};

/** Reads `key`, after an export in this format has been imported under another name. */
const throughExport =
  (format: string) =>
  async ({ at, load, store }: Interfaces, key: string): Promise<unknown> => {
    await load(
      (await runWithStreams(exportCommand, [at, `--format=${format}`])).bytes.toString(),
      `--under=${format}_`,
      `--prefix=${format}_${key}`,
    );
    return store.get(`${format}_${key}`);
  };

const READERS: Readonly<Record<string, (by: Interfaces, key: string) => Promise<unknown>>> = {
  "GET /store/key": async ({ url }, key) => (await send(url, "GET", `/store/key?key=${key}`)).json.value as unknown,
  "GET /v1/kv": async ({ url }, key) => (await send(url, "GET", `/v1/kv/${key}`)).text.replaceAll('"', ""),
  GET: async ({ redis }, key) => ((await redis("GET", key)) as string).slice(1),
  gRPC: async ({ grpc }, key) => (await grpc.call("Get", { key })).versions[0].value as unknown,
  "concord get": async ({ at }, key) => (await runCommand(get, [key, at])).stdout.trim().replaceAll('"', ""),
  get: ({ store }, key) => store.get(key),
  getMany: async ({ store }, key) => (await store.getMany([key]))[0],
  async mirror({ store }, key) {
    const mirror = store.mirror({ prefix: key });
    await mirror.ready.finally(() => mirror.close());
    return mirror.get(key);
  },
  ...Object.fromEntries(["lines", "json", "csv", "env"].map((format) => [`an export as ${format}`, throughExport(format)])),
};

/** What each turns the text 5 into. */
const CHANGES: Readonly<Record<string, readonly [string, (by: Interfaces, key: string) => Promise<unknown>]>> = {
  "POST /increment": ["6", ({ url }, key) => send(url, "POST", `/v1/kv/${key}/increment`)],
  increment: ["6", ({ store }, key) => store.increment(key)],
  "concord increment": ["6", ({ at }, key) => runCommand(increment, [key, at])],
  INCR: ["6", ({ redis }, key) => redis("INCR", key)],
  INCRBYFLOAT: ["5.5", ({ redis }, key) => redis("INCRBYFLOAT", key, "0.5")],
  APPEND: ["5x", ({ redis }, key) => redis("APPEND", key, "x")],
  "a script that compares": [
    "6",
    ({ redis }, key) => redis("EVAL", "if redis.call('GET',KEYS[1])=='5' then redis.call('INCR',KEYS[1]) end", "1", key),
  ],
  ifMatch: ["7", async ({ store }, key) => store.put(key, 7, { ifMatch: (await store.read(key))!.etag })],
};

longTest("what any writer has written, every reader reads", async (t) => {
  const by = await openInterfaces(t);
  for (const [writer, write] of Object.entries(WRITERS)) {
    for (const text of ["hello", "5"]) {
      await by.redis("FLUSHDB");
      await write(by, "k", text);
      for (const [reader, read] of Object.entries(READERS)) t.is(String(await read(by, "k")), text, `${writer}, then ${reader}`);
    }
  }
});

test("what any writer has written, every operation changes", async (t) => {
  const by = await openInterfaces(t);
  for (const [writer, write] of Object.entries(WRITERS)) {
    for (const [name, [expected, change]] of Object.entries(CHANGES)) {
      await by.redis("DEL", "k");
      await write(by, "k", "5");
      await change(by, "k");
      t.is(await by.redis("GET", "k"), `$${expected}`, `${writer}, then ${name}`);
    }
  }
});

test("the client returns text as bytes unless it is asked for strings, and bytes always", async (t) => {
  const { url, store, redis } = await openInterfaces(t);
  const watch = store.watch();
  await watch.opened;
  await redis("MSET", "text", "hi", "bytes", "\xff");
  t.deepEqual(await connect(url).get("text"), new TextEncoder().encode("hi"));
  t.deepEqual(await store.getMany(["text", "bytes"]), ["hi", new Uint8Array([255])]);
  for await (const change of watch) if (change.kind === "put" && change.key === "text" && t.is(change.value, "hi")) break;
  t.throws(() => connect({ nodes: [url], text: "string", json: "text" }), { code: "invalid" });
});

test("concurrent increments of a number that was written as a string all count", async (t) => {
  const nodes = await startCluster(t, 2);
  await until("the nodes have met", () => nodes.every(({ kv }) => kv.status().peers[0]?.status === "alive"), nodes);
  await connect(nodes[0]!.url).put("n", "5", { copies: 2 });
  await Promise.all(nodes.map(({ kv }) => kv.write([{ key: "n", value: undefined, increment: 1 }], { local: true })));
  await until("the nodes agree", () => nodes[0]!.kv.hash() === nodes[1]!.kv.hash(), nodes);
  t.is(await connect(nodes[1]!.url).get("n"), 7);
});

test("curl -d needs no media type under a merge policy that takes JSON", async (t) => {
  const merge = [{ prefix: "n", policy: "counter" } as const, { prefix: "h", policy: "fields" } as const];
  const { url } = await startTestNode(t, { merge });
  for (const [key, body] of Object.entries({ n: "5", h: '{"a":1}' })) await send(url, "PUT", `/v1/kv/${key}`, { body, headers: CURL });
  t.deepEqual(await connect(url).getMany(["n", "h"]), [5, { a: 1 }]);
});

test("files of RIOT and Cloudflare load with their types and TTLs, and those of Redis and Valkey get the commands that load them", async (t) => {
  const { at, load, redis, store } = await openInterfaces(t);
  const inAnHourMs = Date.now() + 3_600_000;
  const record = (key: string, type: string, value: unknown, ttl = -1) => ({ key, ttl, value, type });
  const riot = [
    ...[record("h", "HASH", { n: "1" }, inAnHourMs), record("l", "list", ["b", "a"]), record("s", "set", ["a"])],
    ...[record("z", "zset", [{ value: "a", score: 1.5 }]), record("x", "stream", [{ stream: "x", id: "1-0", body: { f: "v" } }])],
  ];
  await load(JSON.stringify(riot, undefined, 2));
  const sparse = (key: string) => [{ key, ttl: -1, type: "string" }, record(`${key}-z`, "zset", [{ value: "zero" }, { score: 2 }])];
  await load(JSON.stringify(sparse("array"), undefined, 2));
  await load(sparse("lines").reduce((text, one) => `${text}${JSON.stringify(one)}\n`, ""));
  for (const key of ["array", "lines"])
    t.deepEqual(
      [await redis("GET", key), await redis("ZSCORE", `${key}-z`, "zero"), await redis("ZSCORE", `${key}-z`, "")],
      ["$", "$0", "$2"],
    );
  const lines = ["HINCRBY h n 1", "LINDEX l 0", "SISMEMBER s a", "ZSCORE z a", "XLEN x", "TTL l"];
  t.deepEqual(await Promise.all(lines.map((line) => redis(...line.split(" ")))), [":2", "$b", ":1", "$1.5", ":1", ":-1"]);
  const seconds = Math.round(inAnHourMs / 1000);
  const cloudflare = [
    { key: "at", value: "/w==", base64: true, expiration: seconds },
    { key: "for", value: "x", base64: false, expiration: 5, expiration_ttl: 3_600, metadata: { a: 1 } },
    { key: "unix", value: 1, ttl: seconds },
  ];
  const { stdout } = await runCommand(importCommand, ["-", at], { stdin: JSON.stringify(cloudflare) });
  t.regex(stdout, /metadata of keys was not imported \(1\)\n.*a ttl was read as a Unix time \(1\)\n3 new/);
  t.deepEqual(await store.get("at"), new Uint8Array([255]));
  for (const key of ["h", "at", "for", "unix"]) t.is(Math.round((await store.read(key))!.expiresInMs! / 3_600_000), 1, key);
  for (const stdin of ["REDIS0011\xfa", "VALKEY080\xfa", "*2\r\n$6\r\nSELECT\r\n", "file appendonly.aof.1.base.rdb seq 1 type b\n"])
    t.regex((await runCommand(importCommand, ["-", at], { stdin })).failure, /-server --port 6390 .*--from=redis:/);
  const base = join(await temporaryFolder(t), "appendonly.aof.1.base.rdb");
  await writeFile(base, "REDIS0011");
  t.regex((await runCommand(importCommand, [base, at])).failure, /--appendonly yes/);
});
