/** gRPC on the HTTP port, tested with grpc-js. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, type ClientHttp2Stream } from "node:http2";
import { credentials, status, type ServiceError } from "@grpc/grpc-js";
import test, { type ExecutionContext } from "ava";
import { Capacity } from "../../../lib/net/listener/capacity.ts";
import { listenHttp } from "../../../lib/net/listener/server.ts";
import { Policies } from "../../../lib/core/policy/names.ts";
import type { LocalKv } from "../../../lib/core/interface/operation.ts";
import { createGrpcEndpoint } from "../../../lib/api/grpc/handler.ts";
import { createCommandRunner } from "../../../lib/api/commands/runner.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { send } from "../../support/http.ts";
import { longTest } from "../../support/long.ts";
import { startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { certificatesFor, clusterKeyFile, READ_TOKEN, tokenFile, WRITE_TOKEN } from "../../support/secrets.ts";
import { grpcClient, type GrpcClient } from "./support.ts";
import { propertyOf } from "../../support/explained.ts";

const kvStore = (t: ExecutionContext, node: TestNode): GrpcClient => grpcClient(t, node.port, "kvstore.proto", "kvstore.KvStore");
const clusterNode = (t: ExecutionContext, node: Pick<TestNode, "port">): GrpcClient =>
  grpcClient(t, node.port, "clusterpb.proto", "clusterpb.ClusterNode");
const bytes = (...texts: readonly string[]): Buffer[] => texts.map((text) => Buffer.from(text));

async function codeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "OK",
    (error: ServiceError) => status[error.code],
  );
}

interface Version {
  readonly value: string;
  readonly data: Buffer;
  readonly vector_clock: { readonly entries: readonly { readonly node_id: string; readonly counter: string }[] };
  readonly timestamp: string;
  readonly writer_node_id: string;
}

/** Whether the first version's clock covers the second's. */
function isAhead({ vector_clock: { entries } }: Version, other: Version): boolean {
  const counters = new Map(other.vector_clock.entries.map(({ node_id: id, counter }) => [id, BigInt(counter)]));
  return entries.every(({ node_id: id, counter }) => BigInt(counter) >= (counters.get(id) ?? 0n));
}

test("Put and Get return the value, its writer, and vector clocks that reflect causality", async (t) => {
  const node = await startTestNode(t, { name: "n1" });
  const { call } = kvStore(t, node);
  t.deepEqual(await call("Put", { key: "hello", value: "world" }), { success: true, error_message: "" });
  const { versions, error_message: error } = await call("Get", { key: "hello" });
  const [first] = versions as [Version];
  t.deepEqual([versions.length, error, first.value, first.writer_node_id], [1, "", "world", "n1"]);
  t.true(Math.abs(Number(first.timestamp) / 1e6 - Date.now()) < 60_000, "nanoseconds");
  t.is((await send(node.url, "GET", "/store/key?key=hello")).text, '{"value":"world"}');

  await call("Put", { key: "hello", value: "5 Körbe" });
  const [second] = (await call("Get", { key: "hello" })).versions as [Version];
  t.deepEqual([isAhead(second, first), isAhead(first, second)], [true, false]);

  await node.kv.write([{ key: "hello", value: Buffer.from('"beside"'), beside: true }]);
  const both = (await call("Get", { key: "hello" })).versions as Version[];
  t.deepEqual(both.map(({ value }) => value).sort(), ["5 Körbe", "beside"]);

  await node.command("HSET record f old g kept");
  const { token } = node.kv.get("record")!;
  for (const f of [1, 2]) await node.kv.write([{ key: "record", value: Buffer.from(JSON.stringify({ f, g: "kept" })), token }]);
  const records = (await call("Get", { key: "record" })).versions as Version[];
  t.deepEqual(
    records.map(({ value }) => JSON.parse(value)),
    [2, 1].map((f) => ({ f, g: "kept" })),
  );

  await call("Put", { key: "bin", data: Buffer.from([0xff, 0]) });
  t.deepEqual([...(await call("Get", { key: "bin" })).versions[0].data], [0xff, 0]);
  t.deepEqual(await call("Get", { key: "none" }), { versions: [], error_message: "key not found" });
  const refused = await call("Put", { key: "x".repeat(2_000), value: "v" });
  t.false(...propertyOf(refused, "success"));
  t.regex(refused.error_message, /key/);
});

test("commands run in unary and streaming calls, and report their errors", async (t) => {
  const node = await startTestNode(t, { name: "n1" });
  const { call, stream } = clusterNode(t, node);
  const run = (command: string, key: string, ...args: string[]) => call("RunCommand", { command, key, args: bytes(...args) });
  t.is((await run("HSET", "h", "name", "Ann")).number, "1");
  t.is(String((await run("hget", "h", "name")).value), "Ann");
  t.is((await run("HSET", "h", "town", "Bern")).result, "number");
  const { fields } = (await run("HGETALL", "h")).fields as { fields: Record<string, Buffer> };
  t.deepEqual(
    Object.entries(fields)
      .map(([name, value]) => `${name}=${value.toString()}`)
      .sort(),
    ["name=Ann", "town=Bern"],
  );
  t.is((await run("HDEL", "h", "name", "town")).number, "2");
  t.is(String((await run("SET", "s", "1")).value), "OK");
  t.is((await run("EXPIRE", "s", "1000")).number, "1");
  t.true((node.kv.get("s")?.expiresInMs ?? 0) > 900_000, "seconds");
  t.is((await run("DEL", "s")).number, "1");
  t.is((await run("GET", "s")).result, undefined);
  t.regex((await run("XADD", "l", "x")).error_message, /^ERR /);

  await run("HSET", "session", "user", "Ann");
  await run("HSET", "session", "code", "1234", "2");
  t.is(String((await run("HGET", "session", "code")).value), "1234", "seconds, and not at once");
  t.is(Number((await run("HTTL", "session", "FIELDS", "1", "code")).list.values[0]) > 0, true);
  await until("the field has expired", async () => (await run("HGET", "session", "code")).result === undefined);
  t.deepEqual(Object.keys((await run("HGETALL", "session")).fields.fields as object), ["user"]);

  const conversation = stream("StreamCommand");
  const answers: { number?: string; error_message: string }[] = [];
  conversation.on("data", (answer) => answers.push(answer));
  for (let i = 0; i < 50; i++) conversation.write({ command: "INCR", key: "n" });
  conversation.end({ command: "NONSENSE" });
  await once(conversation, "end");
  t.deepEqual(
    answers.slice(0, 50).map(({ number }) => number),
    Array.from({ length: 50 }, (_, i) => String(i + 1)),
  );
  t.regex(answers[50]!.error_message, /unknown command/);

  const heartbeat = await call("Heartbeat", { node_id: "me" });
  t.deepEqual([heartbeat.node_id, heartbeat.hash], ["n1", node.kv.hash()]);
});

longTest("a reply over the budget is refused, and a stream can return more than the limit on unread responses", async (t) => {
  const { call, stream } = clusterNode(t, await startTestNode(t));
  const value = Buffer.alloc(1_000_000, 0xff);
  await call("RunCommand", { command: "SET", key: "k", args: [value] });
  const refused = await call("RunCommand", { command: "MGET", key: "k", args: bytes(..."k".repeat(100)) });
  t.regex(refused.error_message, /^ERR one request can read or return at most/);

  const conversation = stream("StreamCommand");
  for (let i = 0; i < 140; i++) conversation.write({ command: "GET", key: "k" });
  let received = 0;
  for await (const answer of conversation.end() as AsyncIterable<{ value: Buffer }>) received += answer.value.length;
  t.is(received, 140 * value.length);
});

test("HSET with 0 seconds removes the expiry, and HDEL without fields is refused", async (t) => {
  const { call } = clusterNode(t, await startTestNode(t));
  const run = (command: string, key: string, ...args: string[]) => call("RunCommand", { command, key, args: bytes(...args) });
  await run("HSET", "u", "name", "Ann", "1000");
  await run("HSET", "u", "town", "Bern");
  t.is((await run("HSET", "u", "name", "Bob", "0")).number, "1");
  t.is(String((await run("HGET", "u", "name")).value), "Bob");
  t.is(String((await run("HTTL", "u", "FIELDS", "1", "name")).list.values[0]), "-1");
  t.regex((await run("hdel", "u")).error_message, /wrong number of arguments/);
  t.is((await run("HLEN", "u")).number, "2");
});

test("a deadline of years does not expire at once, and a compressed call learns the supported encoding", async (t) => {
  const node = await startTestNode(t);
  const session = connect(node.url);
  t.teardown(() => session.destroy());
  // Over plain HTTP/2, because grpc-js caps deadlines and hides these headers.
  const open = (method: string, headers: Record<string, string>): ClientHttp2Stream =>
    session.request({ ":method": "POST", ":path": `/grpc.health.v1.Health/${method}`, "content-type": "application/grpc", ...headers });
  const emptyMessage = Buffer.alloc(5);

  const [refusal] = await once(open("Check", { "grpc-encoding": "gzip" }).end(emptyMessage), "response");
  t.like(refusal, { "grpc-status": String(status.UNIMPLEMENTED), "grpc-accept-encoding": "identity" });
  t.regex(refusal["grpc-message"] as string, /identity/);

  const ended: string[] = [];
  const watch = (timeout: string): Promise<unknown> =>
    once(open("Watch", { "grpc-timeout": timeout }).end(emptyMessage).resume(), "trailers").then(() => ended.push(timeout));
  for (const timeout of ["600H", "99999999H", "40000M", "2200000S"]) watch(timeout).catch(() => undefined);
  await watch("1S");
  t.deepEqual(ended, ["1S"]);
});

test("tokens in the metadata, over TLS", async (t) => {
  const certificates = await certificatesFor(t, ["localhost"]);
  const tls = certificates.paths("localhost");
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t), tls });
  const secure = credentials.createSsl(readFileSync(tls.ca));
  const kv = grpcClient(t, node.port, "kvstore.proto", "kvstore.KvStore", secure);
  const commands = grpcClient(t, node.port, "clusterpb.proto", "clusterpb.ClusterNode", secure);
  const bearer = (token: string): Record<string, string> => ({ authorization: `Bearer ${token}` });
  t.is(await codeOf(kv.call("Put", { key: "k", value: "v" })), "UNAUTHENTICATED");
  t.is(await codeOf(kv.call("Get", { key: "k" }, bearer("not-one-of-these-tokens"))), "UNAUTHENTICATED");
  t.is(await codeOf(kv.call("Put", { key: "k", value: "v" }, bearer(READ_TOKEN))), "PERMISSION_DENIED");
  t.is(await codeOf(kv.call("Put", { key: "k", value: "v" }, bearer(WRITE_TOKEN))), "OK");
  t.is((await kv.call("Get", { key: "k" }, bearer(READ_TOKEN))).versions[0].value, "v");
  t.is(await codeOf(commands.call("RunCommand", { command: "DEL", key: "k" }, bearer(READ_TOKEN))), "PERMISSION_DENIED");
  t.is(await codeOf(commands.call("RunCommand", { command: "GET", key: "k" }, bearer(READ_TOKEN))), "OK");
  const health = grpcClient(t, node.port, "health.proto", "grpc.health.v1.Health", secure);
  t.is((await health.call("Check", {})).status, "SERVING");
  // grpcurl fetches a method's descriptor before it calls the method.
  const info = grpcClient(t, node.port, "reflection.proto", "grpc.reflection.v1.ServerReflection", secure).stream("ServerReflectionInfo");
  info.end({ file_containing_symbol: "grpc.health.v1.Health" });
  t.regex(String((await once(info, "data"))[0].file_descriptor_response.file_descriptor_proto[0]), /HealthCheckRequest/);
});

test("health, reflection, unknown methods and call metrics", async (t) => {
  const node = await startTestNode(t);
  const health = grpcClient(t, node.port, "health.proto", "grpc.health.v1.Health");
  t.is((await health.call("Check", { service: "kvstore.KvStore" })).status, "SERVING");
  const unknown: ServiceError = await t.throwsAsync(health.call("Check", { service: "a:b; c, ä" }));
  t.deepEqual([unknown.code, unknown.details], [status.NOT_FOUND, 'unknown service "a:b; c, ä"']);
  for (const version of ["v1", "v1alpha"]) {
    const file = version === "v1" ? "reflection.proto" : "reflection-v1alpha.proto";
    const info = grpcClient(t, node.port, file, `grpc.reflection.${version}.ServerReflection`).stream("ServerReflectionInfo");
    info.write({ list_services: "" });
    const [listed] = await once(info, "data");
    t.is(listed.list_services_response.service[0].name, "kvstore.KvStore");
    info.write({ file_containing_symbol: "clusterpb.ClusterNode" });
    const [described] = await once(info, "data");
    t.regex(String(described.file_descriptor_response.file_descriptor_proto[0]), /StreamCommand/);
    info.end({ file_by_filename: "none.proto" });
    t.is((await once(info, "data"))[0].error_response.error_code, status.NOT_FOUND);
  }
  const { text } = await send(node.url, "GET", "/metrics");
  t.regex(text, /concord_grpc_calls_total\{method="grpc.health.v1.Health\/Check",code="OK"\} 1\n/);
  t.regex(text, /concord_http_requests_total\{route="POST \/grpc.health.v1.Health\/Check",status="2xx"\} 2\n/);
});

test("calls over the limit get UNAVAILABLE, but health checks are still served", async (t) => {
  const { kv } = await startTestNode(t);
  const server = await listenHttp({ hostname: "127.0.0.1", port: 0, capacity: new Capacity(1) });
  t.teardown(() => server.close(0));
  const commands = createCommandRunner({ kv: kv as LocalKv, policies: new Policies([]), nowMs: Date.now, toPeers: () => undefined });
  const gate = { isOpen: true, opened: Promise.resolve() };
  const rest = { access: undefined, log: { write: () => undefined }, notReady: () => undefined, valueBytesMax: 1_000_000 };
  const door = createGrpcEndpoint({ kv, commands, gate, meter: server.meter, stopping: new AbortController().signal, ...rest });
  server.setGrpcHandler?.(door.handle);
  const first = grpcClient(t, server.port, "kvstore.proto", "kvstore.KvStore");
  t.is((await first.call("Get", { key: "k" })).error_message, "key not found");
  // Each client has a connection of its own.
  const [late, health] = [clusterNode(t, server), grpcClient(t, server.port, "health.proto", "grpc.health.v1.Health")];
  t.is(await codeOf(late.call("RunCommand", { command: "GET", key: "k" })), "UNAVAILABLE");
  t.is((await health.call("Check", {})).status, "SERVING");
  t.is(await codeOf(first.call("Get", { key: "k" })), "OK");
});

test("shutdown finishes the running call, and sends streaming clients to another node", async (t) => {
  const inner = createMemoryStorage();
  let release: () => void = () => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  const node = await startTestNode(t, { storage: { ...inner, write: (batch) => released.then(() => inner.write(batch)) } });
  const [kv, commands] = [kvStore(t, node), clusterNode(t, node)];
  const health = grpcClient(t, node.port, "health.proto", "grpc.health.v1.Health").watch("Watch", {});
  const statuses: string[] = [];
  health.on("data", (answer: { status: string }) => statuses.push(answer.status)).on("error", () => undefined);
  const conversation = commands.stream("StreamCommand");
  const parted = once(conversation, "error");
  conversation.write({ command: "GET", key: "k" });
  await once(conversation, "data");
  await until("it is watched", () => statuses.length === 1);
  const writing = kv.call("Put", { key: "k", value: "v" });
  await until("the write has come", () => kv.call("Get", { key: "k" }).then(() => true));
  const stopped = node.stop();
  t.is(((await parted) as [ServiceError])[0].code, status.UNAVAILABLE);
  release();
  t.true(...propertyOf(await writing, "success"));
  await stopped;
  t.deepEqual(statuses, ["SERVING", "NOT_SERVING"]);
  t.is(await codeOf(kv.call("Get", { key: "k" })), "UNAVAILABLE");
});

longTest("streams over the limit are refused, and unary calls beside them are not", async (t) => {
  const node = await startTestNode(t);
  const sessions = [1, 2, 3].map(() => connect(node.url));
  t.teardown(() => sessions.forEach((session) => session.destroy()));
  const headers = { ":method": "POST", ":path": "/clusterpb.ClusterNode/StreamCommand", "content-type": "application/grpc" };
  const { call } = kvStore(t, node);
  await call("Put", { key: "k", value: "v" });
  // A refused stream counts until it has closed.
  const refusals: unknown[] = [];
  for (let at = 0; at < 205; at++) {
    const stream = sessions[at % 3]!.request(headers).resume();
    stream.on("error", () => undefined).on("trailers", (trailers) => refusals.push(trailers["grpc-status"]));
  }
  await until("a refusal", () => refusals.length > 0);
  t.deepEqual([refusals[0], await codeOf(call("Get", { key: "k" }))], [String(status.UNAVAILABLE), "OK"]);
});
