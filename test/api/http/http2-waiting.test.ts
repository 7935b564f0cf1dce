/** HTTP/2 requests and gRPC calls beyond `--max-clients` wait for a slot. They are refused only if they take too much memory or none ends. */
import { constants } from "node:http2";
import test, { type ExecutionContext } from "ava";
import { respond } from "../../../lib/api/http/io/response.ts";
import { Capacity } from "../../../lib/net/listener/capacity.ts";
import { WAITING } from "../../../lib/net/listener/http2/waiting.ts";
import { listenHttp } from "../../../lib/net/listener/server.ts";
import { connectHttp2 } from "../../support/http2.ts";
import { longTest } from "../../support/long.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { grpcClient } from "../grpc/support.ts";
import { appResponding } from "./apps.ts";

const times = <T>(count: number, make: (n: number) => T): T[] => Array.from({ length: count }, (_, n) => make(n));

/** A server with one slot. A request for /hold/NAME keeps that slot until the test calls `release`. */
async function serveOneSlot(t: ExecutionContext) {
  const server = await listenHttp({ hostname: "127.0.0.1", port: 0, capacity: new Capacity(1) });
  t.teardown(() => server.close(0));
  const started: string[] = [];
  const holders: (() => void)[] = [];
  server.serve(
    appResponding(async (c) => {
      const { path } = c.req;
      if (path !== "/ping") started.push(path);
      // Like a watch, it has no deadline.
      c.env.outgoing.mayPause = true;
      if (path.startsWith("/hold/")) await new Promise<void>((resolve) => holders.push(resolve));
      return respond(c, path);
    }),
  );
  const client = await connectHttp2(t, server.url);
  const held = client.request("GET", "/hold/first");
  await until("the slot is taken", () => holders.length === 1);
  return { ...client, held, started, slots: server.capacity.slots.http2Requests, release: () => holders.shift()!() };
}

test("waiting requests start in order, a cancelled one never, and a health check does not wait", async (t) => {
  const { request, open, held, started, slots, release } = await serveOneSlot(t);
  const early = request("GET", "/early");
  const cancelled = open("GET", "/cancelled").on("error", () => undefined);
  const late = request("GET", "/late");
  t.is((await request("GET", "/ping")).status, 200);
  cancelled.close(constants.NGHTTP2_CANCEL);
  await request("GET", "/ping");
  await request("GET", "/ping");
  t.deepEqual(started, ["/hold/first"]);
  release();
  await Promise.all([held, early, late]);
  t.deepEqual(started, ["/hold/first", "/early", "/late"]);
  await until("the slot is free", () => slots.open === 0);
  t.is(slots.view().refused, 0);
});

for (const { bytes, tooMany, fitting } of [
  { bytes: 10_000, tooMany: 90, fitting: 25 },
  { bytes: 300_000, tooMany: 20, fitting: 3 },
]) {
  test.serial(`with bodies of ${bytes} bytes, requests beyond the memory for waiting are refused and never start`, async (t) => {
    const { bytesMax } = WAITING;
    WAITING.bytesMax = 1024 * 1024;
    t.teardown(() => Object.assign(WAITING, { bytesMax }));
    const { request, held, started, release } = await serveOneSlot(t);
    const upload = (n: number) => request("PUT", `/upload/${n}`, { body: Buffer.alloc(bytes) });
    const uploads = times(tooMany, upload);
    const first = await Promise.race(uploads);
    t.deepEqual([first.status, first.headers["retry-after"]], [503, "1"]);
    release();
    await held;
    const served = (await Promise.all(uploads)).filter(({ status }) => status === 200).map(({ text }) => text);
    t.not(served.length, 0);
    t.deepEqual(started.slice(1), served);

    // The memory has been returned.
    const heldAgain = request("GET", "/hold/again");
    await until("the slot is taken again", () => started.includes("/hold/again"));
    const again = times(fitting, upload);
    await request("GET", "/ping");
    release();
    t.deepEqual(new Set((await Promise.all([heldAgain, ...again])).map(({ status }) => status)), new Set([200]));
  });
}

longTest("if no slot becomes free, a waiting write gets 503, and never starts", async (t) => {
  const { request, held, started, release } = await serveOneSlot(t);
  const refused = await request("PUT", "/v1/kv/k", { body: "1" });
  t.deepEqual([refused.status, refused.headers["retry-after"]], [503, "1"]);
  t.regex(refused.text, /--max-clients/);
  release();
  await held;
  await request("GET", "/next");
  t.deepEqual(started, ["/hold/first", "/next"]);
});

test("a node stores all of many more concurrent HTTP/2 writes and gRPC calls than --max-clients", async (t) => {
  const node = await startTestNode(t, { clientsMax: 4 });
  const { request } = await connectHttp2(t, node.url);
  const { call } = grpcClient(t, node.port, "kvstore.proto", "kvstore.KvStore");
  const [responses, replies] = await Promise.all([
    Promise.all(times(150, (n) => request("PUT", `/v1/kv/h${n}`, { body: `v${n}` }))),
    Promise.all(times(150, (n) => call("Put", { key: `g${n}`, value: `v${n}` }))),
  ]);
  t.deepEqual(new Set(responses.map(({ status }) => status)), new Set([200]));
  t.deepEqual(new Set(replies.map(({ success }) => success)), new Set([true]));
  const stored = await Promise.all(times(150, (n) => request("GET", `/v1/kv/h${n}`)));
  t.deepEqual(
    stored.map(({ text }) => text),
    times(150, (n) => `v${n}`),
  );
});
