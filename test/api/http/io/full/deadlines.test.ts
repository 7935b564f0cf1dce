/** The periodic check ends requests that make no progress, and no others. */
import { once } from "node:events";
import { createServer, get, request as ask, type RequestListener, type ServerResponse } from "node:http";
import { connect, type AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { respond } from "../../../../../lib/api/http/io/response.ts";
import { THIS_PROCESS } from "../../../../../lib/core/interface/requester.ts";
import { handleRequest } from "../../../../../lib/net/listener/adapter.ts";
import { Connections } from "../../../../../lib/net/listener/connections.ts";
import { createDeadlines } from "../../../../../lib/net/listener/deadlines.ts";
import { send } from "../../../../support/http.ts";
import { until } from "../../../../support/nodes.ts";
import { appResponding } from "../../apps.ts";

async function start(t: ExecutionContext, handler: RequestListener, limitMs = 1_000): Promise<string> {
  return (await startWith(t, handler, limitMs)).url;
}

interface Started {
  readonly url: string;
  readonly port: number;
  readonly connections: Connections;
}

async function startWith(t: ExecutionContext, handler: RequestListener, limitMs: number): Promise<Started> {
  const server = createServer();
  const deadlines = createDeadlines(limitMs);
  const connections = new Connections(server, deadlines);
  server.on("request", (incoming, outgoing) => {
    connections.watch(outgoing);
    handler(incoming, outgoing);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.teardown(() => {
    deadlines.stop();
    server.closeAllConnections();
    server.close();
  });
  const { port } = server.address() as AddressInfo;
  return { url: `http://127.0.0.1:${port}`, port, connections };
}

/** Pipelines the requests, and returns the received text once all responses have arrived or the connection has ended. */
async function sendPipelined(port: number, targets: readonly string[]): Promise<string> {
  const socket = connect(port, "127.0.0.1");
  socket.write(targets.map((target) => `GET ${target} HTTP/1.1\r\nhost: localhost\r\n\r\n`).join(""));
  let text = "";
  for await (const chunk of socket) {
    text += String(chunk);
    if (text.split("HTTP/1.1 200").length > targets.length) break;
  }
  return text;
}

for (const [when, leavesAt] of [
  ["before its requests came", undefined],
  ["between its two requests and their answers", "/2"],
] as const) {
  test(`all pipelined requests get a response when the shutdown begins ${when}`, async (t) => {
    const { port, url, connections } = await startWith(
      t,
      (incoming, outgoing) => {
        if (incoming.url === leavesAt) connections.beginShutdown();
        setTimeout(() => outgoing.end(`answer to ${incoming.url}`), 50);
      },
      5_000,
    );
    if (leavesAt === undefined) connections.beginShutdown();
    const text = await sendPipelined(port, ["/1", "/2"]);
    t.regex(text, /answer to \/1.*answer to \/2/s);
    const { headers } = await send(url, "GET", "/");
    t.is(headers.connection, "close");
  });
}

test("a handler that never responds results in 503", async (t) => {
  const url = await start(t, () => undefined);
  const { status, json, headers } = await send(url, "GET", "/");
  t.deepEqual([status, headers.connection], [503, "close"]);
  t.regex((json as { error: string }).error, /took too long/);
});

test("a write whose handler never responds has an unknown outcome, and a read or a peer's request does not", async (t) => {
  const url = await start(t, (incoming) => incoming.resume());
  const [write, ...others] = await Promise.all(["/v1/batch", "/v1/read", "/peer/ring/forward"].map((path) => send(url, "POST", path)));
  t.like(write, { status: 504, json: { type: "/docs#unknown-outcome" } });
  for (const { headers } of [write!, ...others]) t.is(headers["retry-after"], undefined);
  for (const { status } of others) t.is(status, 503);
});

test("a large body gives its handler more time", async (t) => {
  let outgoing: ServerResponse | undefined;
  const url = await start(t, (incoming, response) => {
    if (incoming.url === "/large") incoming.resume().on("end", () => (outgoing = response));
  });
  const large = fetch(`${url}/large`, { method: "POST", body: Buffer.alloc(4 << 20) });
  await until("the body has arrived", () => outgoing !== undefined);
  t.is((await send(url, "GET", "/small")).status, 503);
  outgoing?.end();
  t.is((await large).status, 200);
});

test("a handler that responds after its timeout is harmless", async (t) => {
  let late: (() => void) | undefined;
  const url = await start(t, (incoming, outgoing) => {
    if (incoming.url === "/hang") late = () => void outgoing.writeHead(200, { "x-late": "1" }).end("late");
    else outgoing.end("fine");
  });
  t.is((await send(url, "GET", "/hang")).status, 503);
  late?.();
  await sleep(50);
  t.is((await send(url, "GET", "/")).text, "fine");
});

test("a response that makes progress is never aborted", async (t) => {
  const url = await start(t, (_incoming, outgoing) => {
    let left = 12;
    const timer = setInterval(() => {
      outgoing.write("x");
      if (--left > 0) return;
      clearInterval(timer);
      outgoing.end();
    }, 300);
  });
  t.is((await send(url, "GET", "/")).text.length, 12);
});

test("a slow reader of a large, unstreamed response is not disconnected", async (t) => {
  const bytes = 24 * 1024 * 1024;
  const app = appResponding((c) => respond(c, Buffer.alloc(bytes)));
  const url = await start(t, (incoming, outgoing) => handleRequest(app, { incoming, outgoing, client: THIS_PROCESS }));
  let received = 0;
  let pauses = 0;
  await new Promise<void>((resolve, reject) => {
    const request = get(url, { agent: false }, (incoming) => {
      incoming.on("data", (chunk: Buffer) => {
        received += chunk.length;
        if (received < (pauses + 1) * 3 * 1024 * 1024) return;
        pauses++;
        incoming.pause();
        setTimeout(() => incoming.resume(), 700);
      });
      incoming.on("end", resolve).on("error", reject);
    });
    request.on("error", reject);
  });
  t.deepEqual([received, pauses], [bytes, 8]);
});

test("the handler's timeout starts when a slow request has arrived", async (t) => {
  const url = await start(t, (incoming, outgoing) => {
    incoming.on("end", () => outgoing.end("all here")).resume();
  });
  const reply = new Promise<string>((resolve, reject) => {
    const sending = ask(url, { method: "POST", agent: false }, (incoming) => {
      incoming.setEncoding("utf8").once("data", resolve);
    });
    sending.on("error", reject);
    let left = 16;
    const timer = setInterval(() => {
      sending.write("x".repeat(1_000));
      if (--left > 0) return;
      clearInterval(timer);
      sending.end();
    }, 250);
  });
  t.is(await reply, "all here");
});

test("a client that stops reading is disconnected", async (t) => {
  let cut: () => void;
  const closed = new Promise<void>((resolve) => (cut = resolve));
  const url = await start(t, (_incoming, outgoing) => {
    const pump = (): void => {
      while (outgoing.write(Buffer.alloc(65_536)));
    };
    outgoing.on("drain", pump).on("close", () => cut());
    pump();
  });
  const request = get(url, { agent: false }, (incoming) => void incoming.pause());
  request.on("error", () => undefined);
  t.teardown(() => request.destroy());
  await closed;
  t.false(request.destroyed, "the server closed the connection");
});

test("a client that stops reading a pipelined response is disconnected", async (t) => {
  const app = appResponding((c) => respond(c, c.req.path === "/small" ? "small" : Buffer.alloc(24 * 1024 * 1024)));
  const { port, connections } = await startWith(
    t,
    (incoming, outgoing) => handleRequest(app, { incoming, outgoing, client: THIS_PROCESS }),
    1_000,
  );
  const socket = connect(port, "127.0.0.1").on("error", () => undefined);
  t.teardown(() => socket.destroy());
  socket.write(["/small", "/large"].map((path) => `GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`).join(""));
  await once(socket, "readable");
  t.is(connections.open.size, 1);
  await until("the server has closed the connection", () => connections.open.size === 0);
});
