/**
 * Multi-page responses over real sockets. Pages are delivered one at a time, and after any failure the next page is requested separately.
 */
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { pagesOf } from "../../../lib/api/http/peer/pages.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { encodeFrame, FRAME_BYTES_MAX } from "../../../lib/core/wire/frame.ts";
import type { Message, RepairAnswer, RepairRequest } from "../../../lib/core/wire/message.ts";
import { framePartSteps, PAGES_FOLLOW, pagePartSteps, canStream } from "../../../lib/core/wire/pages.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { atOnce } from "../../../lib/core/steps.ts";
import { createHttpTransport, type HttpTransport } from "../../../lib/net/transport/http.ts";
import { START_MS } from "../../support/deterministic.ts";
import { longTest } from "../../support/long.ts";
import { until } from "../../support/nodes.ts";
import { PATIENCE_MS } from "../../support/patience.ts";
import { serveDuring } from "../../support/ports.ts";
import { json, openTestStore } from "../../support/stores.ts";
import { read } from "../../support/world.ts";
import { answerRequest } from "../../support/repair-answer.ts";

const KEYS = 40;

interface Bench {
  readonly store: Store;
  readonly transport: HttpTransport;
  readonly url: string;
  /** Sends a request and resolves with its reply, or with the reason for its failure. */
  readonly ask: (seen: Context, goesOn: boolean) => Promise<RepairAnswer | string>;
  readonly reports: readonly (RepairAnswer | string)[];
  /** The requests received and the connections opened. */
  readonly counts: { requests: number; connections: number };
}

type Respond = (outgoing: ServerResponse, request: RepairRequest, first: RepairAnswer, incoming: IncomingMessage) => void;

/** A peer that holds some keys and returns them in pages of four. `respond` controls how it sends them. */
async function createBench(t: ExecutionContext, respond: Respond, timeoutMs = PATIENCE_MS): Promise<Bench> {
  const { store } = await openTestStore("b");
  for (let n = 0; n < KEYS; n++) store.put(`k${n}`, json(`${n}`), START_MS);
  const counts = { requests: 0, connections: 0 };
  const server = createServer((incoming, outgoing) => {
    counts.requests++;
    const chunks: Buffer[] = [];
    incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
    incoming.on("end", () => {
      const request = read<RepairRequest>(Buffer.concat(chunks));
      respond(outgoing, request, answerRequest(store, request), incoming);
    });
  });
  server.on("connection", () => void counts.connections++);
  const url = `http://localhost:${await serveDuring(t, server)}`;
  const transport = createHttpTransport({ address: "http://localhost:1", timeoutMs });
  t.teardown(() => transport.close());
  const reports: (RepairAnswer | string)[] = [];
  transport.attach({
    receive: (_from, message: Message) => void reports.push(message as RepairAnswer),
    unreachable: (_to, why) => void reports.push(why),
    sendToBasePeer: () => void reports.push("base"),
  });
  let exchange = 0;
  const ask = async (seen: Context, goesOn: boolean): Promise<RepairAnswer | string> => {
    const before = reports.length;
    const goesOnFrom = goesOn ? exchange : undefined;
    transport.send(url, {
      kind: "repair-request",
      exchange: ++exchange,
      seen: seen.clone(),
      bytesMax: 200,
      count: 0,
      cells: 0,
      continuesFrom: goesOnFrom,
    });
    await until("a report", () => reports.length > before);
    return reports[before]!;
  };
  return { store, transport, url, ask, reports, counts };
}

/** Streams the pages like a real node. */
function inPages(outgoing: ServerResponse, request: RepairRequest, first: RepairAnswer, store: Store): void {
  if (!canStream(request, first)) return void outgoing.end(encodeFrame(first));
  outgoing.writeHead(200, PAGES_FOLLOW);
  const pages = pagesOf(
    request,
    first,
    (next) => Promise.resolve(answerRequest(store, next)),
    () => undefined,
  );
  void (async () => {
    for await (const part of pages as unknown as AsyncIterable<Uint8Array>) outgoing.write(part);
    outgoing.end();
  })();
}

/** Requests pages until the last one. Returns the entries and each page's role in its stream. */
async function pullAll(
  { ask }: Bench,
  seen = new Context(),
): Promise<{ keys: string[]; parts: (string | undefined)[]; last: RepairAnswer }> {
  const keys: string[] = [];
  const parts: (string | undefined)[] = [];
  for (let goesOn = false; ; goesOn = true) {
    const answer = await ask(seen, goesOn);
    if (typeof answer === "string") throw new Error(answer);
    keys.push(...answer.entries.map(({ key }) => key));
    parts.push(answer.part?.is);
    if (!answer.more) return { keys, parts, last: answer };
    seen.join(answer.covered);
  }
}

const ALL = Array.from({ length: KEYS }, (_, n) => `k${n}`);

test("one request returns all pages, and its connection is reused", async (t) => {
  const wishes: (string | undefined)[] = [];
  const bench: Bench = await createBench(t, (outgoing, request, first, { headers }) => {
    wishes.push(headers.prefer as string | undefined);
    inPages(outgoing, request, first, bench.store);
  });
  const { keys, parts } = await pullAll(bench);
  t.deepEqual(keys, ALL);
  t.deepEqual([parts[0], new Set(parts.slice(1, -1)), parts.at(-1)], ["first", new Set(["page"]), "last"]);
  t.is(bench.counts.requests, 1);
  // The connection is free a few turns of the event loop later. One long sleep can pass in a single turn.
  for (let turn = 0; turn < 10; turn++) await sleep(5);
  t.deepEqual((await pullAll(bench)).keys, ALL);
  t.deepEqual(bench.counts, { requests: 2, connections: 1 });
  t.deepEqual(wishes, ["pages", "pages"]);
});

test("a peer without streaming gets one request per page", async (t) => {
  const bench = await createBench(t, (outgoing, _request, first) => outgoing.end(encodeFrame(first)));
  const { keys, parts } = await pullAll(bench);
  t.deepEqual(keys, ALL);
  t.deepEqual(new Set(parts), new Set([undefined]));
  t.is(bench.counts.requests, parts.length);
});

test("if the connection breaks within a page, that page is requested again and nothing arrives twice", async (t) => {
  const bench: Bench = await createBench(t, (outgoing, request, first) => {
    if (bench.counts.requests > 1) return inPages(outgoing, request, first, bench.store);
    outgoing.writeHead(200, PAGES_FOLLOW);
    outgoing.write(atOnce(framePartSteps(first)));
    const next = answerRequest(bench.store, { ...request, seen: first.covered });
    outgoing.write(atOnce(pagePartSteps(next.entries)).subarray(0, 50), () => setTimeout(() => outgoing.destroy(), 20));
  });
  t.deepEqual((await pullAll(bench)).keys, ALL);
  t.is(bench.counts.requests, 2);
});

// Before 7.30.5, undici threw an uncaught assertion here.
test("a proxy that closes its connection while pages are unread ends only that stream", async (t) => {
  let isClosed = false;
  const bench: Bench = await createBench(t, (outgoing, request, first) => {
    if (bench.counts.requests > 1) return inPages(outgoing, request, first, bench.store);
    const headers = Object.entries({ ...PAGES_FOLLOW, connection: "close" }).map(([name, value]) => `${name}: ${value}\r\n`);
    const socket = outgoing.socket!.once("close", () => (isClosed = true));
    socket.write(Buffer.concat([Buffer.from(`HTTP/1.1 200 OK\r\n${headers.join("")}\r\n`), atOnce(framePartSteps(first))]));
    void until("the first page is read", () => firstPage).then(() => socket.end(Buffer.alloc(65_536)));
  });
  let firstPage: unknown = undefined;
  firstPage = await bench.ask(new Context(), false);
  await until("the connection has closed", () => isClosed);
  t.deepEqual((await pullAll(bench)).keys, ALL);
});

test("a damaged, oversized or unexpected part is discarded, and the page is requested again", async (t) => {
  const flipped = atOnce(pagePartSteps([{ key: "no", record: Buffer.from("x"), gone: [] }]));
  flipped[6]! ^= 1;
  const long = Buffer.alloc(100);
  long.writeUInt32LE(2 * (FRAME_BYTES_MAX + 1) + 1);
  const ack = atOnce(framePartSteps({ kind: "push-ack", exchange: 1, accepted: true }));
  for (const bad of [flipped, long, ack, Buffer.alloc(100)]) {
    const bench: Bench = await createBench(t, (outgoing, request, first) => {
      if (bench.counts.requests > 1) return inPages(outgoing, request, first, bench.store);
      outgoing.writeHead(200, PAGES_FOLLOW);
      outgoing.write(atOnce(framePartSteps(first)));
      outgoing.write(bad);
    });
    t.deepEqual((await pullAll(bench)).keys, ALL);
    t.is(bench.counts.requests, 2);
  }
});

test("an unreadable first part is reported as an unreadable response", async (t) => {
  const bench = await createBench(t, (outgoing) => outgoing.writeHead(200, PAGES_FOLLOW).end("what is this?"));
  t.is(await bench.ask(new Context(), false), "its answer cannot be read");
});

test("a new repair request gets a new response and closes the old stream", async (t) => {
  let closed = 0;
  const bench: Bench = await createBench(t, (outgoing, request, first) => {
    outgoing.on("close", () => void closed++);
    outgoing.writeHead(200, PAGES_FOLLOW);
    outgoing.write(atOnce(framePartSteps(first)));
    t.true(request.seen.isEmpty);
  });
  for (let i = 1; i <= 3; i++) {
    const answer = await bench.ask(new Context(), false);
    t.is(typeof answer === "string" ? answer : answer.entries[0]?.key, "k0");
    await until("the stream to close", () => closed >= i - 1);
    t.deepEqual([bench.counts.requests, closed], [i, i - 1]);
  }
});

longTest("a stream is closed when its pages are not requested or do not arrive", async (t) => {
  let closed = 0;
  const bench: Bench = await createBench(
    t,
    (outgoing, request, first) => {
      if (bench.counts.requests === 3) return inPages(outgoing, request, first, bench.store);
      outgoing.on("close", () => void closed++);
      outgoing.writeHead(200, PAGES_FOLLOW);
      outgoing.write(atOnce(framePartSteps(first)));
    },
    5_000,
  );
  await bench.ask(new Context(), false);
  await until("the stream to close", () => closed > 0);
  t.is(closed, 1, "the stream is closed when no page is requested");
  const first = await bench.ask(new Context(), false);
  t.not(typeof first, "string");
  const second = await bench.ask((first as RepairAnswer).covered, true);
  t.deepEqual([bench.counts.requests, closed], [3, 2], "the page is requested again after the timeout");
  t.is((second as RepairAnswer).part?.is, "first");
});

test("a slow first page does not make the peer unreachable, and a smaller request succeeds", async (t) => {
  const bench: Bench = await createBench(t, (outgoing, request, first) => {
    if (bench.counts.requests > 1) return inPages(outgoing, request, first, bench.store);
    outgoing.writeHead(200, PAGES_FOLLOW).flushHeaders();
  });
  const slow = bench.ask(new Context(), false);
  await until("the request", () => bench.counts.requests > 0);
  await sleep(100);
  const answers = await Promise.all([slow, bench.ask(new Context(), false)]);
  for (const answer of answers) t.is(typeof answer === "string" ? answer : answer.exchange, 2);
});

test("the pages of a late response are not mistaken for those of the current one", async (t) => {
  let late: (() => void) | undefined;
  const bench: Bench = await createBench(t, (outgoing, request, first) => {
    const respond = () => inPages(outgoing, request, first, bench.store);
    if (bench.counts.requests === 1) late = respond;
    else respond();
  });
  const first = bench.ask(new Context(), false);
  await until("the request", () => late);
  const second = await bench.ask(new Context(), false);
  await first;
  late?.();
  await until("the late response", () => bench.reports.length === 2);
  const third = (await bench.ask((second as RepairAnswer).covered, true)) as RepairAnswer;
  t.deepEqual([bench.counts.requests, third.part?.is], [3, "first"]);
});

test("an error response is read to its end, regardless of its headers", async (t) => {
  const bench = await createBench(t, (outgoing) => outgoing.writeHead(500, PAGES_FOLLOW).end('{"error":"no"}'));
  t.is(await bench.ask(new Context(), false), "it answered 500: no");
});
