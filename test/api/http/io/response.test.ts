/** Sending responses: whole, streamed, for HEAD, and to a client that disconnects. */
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { connect } from "node:net";
import test, { type ExecutionContext } from "ava";
import type { Bindings } from "../../../../lib/net/listener/app.ts";
import type { Handler } from "../../../../lib/api/http/io/context.ts";
import { json, respondWithStream } from "../../../../lib/api/http/io/response.ts";
import { send } from "../../../support/http.ts";
import { until } from "../../../support/nodes.ts";
import { appResponding, serveApp } from "../apps.ts";
import { satisfying } from "../../../support/explained.ts";

function serve(t: ExecutionContext, handle: Handler): Promise<string> {
  return serveApp(t, appResponding(handle));
}

/** A stream of `count` parts that records how it is consumed. */
function parts(count: number, bytes: number) {
  const seen = { made: 0, isCancelled: false };
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    if (seen.made++ < count) controller.enqueue(Buffer.alloc(bytes, "x"));
    else controller.close();
  };
  const stream = () => new ReadableStream<Uint8Array>({ pull, cancel: () => void (seen.isCancelled = true) }, { highWaterMark: 0 });
  return { seen, stream };
}

test("Content-Length counts bytes, is sent for HEAD too, and is absent without a body", async (t) => {
  const url = await serve(t, (c) => (c.req.path === "/none" ? c.body(null, 304, { etag: '"x"' }) : json(c, '"é"', 201)));
  const whole = await send(url, "GET", "/");
  t.deepEqual([whole.status, whole.text, whole.headers["content-length"]], [201, '"é"', "4"]);
  const head = await send(url, "HEAD", "/");
  t.deepEqual([head.status, head.text, head.headers["content-length"]], [201, "", "4"]);
  const none = await send(url, "GET", "/none");
  t.deepEqual([none.status, none.text, none.headers.etag], [304, "", '"x"']);
});

test("a stream arrives completely, is not read for HEAD, and is cancelled when the client disconnects", async (t) => {
  const few = parts(100, 100_000);
  const endless = parts(Infinity, 1_000_000);
  const url = await serve(t, (c) => respondWithStream(c, (c.req.path === "/few" ? few : endless).stream(), {}));
  t.is((await send(url, "GET", "/few")).bytes.length, 10_000_000);
  t.is((await send(url, "HEAD", "/")).text, "");
  t.is(endless.seen.made, 0);
  endless.seen.isCancelled = false;
  const outgoing = get(url, { agent: false });
  outgoing.on("error", () => undefined);
  const [incoming] = (await once(outgoing, "response")) as [IncomingMessage];
  await once(incoming, "data");
  incoming.destroy();
  await until("the stream is cancelled", () => endless.seen.isCancelled);
  t.true(endless.seen.made < 100, `${endless.seen.made} parts for a client that has read one`);
});

test("a failing stream aborts the connection, so the client sees that it is incomplete", async (t) => {
  const pull = (): never => {
    throw new Error("the disk is gone");
  };
  const url = await serve(t, (c) => respondWithStream(c, new ReadableStream<Uint8Array>({ pull }, { highWaterMark: 0 }), {}));
  await t.throwsAsync(send(url, "GET", "/"));
});

test("a client that keeps sending an unread body gets the response and is then disconnected", async (t) => {
  const url = await serve(t, (c) => json(c, '"no"', 404));
  const socket = connect(Number(new URL(url).port), "127.0.0.1");
  t.teardown(() => socket.destroy());
  socket.write("POST / HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000000\r\n\r\nx");
  let text = "";
  socket.on("data", (chunk: Buffer) => (text += chunk.toString()));
  await once(socket, "close");
  t.regex(text, /^HTTP\/1\.1 404 .*"no"$/s);
});

test("other servers get an equivalent Response object", async (t) => {
  const env = { incoming: { url: "/", socket: {} }, outgoing: {} } as Bindings;
  const toResponse = async (handle: Handler) => appResponding(handle).fetch(new Request("http://inside/"), env);
  const given = await toResponse((c) => json(c, '{"a":"é"}', 202));
  t.true(...satisfying(given, (reply) => reply instanceof Response));
  t.deepEqual([given.status, given.headers.get("content-length"), await given.text()], [202, "10", '{"a":"é"}']);
  t.is((await toResponse((c) => c.body(null, 204))).body, null);
});
