/** The listener chooses the protocol from a connection's first bytes, whenever and in whatever pieces they arrive. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import test, { type ExecutionContext } from "ava";
import { json } from "../../../lib/api/http/io/response.ts";
import { Capacity } from "../../../lib/net/listener/capacity.ts";
import { listenHttp } from "../../../lib/net/listener/server.ts";
import { send, sendRaw, untilHeadersTimeOut } from "../../support/http.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { certificatesFor } from "../../support/secrets.ts";
import { appResponding } from "./apps.ts";
import { related } from "../../support/explained.ts";

const PING = "*1\r\n$4\r\nPING\r\nQUIT\r\n";

async function open(t: ExecutionContext, port: number, isTls = false): Promise<Socket> {
  const address = { port, host: "127.0.0.1", rejectUnauthorized: false };
  const socket = isTls ? connectTls(address) : connect(address);
  t.teardown(() => socket.destroy());
  await once(socket, isTls ? "secureConnect" : "connect");
  return socket.setNoDelay(true);
}

async function readAll(socket: Socket): Promise<string> {
  let text = "";
  for await (const chunk of socket) text += String(chunk);
  return text;
}

for (const isTls of [false, true]) {
  const start = async (t: ExecutionContext, headersMs?: number) =>
    startTestNode(t, { headersMs, ...(isTls && { tls: (await certificatesFor(t, ["localhost"])).paths("localhost") }) });
  const over = isTls ? "TLS" : "TCP";

  test(`a Redis client that is silent for longer than the HTTP header timeout is served, over ${over}`, async (t) => {
    const { port } = await start(t, 1_000);
    const socket = await open(t, port, isTls);
    await untilHeadersTimeOut(await open(t, port, isTls));
    socket.write(PING);
    t.is(await readAll(socket), "+PONG\r\n+OK\r\n");
  });

  test(`the first line may arrive in pieces, over ${over}`, async (t) => {
    const { port } = await start(t);
    const cases: [pieces: string[], reply: RegExp][] = [
      [["P", "ING", "\r\nQUIT\r\n"], /^\+PONG\r\n/],
      [["GET", " a", "\r\nQUIT\r\n"], /^\$-1\r\n/],
      [["GET", " /pi", "ng HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n"], /^HTTP\/1\.1 200 .*pong/s],
      [[`GET http://localhost/ping?${"a".repeat(2_000)}`, " HTTP/1.0\r\n\r\n"], /^HTTP\/1\.1 200 .*pong/s],
    ];
    for (const [pieces, reply] of cases) {
      const socket = await open(t, port, isTls);
      for (const piece of pieces) {
        socket.write(piece);
        await sleep(10);
      }
      t.regex(await readAll(socket), reply);
    }
  });

  test(`a large first request reaches the HTTP parser in order, over ${over}`, async (t) => {
    const { port, kv } = await start(t);
    const value = Array.from({ length: 50_000 }, (_, i) => i).join();
    const socket = await open(t, port, isTls);
    socket.write(`PUT /v1/kv/k HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-length: ${value.length}\r\n\r\n${value}`);
    t.regex(await readAll(socket), /^HTTP\/1\.1 200 /);
    t.true(...related(Buffer.from(value), "equals", kv.get("k")!.value));
  });
}

test("a connection that stays silent is closed without a reply", async (t) => {
  const server = await listenHttp({ hostname: "127.0.0.1", port: 0, silentMs: 100 });
  t.teardown(() => server.close(0));
  t.is((await sendRaw(server.url, "")).text, "");
});

test("a Redis client may stay silent for longer than an idle HTTP connection", async (t) => {
  const { port } = await startTestNode(t, { idleMs: 1_000 });
  const [silent, http] = [await open(t, port), await open(t, port)];
  const received = readAll(silent);
  http.write("GET /ping HTTP/1.1\r\nhost: localhost\r\n\r\n");
  await readAll(http);
  silent.write(PING);
  t.is(await received, "+PONG\r\n+OK\r\n");
});

test("silent connections do not lock other clients out, and do not delay a shutdown", async (t) => {
  const server = await listenHttp({ hostname: "127.0.0.1", port: 0, capacity: new Capacity(3, 12) });
  server.serve(appResponding((c) => json(c, c.req.path)));
  const silent: Socket[] = [];
  for (let i = 0; i < 10; i++) {
    silent.push((await open(t, server.port)).resume());
    await until("the listener has accepted it", () => server.connections + server.meter.droppedConnections === silent.length);
  }
  t.is((await send(server.url, "GET", "/quick")).text, "/quick");
  await until("the oldest has been closed", () => silent[0]!.destroyed);
  t.false(silent.at(-1)!.destroyed);
  await server.close(600_000);
});

test("URLs that @hono/node-server cannot represent get the node's own error format", async (t) => {
  const { url } = await startTestNode(t);
  const backslash = await send(url, "GET", "/v1/kv/a\\b");
  t.deepEqual([backslash.status, backslash.headers["content-type"]], [400, "application/problem+json"]);
  t.regex(backslash.json.detail, /must be a percent escape/);
  t.regex((await send(url, "OPTIONS", "*")).json.error, /must start with "\/"/);
  t.regex((await send(url, "GET", "/ping", { headers: { host: "a b" } })).json.error, /Host header is not valid/);
});

test("an HTTP/1.0 client gets a streamed response without chunked encoding", async (t) => {
  const { url } = await startTestNode(t);
  t.regex((await sendRaw(url, "GET /store HTTP/1.0\r\n\r\n")).text, /^HTTP\/1\.1 200 .*\r\n\r\n\[\]\n$/s);
});
