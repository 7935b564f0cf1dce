/** HTTP/2 on the same port as HTTP/1.1: the same responses, the same limits, and a graceful shutdown. */
import { readFileSync } from "node:fs";
import { once } from "node:events";
import { connect as connectHttp2Session, constants } from "node:http2";
import { connect } from "node:net";
import { setImmediate as nextIteration, setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { Capacity } from "../../../lib/net/listener/capacity.ts";
import { OldRequests } from "../../../lib/net/listener/old-requests.ts";
import { listenHttp, type HttpServer } from "../../../lib/net/listener/server.ts";
import { json, respond } from "../../../lib/api/http/io/response.ts";
import { send, type TestRequestOptions } from "../../support/http.ts";
import { readResponse, connectHttp2 } from "../../support/http2.ts";
import { longTest } from "../../support/long.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { PATIENCE_MS } from "../../support/patience.ts";
import { certificatesFor, clusterKeyFile, READ_TOKEN, tokenFile, WRITE_TOKEN } from "../../support/secrets.ts";
import { appResponding } from "./apps.ts";

const LARGE = Buffer.alloc(900_000, "xyz");

/** Order matters: later requests read what earlier ones wrote. */
const REQUESTS: readonly (readonly [method: string, path: string, sent?: TestRequestOptions])[] = [
  ["GET", "/ping"],
  ["POST", "/store", { body: '{"key":"hello","value":"world"}' }],
  ["GET", "/store/key", { body: '{"key":"hello"}', headers: { "content-type": "application/json" } }],
  ["PUT", "/v1/kv/large", { body: LARGE, headers: { "content-type": "image/png" } }],
  ["GET", "/v1/kv/large"],
  ["HEAD", "/v1/kv/large"],
  ["GET", "/store"],
  ["GET", "/v1/kv/none"],
  ["PUT", "/v1/kv/a%2", { body: "1" }],
  ["DELETE", "/ping"],
  ["GET", "/nothing/here"],
  ["POST", "/store", { body: "{" }],
  ["POST", "/store", { body: "x", headers: { "content-encoding": "gzip" } }],
  ["OPTIONS", "/store", { headers: { origin: "https://elsewhere.example" } }],
];

test("responses match those of HTTP/1.1, for sequential and concurrent requests", async (t) => {
  const [first, second] = [await startTestNode(t), await startTestNode(t)];
  const { request: ask } = await connectHttp2(t, second.url);
  for (const [method, path, sent] of REQUESTS) {
    const [one, other] = [await send(first.url, method, path, sent), await ask(method, path, sent)];
    t.is(other.status, one.status, `${method} ${path}`);
    t.is(other.headers["content-type"], one.headers["content-type"]);
    t.is(other.headers["content-length"], one.headers["content-length"]);
    t.is(other.headers["allow"], one.headers["allow"]);
    // Write ids differ between the nodes.
    if (!one.text.includes("token")) t.true(other.bytes.equals(one.bytes), other.text.slice(0, 200));
  }
  const answers = await Promise.all(Array.from({ length: 300 }, (_, i) => ask("PUT", `/v1/kv/k${i}`, { body: String(i) })));
  t.deepEqual(new Set(answers.map(({ status }) => status)), new Set([200]));
  t.is((await ask("GET", "/v1/kv/k299")).text, "299");
  const { text } = await ask("GET", "/metrics");
  t.regex(text, /concord_http_requests_total\{route="PUT \/v1\/\*",status="2xx"\} 301\n/);
  t.regex(text, /concord_http_connections 1\n/);
});

test("with TLS, ALPN selects HTTP/2, and tokens work as over HTTP/1.1", async (t) => {
  const certificates = await certificatesFor(t, ["localhost"]);
  const options = { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t), tls: certificates.paths("localhost") };
  const node = await startTestNode(t, options);
  const { session, request: ask } = await connectHttp2(t, node.url, readFileSync(certificates.paths("localhost").ca, "utf8"));
  t.is(session.alpnProtocol, "h2");
  const statusWith = async (token: string | undefined, method: string): Promise<number> =>
    (await ask(method, "/v1/kv/k", { body: "1", headers: token === undefined ? {} : { authorization: `Bearer ${token}` } })).status;
  t.is(await statusWith(undefined, "PUT"), 401);
  t.is(await statusWith(READ_TOKEN, "PUT"), 403);
  t.is(await statusWith(WRITE_TOKEN, "PUT"), 200);
  t.is(await statusWith(READ_TOKEN, "GET"), 200);
});

test("the preface may arrive in pieces, and is not recognised after an HTTP/1.1 request", async (t) => {
  const { port } = await startTestNode(t);
  const pieces = ["P", "RI * HTTP/2", ".0\r\n\r", "\nSM\r\n\r", "\n"];
  const slow = connect(port, "127.0.0.1").setNoDelay(true);
  t.teardown(() => slow.destroy());
  for (const piece of pieces) {
    slow.write(piece);
    await sleep(5);
  }
  slow.write(Buffer.from("000000040000000000", "hex"));
  const [settings] = (await once(slow, "data")) as [Buffer];
  t.is(settings[3], constants.NGHTTP2_SETTINGS_HEADER_TABLE_SIZE + 3, "the first frame is SETTINGS");
  const late = connect(port, "127.0.0.1", () => void late.write(`GET /ping HTTP/1.1\r\nhost: localhost\r\n\r\n${pieces.join("")}`));
  let received = "";
  late.on("data", (bytes: Buffer) => (received += bytes.toString("latin1")));
  await once(late, "close");
  t.regex(received, /^HTTP\/1\.1 [24]00 /);
});

test("an aborted body changes nothing", async (t) => {
  const { url, kv } = await startTestNode(t);
  const { request: ask } = await connectHttp2(t, url);
  await ask("PUT", "/v1/kv/k", { body: "old", headers: { "content-type": "text/plain" } });
  const socket = connect(Number(new URL(url).port), "127.0.0.1");
  const session = connectHttp2Session(url, { createConnection: () => socket }).on("error", () => undefined);
  const broken = session.request({ ":method": "PUT", ":path": "/v1/kv/k", "content-type": "text/plain" });
  broken.on("error", () => undefined).write("new, but not all of it");
  await new Promise((resolve) => session.ping(resolve));
  socket.destroy();
  await until("the connection is closed", async () => /concord_http_connections 2\n/.test((await send(url, "GET", "/metrics")).text));
  t.is(Buffer.from(kv.get("k")!.value).toString(), "old");
});

test.serial("oversized headers and a reset flood affect only the client that sent them", async (t) => {
  const { url } = await startTestNode(t);
  const good = await connectHttp2(t, url);
  const { request: ask } = await connectHttp2(t, url);
  t.is((await ask("GET", "/ping", { headers: { large: "x".repeat(17 * 1024) } })).status, 431);
  await t.throwsAsync(ask("GET", "/ping", { headers: { large: "x".repeat(70_000) } }));
  const { session } = await connectHttp2(t, url);
  for (let i = 0; i < 20_000 && !session.destroyed && !session.closed; i++) {
    session
      .request({ ":path": "/store" })
      .on("error", () => undefined)
      .close(constants.NGHTTP2_CANCEL);
    if (i % 50 === 0) await new Promise(setImmediate);
  }
  await until("the session is closed", () => session.destroyed || session.closed);
  t.is((await good.request("GET", "/ping")).status, 200);
});

async function serve(t: ExecutionContext, hang: Promise<void>, clientsMax = 3): Promise<HttpServer> {
  const server = await listenHttp({ hostname: "127.0.0.1", port: 0, capacity: new Capacity(clientsMax) });
  t.teardown(() => server.close(0));
  const large = Buffer.alloc(1_000_000);
  server.serve(
    appResponding((c) =>
      c.req.path === "/hang" ? hang.then(() => json(c, "done")) : respond(c, c.req.path === "/large" ? large : c.req.path),
    ),
  );
  return server;
}

test("clients over the connection limit get 503, but a ping is served", async (t) => {
  let release: () => void = () => undefined;
  const server = await serve(t, new Promise((resolve) => (release = resolve)));
  const clients = [await connectHttp2(t, server.url), await connectHttp2(t, server.url), await connectHttp2(t, server.url)];
  const hanging = clients.map(({ request: ask }) => ask("GET", "/hang"));
  await until("all are connected", () => server.connections === 3);
  const late = await connectHttp2(t, server.url);
  const rejected = await late.request("GET", "/quick");
  t.deepEqual([rejected.status, rejected.headers["retry-after"]], [503, "1"]);
  t.is((await late.request("GET", "/ping")).text, "/ping");
  t.is((await send(server.url, "GET", "/quick")).status, 503, "they count for HTTP/1.1 too");
  release();
  t.deepEqual(
    (await Promise.all(hanging)).map(({ text }) => text),
    ["done", "done", "done"],
  );
});

longTest("a stalled upload, reader or handler ends only its own stream", async (t) => {
  const server = await serve(t, new Promise(() => undefined));
  const { request: ask, open, session } = await connectHttp2(t, server.url);
  const deaf = session.request({ ":path": "/large" });
  deaf.on("error", () => undefined).pause();
  const hanging = ask("GET", "/hang");
  const silent = open("POST", "/hang");
  silent.write("x");
  const [late, slow] = await Promise.all([hanging, readResponse(silent), deaf.closed || once(deaf, "close")]);
  t.is(late.status, 503);
  t.regex(late.text, /took too long/);
  t.is(slow.status, 408);
  t.is((await ask("GET", "/quick")).text, "/quick", "the connection stays usable");
});

longTest("a body that waits behind the other uploads of its connection has not stalled", async (t) => {
  const node = await startTestNode(t);
  const { open, request } = await connectHttp2(t, node.url);
  const waiting = open("PUT", "/v1/kv/late", { "content-length": "1" });
  const response = readResponse(waiting);
  // Longer than a body alone may take.
  for (let seconds = 0; seconds < 13; seconds++) await Promise.all([request("PUT", "/v1/kv/k", { body: LARGE }), sleep(1_000)]);
  waiting.end("x");
  t.is((await response).status, 200);
});

test("a shutdown finishes the requests in progress and sends GOAWAY", async (t) => {
  let release: () => void = () => undefined;
  const server = await serve(t, new Promise((resolve) => (release = resolve)));
  const { session, request: ask } = await connectHttp2(t, server.url);
  const hanging = ask("GET", "/hang");
  await ask("GET", "/quick");
  const goodbye = once(session, "goaway");
  const closed = server.close(60_000);
  t.is((await goodbye)[0], constants.NGHTTP2_NO_ERROR);
  release();
  t.is((await hanging).text, "done");
  await closed;
  await until("the connection has ended", () => session.destroyed);
});

test("requests that cross the GOAWAY of an expired connection are refused, and never start", async (t) => {
  const oldRequests = new OldRequests();
  const server = await listenHttp({ hostname: "127.0.0.1", port: 0, oldRequests });
  t.teardown(() => server.close(0));
  const started: string[] = [];
  server.serve(appResponding((c) => (started.push(c.req.path), respond(c, "done"))));
  const { session, open, request: ask } = await connectHttp2(t, server.url);
  await ask("GET", "/early");
  await nextIteration();
  const late = Array.from({ length: 20 }, () => open("GET", "/late").on("error", () => undefined));
  // The client has now sent them, and the server reads them in the next iteration.
  await nextIteration();
  oldRequests.expireConnections();
  await until("the connection has ended", () => session.destroyed);
  t.deepEqual(new Set(late.map(({ rstCode }) => rstCode)), new Set([constants.NGHTTP2_REFUSED_STREAM]));
  t.deepEqual(started, ["/early"]);
});

test("a shutdown does not wait for an idle connection", async (t) => {
  const server = await serve(t, Promise.resolve());
  const { session, request: ask } = await connectHttp2(t, server.url);
  await ask("GET", "/quick");
  let isClosed = false;
  void server.close(2 * PATIENCE_MS).then(() => (isClosed = true));
  await until("the server has closed before its deadline", () => isClosed);
  t.true(session.closed || session.destroyed);
});

longTest("a client that reads a large response slowly is not cut off", async (t) => {
  const server = await serve(t, Promise.resolve());
  const stream = (await connectHttp2(t, server.url)).session.request({ ":path": "/large" });
  let received = 0;
  // About 11 seconds in all, which is longer than a stalled reader is tolerated.
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    received += chunk.length;
    await sleep(chunk.length / 90);
  }
  t.is(received, 1_000_000);
});

test("server-sent events work over HTTP/2", async (t) => {
  const { url, kv } = await startTestNode(t);
  const stream = (await connectHttp2(t, url)).session.request({ ":path": "/v1/watch" });
  let text = "";
  stream.on("error", () => undefined).on("data", (chunk: Buffer) => (text += String(chunk)));
  await until("the stream is open", () => text.includes("id: "));
  await kv.write([{ key: "k", value: Buffer.from("1") }]);
  await until("the event has arrived", () => text.includes("event: put"));
  t.regex(text, /event: put\ndata: \{"key":"k"/);
});
