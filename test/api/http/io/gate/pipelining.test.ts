/** Pipelined requests have the same results as sequential ones, however their bytes are split. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { connect, type AddressInfo, type Socket } from "node:net";
import { getRequestListener } from "@hono/node-server";
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import { Hono } from "hono";
import { respond } from "../../../../../lib/api/http/io/response.ts";
import { THIS_PROCESS } from "../../../../../lib/core/interface/requester.ts";
import { handleRequest } from "../../../../../lib/net/listener/adapter.ts";
import type { Storage } from "../../../../../lib/core/ports.ts";
import { createNode } from "../../../../../lib/server/embedded.ts";
import { createMemoryStorage } from "../../../../../lib/storage/memory/memory.ts";
import { send, untilHeadersTimeOut } from "../../../../support/http.ts";
import { longTest } from "../../../../support/long.ts";
import { startTestNode, until } from "../../../../support/nodes.ts";
import { holds } from "../../../../support/property.ts";
import { appResponding } from "../../apps.ts";
import { compared } from "../../../../support/explained.ts";

interface Call {
  readonly method: string;
  readonly path: string;
  readonly body?: string;
  readonly headers?: string;
}

/** How a body's length is declared. */
type Framing = "declared" | "chunked";

function bytesOf({ method, path, body, headers = "" }: Call, framing: Framing): string {
  const head = `${method} ${path} HTTP/1.1\r\nhost: localhost\r\n${headers}`;
  if (body === undefined) return `${head}\r\n`;
  if (framing === "declared") return `${head}content-length: ${Buffer.byteLength(body)}\r\n\r\n${body}`;
  const half = Math.ceil(body.length / 2);
  const chunks = [body.slice(0, half), body.slice(half)].filter((chunk) => chunk !== "");
  return `${head}transfer-encoding: chunked\r\n\r\n${chunks.map((chunk) => `${chunk.length.toString(16)}\r\n${chunk}\r\n`).join("")}0\r\n\r\n`;
}

/** Sends the pieces in order and reads `count` responses. Every body is a single line. */
function exchange(port: number, pieces: readonly string[], count: number): Promise<string[]> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, "127.0.0.1");
    const answers: string[] = [];
    let received = "";
    socket.setNoDelay(true).setEncoding("latin1");
    socket.on("data", (text: string) => {
      received = takeResponses(received + text, answers);
      if (answers.length < count) return;
      socket.destroy();
      resolve(answers);
    });
    socket.on("error", reject);
    socket.on("close", () => reject(new Error(`closed after ${answers.length} of ${count} answers: ${received}`)));
    const sendNext = (at: number): void => {
      if (at < pieces.length) socket.write(pieces[at]!, "latin1", () => setTimeout(sendNext, 1, at + 1));
    };
    sendNext(0);
  });
}

/** Adds the status and body of each complete response to `answers`, and returns the rest. */
function takeResponses(received: string, answers: string[]): string {
  for (let from = 0; ;) {
    const headEnd = received.indexOf("\r\n\r\n", from);
    if (headEnd < 0) return received.slice(from);
    const head = received.slice(from, headEnd).toLowerCase();
    const length = /content-length: (\d+)/.exec(head)?.[1];
    const end = length === undefined ? received.indexOf("0\r\n\r\n", headEnd + 4) + 5 : headEnd + 4 + Number(length);
    if ((length === undefined && end < 5) || end > received.length) return received.slice(from);
    answers.push(`${head.slice(9, 12)} ${received.slice(headEnd + 4, end)}`);
    from = end;
  }
}

const LARGE = "x".repeat(100_000);
const json = "content-type: application/json\r\n";

/** All use the same few keys. `~` is replaced with a prefix that separates two runs. */
const CALLS: readonly ((value: string) => Call)[] = [
  (value) => ({ method: "POST", path: "/store", body: `{"key":"~a","value":"${value}"}` }),
  (value) => ({ method: "POST", path: "/store?w=1", body: `{"key":"~a","value":"${value}"}` }),
  (value) => ({ method: "POST", path: "/store", body: `[{"key":"~a","value":"${value}"},{"key":"~b","value":"${value}"}]` }),
  (value) => ({
    method: "POST",
    path: "/store",
    body: `[${`{"key":"~b","value":"${value}"},`.repeat(2_500)}{"key":"~a","value":"${value}"}]`,
  }),
  (value) => ({ method: "POST", path: "/store", body: `{"key":"~a","value":"${value}${LARGE}"}` }),
  () => ({ method: "POST", path: "/store", body: '{"key":"~a","value":' }),
  () => ({ method: "DELETE", path: "/store/key?key=~a" }),
  () => ({ method: "DELETE", path: "/store/key", body: '{"key":"~b"}' }),
  () => ({ method: "GET", path: "/store/key?key=~a" }),
  () => ({ method: "GET", path: "/store/key?key=~b&x=1" }),
  () => ({ method: "GET", path: "/key/~a" }),
  (value) => ({ method: "POST", path: "/replicate", body: `{"key":"~r","value":"${value}"}` }),
  () => ({ method: "GET", path: "/store/key?key=~r" }),
  (value) => ({ method: "POST", path: "/key", body: `{"~a":"${value}"}` }),
  () => ({ method: "DELETE", path: "/key/~a" }),
  (value) => ({ method: "PUT", path: "/v1/kv/~a", body: `"${value}"`, headers: json }),
  (value) => ({ method: "PUT", path: "/v1/kv/~b", body: `"${value}"`, headers: `${json}if-none-match: *\r\n` }),
  () => ({ method: "DELETE", path: "/v1/kv/~a" }),
  () => ({ method: "POST", path: "/v1/kv/~a/touch?ttl=100" }),
  () => ({ method: "POST", path: "/v1/kv/~n/increment", body: '{"by":2}' }),
  () => ({ method: "DELETE", path: "/v1/kv/~n" }),
  () => ({ method: "GET", path: "/v1/kv?prefix=~" }),
  (value) => ({
    method: "POST",
    path: "/v1/batch",
    body: `{"operations":[{"op":"put","key":"~a","value":"${value}"},{"op":"delete","key":"~b"}]}`,
  }),
];

const call = fc.record({
  make: fc.constantFrom(...CALLS),
  framing: fc.constantFrom<Framing>("declared", "chunked"),
  /** Offsets at which the request is split, from its start or its end. */
  cuts: fc.array(fc.oneof(fc.integer({ min: 0, max: 120 }), fc.integer({ min: -8, max: -1 })), { maxLength: 2 }),
});

/** Removes what differs between runs, and an increment's result, which is read when the response is sent. */
function comparable(answer: string): string {
  return answer
    .replace(/"value":\d+,"copies"/, '"copies"')
    .replace(/,?"(token|etag|dot|time|writtenAt|id)":"(\\.|[^"\\])*"/g, "")
    .replace(/"expiresIn":[\d.]+/g, "");
}

test("pipelined requests give the same responses and data as sequential ones", async (t) => {
  const { port } = await startTestNode(t);
  let run = 0;
  const property = fc.asyncProperty(fc.array(call, { minLength: 2, maxLength: 8 }), async (calls) => {
    run++;
    const last: Call[] = ["a", "b", "n", "r"].map((key) => ({ method: "GET", path: `/store/key?key=~${key}` }));
    const textsFor = (side: string): string[] => {
      const named = (text: string) => text.replaceAll("~", `${side}${run}`);
      const texts = calls.map(({ make, framing }, i) => {
        const { body, ...made } = make(`v${i}`);
        return bytesOf({ ...made, path: named(made.path), ...(body === undefined ? {} : { body: named(body) }) }, framing);
      });
      return [...texts, ...last.map((made) => bytesOf({ ...made, path: named(made.path) }, "declared"))];
    };
    const inTurn: string[] = [];
    for (const text of textsFor("p")) inTurn.push(...(await exchange(port, [text], 1)));
    const texts = textsFor("q");
    const pieces = [""];
    texts.forEach((text, i) => {
      const cuts = (calls[i]?.cuts ?? []).map((at) => Math.min(text.length, at < 0 ? text.length + at : at)).sort((a, b) => a - b);
      const parts = [0, ...cuts].map((from, at) => text.slice(from, cuts[at] ?? text.length));
      pieces[pieces.length - 1] += parts[0]!;
      pieces.push(...parts.slice(1));
    });
    const ahead = await exchange(port, pieces, texts.length);
    assert.deepEqual(
      ahead.map((answer) => comparable(answer).replaceAll(`q${run}`, "~")),
      inTurn.map((answer) => comparable(answer).replaceAll(`p${run}`, "~")),
    );
  });
  await holds(t, property, { numRuns: 60 });
});

test("pipelining works for a node mounted in another server", async (t) => {
  const node = await createNode({
    memory: true,
    address: "http://localhost:1/kv",
    log: { silent: true },
    createTicker: () => ({ stop: () => undefined }),
  });
  t.teardown(() => node.stop());
  const listener = getRequestListener(new Hono().route("/kv", node.app).fetch, { overrideGlobalObjects: false });
  const server = createServer((incoming, outgoing) => void listener(incoming, outgoing));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.teardown(() => server.close());
  const text = [1, 2, 3].map((value) => bytesOf({ method: "POST", path: "/kv/store", body: `{"key":"a","value":${value}}` }, "chunked"));
  const read = bytesOf({ method: "GET", path: "/kv/store/key?key=a" }, "declared");
  const pieces = [`${text[0]}${read}${text[1]!.slice(0, -1)}`, text[1]!.slice(-1) + text[2]! + read];
  const answers = await exchange((server.address() as AddressInfo).port, pieces, 5);
  t.deepEqual([answers[1], answers[4]], ['200 {"value":1}', '200 {"value":3}']);
});

/** A storage that counts its writes and can block them. */
function watchedStorage(isHeld = false) {
  const inner = createMemoryStorage();
  let release: () => void = () => undefined;
  const released = isHeld ? new Promise<void>((resolve) => (release = resolve)) : Promise.resolve();
  const watched = { batches: 0, release: () => release() };
  const storage: Storage = { ...inner, write: (batch) => (watched.batches++, released.then(() => inner.write(batch))) };
  return { storage, watched };
}

test("pipelined writes share a group commit, on every route", async (t) => {
  const { storage, watched } = watchedStorage();
  const { port } = await startTestNode(t, { storage });
  const writes = CALLS.map((make) => make("v")).filter(
    ({ method, path, body }) => method !== "GET" && path !== "/replicate" && (body?.length ?? 0) < 1_000,
  );
  for (const made of writes) {
    const text = bytesOf(made, "declared").replaceAll("~", "k");
    // The first request may wait for its route's module to load.
    await exchange(port, [text], 1);
    const before = watched.batches;
    await exchange(port, [text.repeat(100)], 100);
    t.true(watched.batches - before <= 30, `${made.method} ${made.path}: ${watched.batches - before} batches for 100 writes`);
  }
});

longTest("requests wait behind a slow write, for longer than headers may take to arrive, and all get a response", async (t) => {
  const { storage, watched } = watchedStorage(true);
  const { port } = await startTestNode(t, { storage, headersMs: 1_000 });
  const write = bytesOf({ method: "POST", path: "/store", body: '{"key":"a","value":1}' }, "declared");
  const read = bytesOf({ method: "GET", path: "/store/key?key=a" }, "declared");
  const before = watched.batches;
  let isReleased = false;
  const answers = exchange(port, [write + read.repeat(2_500)], 2_501).finally(() => t.true(isReleased));
  await until("the write to wait", () => watched.batches > before);
  await untilHeadersTimeOut(connect(port, "127.0.0.1"));
  isReleased = true;
  watched.release();
  t.deepEqual(new Set((await answers).slice(1)), new Set(['200 {"value":1}']));
});

/** A server without deadlines that responds with `bytes` bytes. `seen` counts the requests that have arrived, and lists those that started. */
async function startCounting(t: ExecutionContext, bytes: number) {
  const seen = { arrived: 0, started: [] as string[], sockets: [] as Socket[] };
  const app = appResponding((c) => (seen.started.push(c.req.path), respond(c, Buffer.alloc(bytes, "x"))));
  const server = createServer((incoming, outgoing) => (seen.arrived++, handleRequest(app, { incoming, outgoing, client: THIS_PROCESS })));
  server.on("connection", (socket) => seen.sockets.push(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.teardown(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  const sendUnread = (count: number): Socket => {
    const socket = connect(port, "127.0.0.1").on("error", () => undefined);
    t.teardown(() => socket.destroy());
    socket.write(readOf("/unread").repeat(count));
    return socket;
  };
  /** Each round trip gives the server turns in which it could read or start more. */
  const roundTrips = async (): Promise<void> => {
    for (let i = 0; i < 20; i++) await send(`http://127.0.0.1:${port}`, "HEAD", "/other");
  };
  return { port, seen, sendUnread, roundTrips };
}

function readOf(path: string): string {
  return bytesOf({ method: "GET", path }, "declared");
}

test.serial("a client that pipelines reads and reads nothing holds one response, and its socket is paused", async (t) => {
  const { seen, sendUnread, roundTrips } = await startCounting(t, 500_000);
  const socket = sendUnread(20_000);
  await once(socket, "readable");
  await roundTrips();
  const started = (): number => seen.started.filter((path) => path === "/unread").length;
  t.true(started() < 50, `${started()} responses were built; the system's buffers take about ten`);
  t.true(seen.arrived >= 1_000 && seen.arrived < 5_000, `${seen.arrived} requests were parsed`);
  socket.destroy();
  await until("the server has closed the connection", () => seen.sockets[0]!.destroyed);
  await roundTrips();
  t.true(started() < 50, "the queued requests of a closed connection do not run");
});

longTest("many connections cannot queue requests without limit, and a short pipeline is still served", async (t) => {
  const { port, seen, sendUnread } = await startCounting(t, 100_000);
  for (let i = 0; i < 35; i++) sendUnread(1_000);
  await until("a connection is closed", () => seen.sockets.some(({ destroyed }) => destroyed));
  t.is((await exchange(port, [readOf("/short").repeat(10)], 10)).length, 10);
  // The limit is the process's, so later tests need the queues to be empty.
  await Promise.all(seen.sockets.filter(({ destroyed }) => !destroyed).map((socket) => once(socket.destroy(), "close")));
});

longTest("pipelined reads of two connections take turns", async (t) => {
  const { port, seen } = await startCounting(t, 1);
  await Promise.all(["/a", "/b"].map((path) => exchange(port, [readOf(path).repeat(300)], 300)));
  t.true(...compared(seen.started.indexOf("/b"), "<", seen.started.lastIndexOf("/a")));
  t.true(...compared(seen.started.indexOf("/a"), "<", seen.started.lastIndexOf("/b")));
});
