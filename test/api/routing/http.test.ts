/** HTTP, gRPC, the client and the console on a node whose keys are partly stored elsewhere, over real sockets. */
import { setTimeout as sleep } from "node:timers/promises";
import { status as grpcStatus } from "@grpc/grpc-js";
import test from "ava";
import { localBackend } from "../../../cmd/commands/console/backends.ts";
import { execute } from "../../../cmd/commands/console/commands.ts";
import { readEvents } from "../../../lib/client/sdk/watch.ts";
import type { KvOperation } from "../../../lib/core/interface/kv.ts";
import { send, sendRaw, type TestResponse } from "../../support/http.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { startRoutedNode } from "../../support/remote-double.ts";
import { grpcClient } from "../grpc/support.ts";
import { useEveryRoute } from "./every-route.ts";

const put = (key: string, text = "1", more: Partial<KvOperation> = {}): KvOperation => ({ key, value: Buffer.from(text), ...more });
const keysIn = ({ entries }: { entries: readonly { key: string }[] }): string[] => entries.map(({ key }) => key);
const kindOf = ({ status, json }: TestResponse): string => `${status} ${String(json.type).replace("/docs#", "")}`;
const batchOf = (...operations: readonly object[]) => ({ body: JSON.stringify({ operations }) });

for (const [prefix, holder] of [
  ["lock:", "agreed"],
  ["x", "x"],
  ["here", undefined],
] as const) {
  test(`every route answers for the keys ${prefix}… as a node does that stores them`, async (t) => {
    const [plain, routed] = await Promise.all([startTestNode(t), startRoutedNode(t)]);
    const [expected, actual] = await Promise.all([useEveryRoute(plain.url, prefix), useEveryRoute(routed.node.url, prefix)]);
    t.deepEqual(actual, expected);
    t.is((holder === undefined ? routed.node : routed[holder]).kv.status().keys, plain.kv.status().keys);
    if (holder !== undefined) t.is(routed.node.kv.status().keys, 0);
  });
}

test("a plain batch is split among nodes; a conditional one needs one slot, and agreed keys do not mix", async (t) => {
  const { node, x, y, agreed } = await startRoutedNode(t);
  const batch = (...operations: readonly object[]) => send(node.url, "POST", "/v1/batch", batchOf(...operations));
  const write = (key: string, more = {}) => ({ op: "put", key, value: 1, ...more });
  const split = await batch(write("x1"), { op: "delete", key: "y0" }, write("a"), write("y1"));
  t.deepEqual(
    (split.json.results as { changed: boolean }[]).map(({ changed }) => changed),
    [true, false, true, true],
  );
  t.is(split.json.results[3].etag, `"${y.kv.get("y1")!.tag}"`);
  for (const operations of [
    [write("lock:a"), write("b")],
    [write("x2", { ifNoneMatch: "*" }), write("y2")],
    [write("b", { ifNoneMatch: "*" }), write("c")],
  ]) {
    const refused = await batch(...operations);
    t.deepEqual([kindOf(refused), refused.json.field], ["400 cross-slot", "operations[1]"]);
  }
  t.is((await batch(write("b{x}", { ifNoneMatch: "*" }), write("c{x}"))).status, 200);
  t.is((await batch(...Array.from({ length: 129 }, (_, i) => write(`lock:${i}`)))).status, 413);
  t.deepEqual(
    [node, x, y, agreed].map(({ kv }) => kv.status().keys),
    [1, 3, 1, 0],
  );

  y.isDown = true;
  const half = await batch(write("x3"), write("y3"));
  t.is(kindOf(half), "504 unknown-outcome", "a 503 would invite the client to repeat the stored half");
  t.regex(half.json.detail, /node y1.*1 of its operations/);
});

test("a missing source gives a 503 that names it, never a 404 or a shorter list, and other keys go on", async (t) => {
  const { node, y } = await startRoutedNode(t);
  await node.keys.write([put("a"), put("x"), put("y")]);
  y.isDown = true;
  const reads = ["/v1/kv/y", "/v1/why/y", "/key/y", "/store/key?key=y", "/v1/kv", "/v1/count", "/v1/conflicts", "/v1/export", "/store"];
  const requests = [
    ...reads.map((path) => ["GET", path]),
    ...[
      ["PUT", "/v1/kv/y", "1"],
      ["DELETE", "/v1/kv/y"],
      ["DELETE", "/v1/kv?prefix=y"],
      ["POST", "/v1/read", '{"keys":["a","y"]}'],
    ],
    ...["/v1/import", "/store", "/replicate"].map((path) => ["POST", path, '{"key":"y","value":2}']),
  ];
  for (const [method, path, body] of requests) {
    const { status, text, headers } = await send(node.url, method!, path!, { body });
    t.deepEqual([status, text.includes("node y1"), headers["retry-after"]], [503, true, "1"], `${method} ${path}`);
  }
  for (const path of ["/v1/kv/a", "/v1/kv/x", "/v1/kv?prefix=lock:", "/store/hash"]) t.is((await send(node.url, "GET", path)).status, 200);
});

test("a source that fails in the middle of an export breaks the connection", async (t) => {
  const { node, x } = await startRoutedNode(t);
  await x.kv.write(Array.from({ length: 40 }, (_, i) => put(`x${i}`, JSON.stringify("v".repeat(20_000)))));
  x.before = async () => (x.isDown = x.calls.length > 1);
  await t.throwsAsync(send(node.url, "GET", "/v1/export"));
});

test("reading many large remote values fetches about a page at a time", async (t) => {
  const { node, x } = await startRoutedNode(t);
  const keys = ["x1", "a", "x2", "x3", "x4"];
  await node.keys.write(keys.map((key) => put(key, JSON.stringify("v".repeat(key === "a" ? 1 : 600_000)))));
  const { json } = await send(node.url, "POST", "/v1/read", { body: JSON.stringify({ keys }) });
  t.deepEqual([keysIn(json), json.next], [["x1", "a", "x2"], 3]);
  t.is((await x.source.read(["x1", "x2", "x3"], { bytesMax: 1024 * 1024 })).values.length, 2);
});

test("an unanswered write is reported as unknown, and the client does not repeat it on another node", async (t) => {
  const { node, router, agreed } = await startRoutedNode(t);
  const other = await startTestNode(t, { router });
  agreed.losesAnswers = true;
  t.is(kindOf(await send(node.url, "POST", "/v1/kv/lock:n/increment")), "504 unknown-outcome");
  t.is((await send(node.url, "POST", "/key", { body: '{"lock:k":1}' })).status, 504);
  const client = connect({ nodes: [node.url, other.url] });
  t.like(await t.throwsAsync(client.increment("lock:n")), { code: "unknown-outcome", mayBeStored: true });
  t.is(String(agreed.kv.get("lock:n")!.value), "2");

  agreed.losesAnswers = false;
  agreed.isDown = true;
  t.like(await t.throwsAsync(client.increment("lock:n")), { code: "unavailable", mayBeStored: false });
  agreed.calls.length = 0;
  agreed.before = async () => (agreed.isDown = agreed.calls.length === 1);
  await client.increment("lock:n");
  t.is(String(agreed.kv.get("lock:n")!.value), "3", "a write that was not applied goes to the next node");
});

test("pipelined writes of a remote key take effect in order", async (t) => {
  const { node, x } = await startRoutedNode(t);
  x.before = () => sleep(x.calls.length === 1 ? 50 : 0);
  const request = (method: string, body: string, more = "") =>
    `${method} /v1/kv/x HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n${more}\r\n${body}`;
  const { text } = await sendRaw(
    node.url,
    request("PUT", "first") + request("PUT", "second") + request("GET", "", "Connection: close\r\n"),
  );
  t.true(text.endsWith("second"), text);
});

test("a watch merges all sources, and a gap gives a reset, also to a reader that resumes", async (t) => {
  const { node, router } = await startRoutedNode(t);
  const watch = async (query: string, headers: Record<string, string> = {}) => {
    const stop = new AbortController();
    t.teardown(() => stop.abort());
    const response = await fetch(`${node.url}/v1/watch${query}`, { headers, signal: stop.signal });
    const events: { id: string; text: string }[] = [];
    const collect = async (): Promise<void> => {
      for await (const { id, event, data } of readEvents(response.body as AsyncIterable<Uint8Array>))
        if (data !== "") events.push({ id, text: `${event} ${(JSON.parse(data) as { key?: string }).key ?? ""}`.trim() });
    };
    collect().catch(() => undefined);
    return {
      events,
      texts: async (count: number) => (await until("the events arrive", () => events.length >= count), events.map(({ text }) => text)),
    };
  };
  const [all, locks] = [await watch(""), await watch("?prefix=lock:")];
  for (const key of ["a", "x", "lock:1"]) await node.keys.write([put(key)]);
  router.signalGap();
  await node.keys.write([{ key: "x", value: undefined }]);
  t.deepEqual(await all.texts(5), ["put a", "put x", "put lock:1", "reset", "delete x"]);
  t.deepEqual(await locks.texts(2), ["put lock:1", "reset"]);
  t.deepEqual(await (await watch("", { "last-event-id": all.events[2]!.id })).texts(2), ["reset", "delete x"]);
});

test("POST /replicate forwards keys of a remote source, and counts the agreed keys that it leaves out", async (t) => {
  const { node, x, agreed } = await startRoutedNode(t);
  const body = JSON.stringify(["a", "x", "lock:1"].map((key) => ({ key, value: 1 })));
  t.is((await send(node.url, "POST", "/replicate", { body })).json.skipped, 1);
  t.deepEqual(
    [node, x, agreed].map(({ kv }) => kv.status().keys),
    [1, 1, 0],
  );
});

test("gRPC reaches remote keys, and tells a missing source from an unknown outcome", async (t) => {
  const { node, agreed, x } = await startRoutedNode(t);
  const store = grpcClient(t, node.port, "kvstore.proto", "kvstore.KvStore");
  const commands = grpcClient(t, node.port, "clusterpb.proto", "clusterpb.ClusterNode");
  for (const [key, double] of [
    ["lock:a", agreed],
    ["x", x],
  ] as const) {
    const run = (command: string, ...args: readonly string[]) =>
      commands.call("RunCommand", { command, key, args: args.map((arg) => Buffer.from(arg)) });
    await run("HSET", "f", "1");
    t.is((await run("HDEL", "f")).number, "1");
    t.is(double.kv.get(key), undefined);
    await store.call("Put", { key, value: "v" });
    t.regex((await run("HDEL", "f")).error_message, /^WRONGTYPE/);
    t.is((await store.call("Get", { key })).versions[0].value, "v");
    for (const [fault, code] of [
      ["losesAnswers", grpcStatus.UNKNOWN],
      ["isDown", grpcStatus.UNAVAILABLE],
    ] as const) {
      double[fault] = true;
      t.like(await t.throwsAsync(store.call("Put", { key, value: "w" })), { code });
      t.like(await t.throwsAsync(run("SET", "w")), { code });
    }
  }
});

test("the console and embedding programs reach remote keys", async (t) => {
  const { node, agreed } = await startRoutedNode(t);
  const type = async (line: string): Promise<string> => (await execute(localBackend(node), line)).text;
  t.deepEqual([await type("put lock:a 5"), await type("incr lock:a"), await type("put x 1")], ["OK", "(integer) 6", "OK"]);
  t.regex(await type("get lock:a"), /^Value: 6, VectorClock/);
  t.deepEqual(keysIn(await node.keys.list({ limit: 5 })), ["lock:a", "x"]);
  t.deepEqual(await node.keys.count({}), { count: 2, next: undefined });
  t.deepEqual(
    (await node.keys.read(["x", "b", "lock:a"])).values.map((value) => value && String(value.value)),
    ["1", undefined, "6"],
  );
  t.throws(() => node.kv.get("lock:a"), { code: "elsewhere" });
  agreed.isDown = true;
  t.is(await type("get lock:a"), "Error: member e1 does not answer");
});
