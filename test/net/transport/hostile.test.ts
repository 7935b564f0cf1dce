/** The transport against a malicious server: redirects, compression, endless responses and replies of the wrong kind. */
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from "node:http";
import { createServer as createTcpServer, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { brotliCompressSync, constants, gzipSync } from "node:zlib";
import test, { type ExecutionContext } from "ava";
import { encodeFrame, FRAME_BYTES_MAX } from "../../../lib/core/wire/frame.ts";
import type { Message, Ping } from "../../../lib/core/wire/message.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { createHttpTransport, type HttpTransport } from "../../../lib/net/transport/http.ts";
import { until } from "../../support/nodes.ts";
import { PATIENCE_MS } from "../../support/patience.ts";
import { serveDuring } from "../../support/ports.ts";

const summary = { root: "r".repeat(16), dotRoot: "d".repeat(16), count: 1, context: "c".repeat(8) };
const ping: Ping = { kind: "ping", exchange: 7, name: "a", address: "http://localhost:1", instance: "aaaaaaaa", summary };
const pong: Ping = { ...ping, kind: "pong", name: "b" };

async function listen(t: ExecutionContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  return `http://localhost:${await serveDuring(t, server)}`;
}

/** A transport that records its callbacks. */
function createRecorder(t: ExecutionContext, timeoutMs = PATIENCE_MS): { readonly transport: HttpTransport; readonly reports: string[] } {
  const reports: string[] = [];
  const transport = createHttpTransport({ address: "http://localhost:1", timeoutMs });
  transport.attach({
    receive: (_from, message) => void reports.push(message.kind),
    unreachable: (_to, { why }) => void reports.push(why),
    sendToBasePeer: () => void reports.push("base"),
  });
  t.teardown(() => transport.close());
  return { transport, reports };
}

async function verdictOn(t: ExecutionContext, listener: RequestListener, message: Message = ping): Promise<string | undefined> {
  const { transport, reports } = createRecorder(t);
  transport.send(await listen(t, listener), message);
  await until("a report", () => reports.length > 0);
  return reports[0];
}

const FAST = { params: { [constants.BROTLI_PARAM_QUALITY]: 1 } };

const REDIRECTS = [301, 302, 303, 307, 308];

for (const status of REDIRECTS) {
  test(`a redirect is not followed: ${status}`, async (t) => {
    let followed = 0;
    const elsewhere = await listen(t, (_incoming, outgoing) => {
      followed++;
      outgoing.end(encodeFrame(pong));
    });
    const verdict = await verdictOn(t, (_incoming, outgoing) => outgoing.writeHead(status, { location: `${elsewhere}/peer` }).end());
    t.deepEqual([verdict, followed], [`it answered ${status}`, 0]);
    const { transport } = createRecorder(t);
    const url = await listen(t, (_incoming, outgoing) => outgoing.writeHead(status, { location: elsewhere }).end());
    t.is((await transport.request(url, { method: "GET", path: "/store/hash" })).status, status);
    t.is(followed, 0);
  });
}

test("compression is neither requested nor decoded", async (t) => {
  const requests: (string | undefined)[] = [];
  const packings = { gzip: gzipSync(encodeFrame(pong)), br: brotliCompressSync(Buffer.alloc(200 * 1024 * 1024), FAST) };
  for (const [coding, body] of Object.entries(packings)) {
    const before = process.memoryUsage.rss();
    const verdict = await verdictOn(t, (incoming, outgoing) => {
      requests.push(incoming.headers["accept-encoding"]);
      outgoing.writeHead(200, { "content-encoding": coding }).end(body);
    });
    t.regex(verdict ?? "", /^its answer cannot be read: /, coding);
    t.true(process.memoryUsage.rss() - before < 100 * 1024 * 1024, coding);
  }
  t.deepEqual(requests, [undefined, undefined]);
});

/** Writes until the connection closes, and counts the bytes. */
function writeForever(outgoing: ServerResponse, chunk: Buffer): { sent: number } {
  const count = { sent: 0 };
  const more = (): void => {
    while (!outgoing.destroyed && outgoing.write(chunk)) count.sent += chunk.length;
    count.sent += chunk.length;
  };
  outgoing.on("drain", more);
  more();
  return count;
}

test("every response is size-limited, whether chunked or with a declared length, for messages and plain requests", async (t) => {
  for (const headers of [{}, { "content-length": String(2 ** 40) }]) {
    const counts: { sent: number }[] = [];
    const pourer = (_incoming: IncomingMessage, outgoing: ServerResponse): void => {
      outgoing.writeHead(200, headers);
      counts.push(writeForever(outgoing, Buffer.alloc(65_536)));
    };
    t.is(await verdictOn(t, pourer), "its answer is too large");
    const { transport } = createRecorder(t);
    const url = await listen(t, pourer);
    await t.throwsAsync(transport.request(url, { method: "GET", path: "/store/hash" }), { message: "its answer is too large" });
    // Allow for the kernel's socket buffers.
    for (const { sent } of counts) t.true(sent < FRAME_BYTES_MAX + 32 * 1024 * 1024, `${sent} bytes`);
  }
});

test("endless headers abort the request", async (t) => {
  const server = createTcpServer((socket: Socket) => {
    socket.on("error", () => undefined);
    socket.write("HTTP/1.1 200 OK\r\n");
    const pump = (): void => {
      while (!socket.destroyed && socket.write(`x-${"y".repeat(1_000)}: z\r\n`));
    };
    socket.on("drain", pump);
    pump();
  });
  const port = await serveDuring(t, server);
  const { transport } = createRecorder(t);
  const url = `http://localhost:${port}`;
  await t.throwsAsync(transport.request(url, { method: "GET", path: "/ping" }), { code: "peer-failed" });
});

test("a reply of the wrong kind is rejected", async (t) => {
  const ack: Message = { kind: "push-ack", exchange: 7, accepted: true };
  const push: Message = { kind: "push", exchange: 7, entries: [], context: new Context() };
  t.is(await verdictOn(t, (_incoming, outgoing) => outgoing.end(encodeFrame(ack))), "it answered a ping with a push-ack");
  t.is(await verdictOn(t, (_incoming, outgoing) => outgoing.end(encodeFrame(ping))), "it answered a ping with a ping");
  t.is(await verdictOn(t, (_incoming, outgoing) => outgoing.end(encodeFrame(push))), "it answered a ping with a push");
  t.is(await verdictOn(t, (_incoming, outgoing) => outgoing.end(encodeFrame(pong)), push), "it answered a push with a pong");
});

test("a busy peer is not reported unreachable, but a stopping one is", async (t) => {
  const { transport, reports } = createRecorder(t);
  let requests = 0;
  let headers: Record<string, string> = { "retry-after": "1" };
  const url = await listen(t, (_incoming, outgoing) => {
    requests++;
    outgoing.writeHead(503, headers).end('{"error":"the node is stopping"}');
  });
  transport.send(url, ping);
  while (requests === 0) await sleep(10);
  await sleep(100);
  t.deepEqual(reports, []);
  headers = {};
  transport.send(url, ping);
  await until("a report", () => reports.length > 0);
  t.deepEqual(reports, ["it answered 503: the node is stopping"]);
});
