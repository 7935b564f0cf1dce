/** Under overload every request gets a response, and the node recovers afterwards. */
import { Agent, createServer, request, type IncomingMessage } from "node:http";
import { connect, type AddressInfo, type Socket } from "node:net";
import { once } from "node:events";
import { text as textOf } from "node:stream/consumers";
import test, { type ExecutionContext } from "ava";
import { Capacity } from "../../../../lib/net/listener/capacity.ts";
import { listenHttp, type HttpServer } from "../../../../lib/net/listener/server.ts";
import { json } from "../../../../lib/api/http/io/response.ts";
import type { ConcordError } from "../../../../lib/core/errors.ts";
import type { Storage } from "../../../../lib/core/ports.ts";
import { createNode } from "../../../../lib/server/embedded.ts";
import { createMemoryStorage } from "../../../../lib/storage/memory/memory.ts";
import { send, sendRaw } from "../../../support/http.ts";
import { connectHttp2, readResponse } from "../../../support/http2.ts";
import { longTest } from "../../../support/long.ts";
import { startTestNode, until } from "../../../support/nodes.ts";
import { connectResp } from "../../redis/resp-client.ts";
import { appResponding } from "../apps.ts";
import { compared } from "../../../support/explained.ts";

const MIB = 1024 * 1024;

/** A storage whose writes block until `release` is called. `blocked` resolves when the first write arrives. */
function blockingStorage() {
  const inner = createMemoryStorage();
  let release!: () => void;
  let onBlocked!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  const blocked = new Promise<void>((resolve) => (onBlocked = resolve));
  const write: Storage["write"] = (batch) => {
    onBlocked();
    return released.then(() => inner.write(batch));
  };
  return { storage: { ...inner, write }, blocked, release };
}

test("writes waiting for a slow disk are limited in bytes, and the rest get 503 with Retry-After", async (t) => {
  const { storage, blocked, release } = blockingStorage();
  const node = await startTestNode(t, { storage, valueBytesMax: 8 * MIB, timeoutMs: 60_000 });
  await node.ready;
  const value = Buffer.alloc(8 * MIB);
  const writes = Array.from({ length: 20 }, (_, i) =>
    node.kv.write([{ key: `k${i}`, value, contentType: "application/octet-stream" }]).then(
      () => "stored",
      (error: ConcordError) => error.code,
    ),
  );
  // Accepting the large writes blocks the event loop. The request is sent afterwards, so that this time does not count against its deadline.
  await Promise.all([blocked, ...writes.slice(16)]);
  const post = () => send(node.url, "POST", "/store", { body: '{"key":"late","value":1}' });
  const late = await post();
  t.deepEqual([late.status, late.headers["retry-after"]], [503, "1"]);
  t.regex(late.json.error, /already waiting for the disk/);
  t.is((await send(node.url, "GET", "/ping")).status, 200);
  release();
  const outcomes = await Promise.all(writes);
  t.deepEqual([outcomes.filter((each) => each === "stored").length, outcomes.filter((each) => each === "overloaded").length], [16, 4]);
  t.is(node.kv.status().keys, 16, "exactly the accepted writes are stored");
  t.is((await post()).status, 200);
  t.is((await send(node.url, "GET", "/status")).json.refused.requests.overloaded, 1);
});

test("uploads without a length count against the memory for bodies as they arrive", async (t) => {
  const node = await startTestNode(t, { valueBytesMax: 8 * MIB });
  const { open, request: ask } = await connectHttp2(t, node.url);
  const begin = (bytes: number) =>
    Array.from({ length: 33 }, (_, n) => {
      const stream = open("PUT", `/v1/kv/k${n}`);
      stream.write(Buffer.alloc(bytes));
      return { stream, response: readResponse(stream) };
    });
  const finish = async (uploads: ReturnType<typeof begin>): Promise<number> => {
    for (const { stream } of uploads) stream.end();
    return (await Promise.all(uploads.map(({ response }) => response))).filter(({ status }) => status === 200).length;
  };
  const small = begin(70_000);
  // Requests start in order, so the node is now reading all uploads.
  await ask("GET", "/v1/kv/other");
  t.is(await finish(small), 33);

  // The 256 MiB hold 32 values of the largest size.
  const large = begin(8 * MIB);
  const refused = await Promise.race(large.map(({ response }) => response));
  t.deepEqual([refused.status, refused.headers["retry-after"]], [503, "1"]);
  for (const { stream } of large) stream.destroy();
  await Promise.allSettled(large.map(({ response }) => response));
});

/** Resolves when the response begins to arrive, and leaves it unread. */
async function requestWithoutReading(t: ExecutionContext, port: number, path: string): Promise<Socket> {
  const socket = connect(port, "127.0.0.1").on("error", () => undefined);
  t.teardown(() => socket.destroy());
  socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`);
  await once(socket, "readable");
  return socket;
}

const READS = [
  "/store",
  "/v1/export",
  "/store/key?key=large",
  "/key/large",
  "/v1/kv/large",
  "/v1/kv?prefix=large&values=true",
  "/v1/kv/two?siblings=true",
];

longTest("unread large responses are limited on every route, and the rest get 503 with Retry-After", async (t) => {
  // A plain Node server, because the node's own listener disconnects stalled readers and would free the budget during the test.
  const { kv, listener, stop } = await createNode({ memory: true, valueBytesMax: 8 * MIB });
  const server = createServer(listener).listen(0, "127.0.0.1");
  t.teardown(() => server.close().closeAllConnections());
  t.teardown(() => stop());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const url = `http://127.0.0.1:${port}`;
  let open = 0;
  server.on("request", (_request, response) => {
    open++;
    response.once("close", () => open--);
  });
  const half = (filler: string): Buffer => Buffer.from(JSON.stringify(filler.repeat(4 * MIB - 100)));
  await kv.write([{ key: "large", value: Buffer.from(JSON.stringify("x".repeat(8 * MIB - 2))) }]);
  await kv.write([
    { key: "two", value: half("x") },
    { key: "two", value: half("y"), beside: true },
  ]);
  for (const path of READS) {
    // Sixteen responses of 8 MiB use up the budget. Each has been counted once its first bytes arrive.
    const stalled = await Promise.all(Array.from({ length: 16 }, () => requestWithoutReading(t, port, path)));
    const { status, headers, text } = await send(url, "GET", path);
    t.deepEqual([status, headers["retry-after"]], [503, "1"], path);
    t.regex(text, /too many large responses/);
    t.is((await send(url, "GET", "/ping")).status, 200);
    for (const socket of stalled) socket.destroy();
    await until(`all responses have ended: ${path}`, () => open === 0);
    t.true((await send(url, "HEAD", path)).status < 400, path);
  }
});

/** Requests the path, and runs `meanwhile` when the response begins to arrive. */
function readWhile(url: string, method: string, path: string, body: string, meanwhile: () => Promise<unknown>): Promise<string> {
  return new Promise((resolve, reject) => {
    const read = (incoming: IncomingMessage) => Promise.all([textOf(incoming), meanwhile()]).then(([text]) => resolve(text), reject);
    request(url + path, { method, agent: false }, (incoming) => void read(incoming))
      .on("error", reject)
      .end(body);
  });
}

test.serial(
  "a long response to a fast reader lets other clients in: it includes the keys that they write meanwhile, and no member",
  async (t) => {
    const { kv, url, port } = await startTestNode(t);
    const run = await connectResp(t, port);
    const names = Array.from({ length: 1_000 }, (_, at) => `${1_000 + at}`.padEnd(900, "x"));
    await run("SADD", "set", ...names);
    await kv.write(names.map((name) => ({ key: `t${name}`, value: Buffer.from("1") })));
    const requests = [
      ...["/store/key?key=set", "/key/set", "/v1/kv/set", "/v1/kv?prefix=set&values=true"].map((path) => ["GET", path, "", "SADD set"]),
      ["POST", "/v1/read", '{"keys":["set"]}', "SADD set"],
      ...["/store", "/v1/export"].flatMap((path) => ["SADD set", "INCR"].map((command) => ["GET", path, "", command])),
    ] as [method: string, path: string, body: string, command: string][];
    for (const [at, [method, path, body, command]] of requests.entries()) {
      const text = await readWhile(url, method, path, body, () => run(...command.split(" "), `z-late${at}`));
      t.is(text.includes(`"z-late${at}"`), command === "INCR", `${path}: ${command}`);
    }
  },
);

test.serial("POST /v1/read ends its page after a large value, however often the key is repeated", async (t) => {
  const { kv, url } = await startTestNode(t);
  await kv.write([{ key: "k", value: Buffer.from(JSON.stringify("x".repeat(600_000))) }]);
  const { status, text, json: page } = await send(url, "POST", "/v1/read", { body: JSON.stringify({ keys: Array(1_000).fill("k") }) });
  t.is(status, 200, text.slice(0, 200));
  t.deepEqual([page.entries.length, page.next], [2, 2]);
});

interface Crowded {
  readonly server: HttpServer;
  /** Lets the hanging requests finish. */
  readonly release: () => void;
}

/** A server that serves three connections and accepts six. GET /hang waits; any other request gets its path as the response. */
async function startCrowded(t: ExecutionContext): Promise<Crowded> {
  const server = await listenHttp({ hostname: "127.0.0.1", port: 0, capacity: new Capacity(3, 12) });
  t.teardown(() => server.close(0));
  let release: () => void = () => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  server.serve(appResponding((c) => (c.req.path === "/hang" ? released.then(() => json(c, "done")) : json(c, c.req.path))));
  return { server, release };
}

test("connections over the limit get 503, a ping is still served, and the server recovers", async (t) => {
  const { server, release } = await startCrowded(t);
  const served = [1, 2, 3].map(() => send(server.url, "GET", "/hang"));
  await until("three are served", () => server.connections >= 3);
  const late = await send(server.url, "GET", "/quick");
  t.deepEqual([late.status, late.headers["retry-after"], late.headers.connection], [503, "1", "close"]);
  t.regex(late.json.error, /limit of 3 HTTP connections .*--max-clients/);
  const lateToo = await send(server.url, "GET", "/v1/kv/k");
  t.deepEqual([lateToo.status, lateToo.headers["content-type"], lateToo.json.status], [503, "application/problem+json", 503]);
  t.is((await send(server.url, "GET", "/ping")).text, "/ping");
  release();
  t.deepEqual(
    (await Promise.all(served)).map(({ text }) => text),
    ["done", "done", "done"],
  );
  await until("the connections are gone", () => server.connections === 0);
  t.is((await send(server.url, "GET", "/quick")).text, "/quick");
  t.is(server.meter.refused.get("overloaded"), 2);
});

test("a connection that arrived over the limit is served once there is capacity", async (t) => {
  const { server, release } = await startCrowded(t);
  const served = [1, 2, 3].map(() => send(server.url, "GET", "/hang"));
  await until("three are served", () => server.connections >= 3);
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  t.teardown(() => agent.destroy());
  const get = async (path: string): Promise<number | undefined> => {
    const outgoing = request(`${server.url}${path}`, { agent }).end();
    const [response] = (await once(outgoing, "response")) as [NodeJS.ReadableStream & { readonly statusCode?: number }];
    for await (const _ of response);
    return response.statusCode;
  };
  t.is(await get("/ping"), 200);
  release();
  await Promise.all(served);
  await until("the others are gone", () => server.connections === 1);
  t.is(await get("/quick"), 200);
});

test("connections over the hard limit are dropped and counted", async (t) => {
  const { server } = await startCrowded(t);
  const sockets: Socket[] = [];
  t.teardown(() => sockets.forEach((socket) => socket.destroy()));
  const open = async (): Promise<void> => {
    const socket = connect(server.port, "127.0.0.1").on("error", () => undefined);
    sockets.push(socket);
    await once(socket, "connect");
  };
  for (let i = 0; i < 9; i++) await open();
  await until("three are closed", () => server.meter.droppedConnections >= 3);
  t.true(...compared(server.connections, "<=", 6));
});

test("pipelined large responses arrive whole, leave the memory budget to others, and end when the client disconnects", async (t) => {
  const { kv, port, url } = await startTestNode(t, { valueBytesMax: 8 * MIB });
  await kv.write([{ key: "large", value: Buffer.from(JSON.stringify("x".repeat(8 * MIB - 100))) }]);
  const get = "GET /store/key?key=large HTTP/1.1\r\nhost: localhost\r\n";
  const { text } = await sendRaw(url, `${get}\r\n${get}connection: close\r\n\r\n`);
  t.deepEqual([text.split('x"}').length - 1, text.length > 16 * MIB - 200], [2, true]);
  const socket = connect(port, "127.0.0.1").on("error", () => undefined);
  socket.write(`${get}\r\n`.repeat(20));
  await once(socket, "readable");
  t.is((await send(url, "HEAD", "/store/key?key=large")).status, 200);
  socket.destroy();
  const aborted = async () => [...(await send(url, "GET", "/metrics")).text.matchAll(/status="aborted"\} (\d+)/g)];
  await until("all requests have ended", async () => (await aborted()).reduce((sum, [, count]) => sum + Number(count), 0) === 20);
  const responses = await Promise.all([1, 2, 3].map(() => send(url, "GET", "/store/key?key=large")));
  t.deepEqual(
    responses.map(({ status }) => status),
    [200, 200, 200],
  );
});
