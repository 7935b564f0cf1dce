/** Failover, timeouts and cancellation. Reads move to the next node; writes do so only if they certainly were not applied. */
import { once } from "node:events";
import type { RequestListener } from "node:http";
import { constants, createServer as createHttp2Server } from "node:http2";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { fetch as undiciFetch, H2CClient } from "undici";
import { ClientError } from "../../../lib/client/sdk/connect.ts";
import { createNodes } from "../../../lib/client/sdk/nodes.ts";
import { startWithPrimary } from "../../server/primary/support.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { CLOSED_URL, OTHER_CLOSED_URL, problem, startStub } from "./support.ts";
import { everyOf } from "../../support/explained.ts";

/** Wraps a request handler and counts its requests. */
const counting = (counts: { requests: number }, listener: RequestListener): RequestListener => {
  return (incoming, outgoing) => {
    incoming.resume().on("end", () => {
      counts.requests++;
      listener(incoming, outgoing);
    });
  };
};

const fine: RequestListener = (incoming, outgoing) => {
  outgoing.writeHead(200, { "content-type": "application/json", "concord-token": "abc" });
  outgoing.end(incoming.method === "GET" ? "1" : '{"key":"k","copies":1,"token":"abc","etag":"x","results":[]}');
};

/** Two stubs that count their requests. The first answers with `listener`, and the second works. */
async function startPair(t: ExecutionContext, listener: RequestListener) {
  const [first, second] = [{ requests: 0 }, { requests: 0 }];
  return { first, second, nodes: [await startStub(t, counting(first, listener)), await startStub(t, counting(second, fine))] };
}

test("when a node is down, reads and writes move to the next node and stay there", async (t) => {
  const second = await startTestNode(t);
  const store = connect({ nodes: [CLOSED_URL, second.url] });
  await store.put("k", 1);
  t.is(await store.get("k"), 1);
  t.true(await store.delete("k"));
  const alone = connect(CLOSED_URL);
  const error = await t.throwsAsync(alone.put("k", 1), { instanceOf: ClientError, code: "unreachable" });
  t.like(error, { node: CLOSED_URL, mayBeStored: false });
  const none = connect({ nodes: [CLOSED_URL, OTHER_CLOSED_URL] });
  const all = await t.throwsAsync(none.put("k", 1), { instanceOf: ClientError, code: "unreachable" });
  t.regex(all.message, /^the request failed on all 2 nodes; last error: no node answers at/);
  t.is((all.cause as AggregateError).errors.length, 2);
});

const failures: [name: string, listener: RequestListener, isWriteRepeated: boolean][] = [
  ["breaks", (incoming) => incoming.socket.destroy(), false],
  ["breaks in its answer", (incoming, outgoing) => void outgoing.writeHead(200).write("1", () => incoming.socket.destroy()), false],
  ["says nothing", () => undefined, false],
  ["is overloaded", (_, outgoing) => void outgoing.writeHead(503).end(problem("overloaded", 503)), true],
  ["is stopping", (_, outgoing) => void outgoing.writeHead(503).end(problem("stopping", 503)), true],
  ["does not know the token yet", (_, outgoing) => void outgoing.writeHead(401).end('{"error":"a token is needed"}'), true],
  ["has a full disk", (_, outgoing) => void outgoing.writeHead(507).end(problem("disk-full", 507)), false],
  ["has a failed storage", (_, outgoing) => void outgoing.writeHead(503).end(problem("storage-failed", 503)), false],
  ["finds too few others", (_, outgoing) => void outgoing.writeHead(503).end(problem("too-few-copies", 503)), false],
  ["is no node", (_, outgoing) => void outgoing.writeHead(200).end("<html>"), false],
];

for (const [name, listener, isWriteRepeated] of failures) {
  test(`a node that ${name}: a read fails over, and a write ${isWriteRepeated ? "does too" : "does not"}`, async (t) => {
    const { nodes, second } = await startPair(t, listener);
    const connected = () => connect({ nodes, timeoutMs: name === "says nothing" ? 2_000 : 20_000 });
    if (name !== "is no node") t.is(await connected().get("k"), 1);
    const earlier = { ...second };
    if (isWriteRepeated) {
      await connected().put("k", 1);
      await connected().batch([{ op: "put", key: "k", value: 1 }]);
      t.is(second.requests, earlier.requests + 2);
    } else {
      const store = connected();
      const error = await t.throwsAsync(store.batch([{ op: "put", key: "k", value: 1 }]), { instanceOf: ClientError });
      if (name !== "is no node") t.true(error.mayBeStored);
      t.is(second.requests, earlier.requests, "the second node received no request");
    }
    const waiting = await t.throwsAsync(connected().put("k", 1, { copies: 2 }), { instanceOf: ClientError }).catch(() => undefined);
    if (isWriteRepeated) t.true(waiting?.mayBeStored, "a write that waits for copies may have been stored");
  });
}

test("a delete with a token is retried, because it is idempotent", async (t) => {
  const { nodes, first, second } = await startPair(t, (incoming) => incoming.socket.destroy());
  t.true(await connect({ nodes }).delete("k", { token: "abc" }));
  t.deepEqual([first.requests, second.requests], [1, 1]);
  await t.throwsAsync(connect({ nodes }).delete("k"), { code: "unreachable" });
  await t.throwsAsync(connect({ nodes }).delete("k", { token: "abc", ifMatch: '"x"' }), { code: "unreachable" });
  t.is(second.requests, 1);
});

test("errors that every node would return do not cause a failover", async (t) => {
  const refuse: RequestListener = (_, outgoing) => void outgoing.writeHead(412).end(problem("condition-failed", 412));
  const { nodes, first, second } = await startPair(t, refuse);
  await t.throwsAsync(connect({ nodes }).get("k"), { code: "condition-failed" });
  t.deepEqual([first.requests, second.requests], [1, 0]);
});

test("after a failed write, the next call starts on another node", async (t) => {
  const { nodes, first, second } = await startPair(t, (incoming) => incoming.socket.destroy());
  const store = connect({ nodes });
  await t.throwsAsync(store.put("k", 1), { code: "unreachable" });
  await store.put("k", 1);
  t.deepEqual([first.requests, second.requests], [1, 1]);
});

test("after a keep-alive connection to the only node is closed, a read is retried but a write is not", async (t) => {
  const counts = { requests: 0 };
  const used = new WeakSet<object>();
  const listener: RequestListener = (incoming, outgoing) => {
    // Close the connection on its second request.
    if (used.has(incoming.socket)) incoming.socket.destroy();
    else fine(incoming, outgoing);
    used.add(incoming.socket);
  };
  const store = connect(await startStub(t, counting(counts, listener)));
  t.is(await store.get("k"), 1);
  await sleep(100);
  t.is(await store.get("k"), 1);
  t.is(counts.requests, 3);
  await sleep(100);
  const error = await t.throwsAsync(store.put("k", 2), { instanceOf: ClientError, code: "unreachable" });
  t.true(error.mayBeStored);
});

test("a signal cancels a call with its reason, on any node", async (t) => {
  const silent = await startStub(t, () => undefined);
  const store = connect({ nodes: [silent, silent] });
  const controller = new AbortController();
  const reason = new Error("no longer wanted");
  const get = t.throwsAsync(store.get("k", { signal: controller.signal }));
  const put = t.throwsAsync(store.put("k", 1, { signal: controller.signal }));
  await sleep(50);
  controller.abort(reason);
  t.is(await get, reason);
  t.is(await put, reason);
  t.is(await t.throwsAsync(store.get("k", { signal: controller.signal })), reason);
  const list = store.list({ signal: controller.signal })[Symbol.asyncIterator]();
  t.is(await t.throwsAsync(async () => list.next()), reason);
  t.is(await store.get("k", { signal: AbortSignal.timeout(20) }).catch(({ name }: Error) => name), "TimeoutError");
});

test("calls return to the nearest node once it is healthy, and not before", async (t) => {
  let [isUp, isReady] = [false, false];
  const near = await startStub(t, (incoming, outgoing) => {
    if (!isUp) incoming.socket.destroy();
    else if (incoming.url === "/status") outgoing.end(JSON.stringify({ ready: isReady, peers: [{ status: "alive" }] }));
    else outgoing.end("near");
  });
  const far = await startStub(t, (_, outgoing) => void outgoing.end("far"));
  const transport = { fetch: (input: string, init: RequestInit) => fetch(input, init), token: undefined, timeoutMs: 60_000 };
  const nodes = createNodes([near, far], transport, undefined, 0);
  const request = async (): Promise<string> => {
    const { bytes } = await nodes.request({ kind: "read", request: { method: "GET", path: "/", accepted: [200] } });
    return new TextDecoder().decode(bytes);
  };
  t.is(await request(), "far");
  isUp = true;
  for (let i = 0; i < 5; i++) t.is(await request(), "far", "the nearest node is not ready yet");
  isReady = true;
  await until("the nearest node is used again", async () => (await request()) === "near");
  t.is(await request(), "near");
});

test("the client goes straight to a primary that it was not given, follows a handover, and outlives a stop", async (t) => {
  const [first, listed, next] = await startWithPrimary(t, 3);
  let askedPort = 0;
  const noting = (input: string, init: RequestInit): Promise<Response> => {
    if (/\/v1\/(kv|batch|read)/.test(input)) askedPort = Number(new URL(input).port);
    return fetch(input, init);
  };
  const store = connect({ nodes: [listed.url], fetch: noting });
  let count = 0;
  const incrementsAt = async ({ port }: { readonly port: number }): Promise<boolean> => {
    t.like(await store.increment("n", 1), { value: ++count });
    return askedPort === port;
  };
  await until("batches to go to the primary", async () => (await store.putMany([{ key: "a", value: 1 }]), askedPort === first.port));
  t.true(await incrementsAt(first));
  t.like(await store.status(), { name: listed.name });

  t.is((await fetch(`${listed.url}/v1/primary?to=${next!.name}`, { method: "POST" })).status, 200);
  await until("the client to follow", () => incrementsAt(next!));
  await next!.stop();
  t.is(await store.get("n"), count);
  await incrementsAt(listed);
});

test("an error of fetch that is not the network's passes unchanged, and no other node is tried", async (t) => {
  const signal = Object.assign(new Error("this page is dynamic"), { digest: "DYNAMIC_SERVER_USAGE" });
  const asked: string[] = [];
  const store = connect({ nodes: [CLOSED_URL, OTHER_CLOSED_URL], fetch: (url) => (asked.push(url), Promise.reject(signal)) });
  await t.throwsAsync(store.get("k"), { is: signal });
  await t.throwsAsync(store.put("k", 1), { is: signal });
  await t.throwsAsync(store.watch({ prefix: "" }).opened, { is: signal });
  t.true(...everyOf(asked, (url) => url.startsWith(CLOSED_URL)));
});

test("a write fails over after Deno's error for a refused connection, but not after that for a broken one", async (t) => {
  const { nodes, second } = await startPair(t, fine);
  const putAfter = (step: string) => {
    const error = new TypeError("fetch failed", { cause: new Error(`error sending request for url (${nodes[0]}/): client error ${step}`) });
    return connect({ nodes, fetch: (url, init) => (url.startsWith(`${nodes[0]}/`) ? Promise.reject(error) : fetch(url, init)) }).put(
      "k",
      1,
    );
  };
  t.like(await t.throwsAsync(putAfter("(SendRequest): connection closed before message completed")), { mayBeStored: true });
  t.is(second.requests, 0);
  await putAfter("(Connect): tcp connect error: Connection refused (os error 111)");
  t.is(second.requests, 1);
});

test("a write fails over after its HTTP/2 stream was refused, but not after it was reset", async (t) => {
  const { nodes, second } = await startPair(t, fine);
  const putAfter = async (code: number) => {
    const server = createHttp2Server().on("stream", (stream) => stream.on("error", () => undefined).close(code));
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.teardown(() => server.close());
    const first = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const dispatcher = new H2CClient(first);
    const viaHttp2 = (url: string, init: object) => undiciFetch(url, { ...init, dispatcher }) as unknown as Promise<Response>;
    const store = connect({ nodes: [first, nodes[1]!], fetch: (url, init) => (url.startsWith(first) ? viaHttp2 : fetch)(url, init) });
    return store.put("k", 1).finally(() => dispatcher.destroy());
  };
  t.like(await t.throwsAsync(putAfter(constants.NGHTTP2_INTERNAL_ERROR)), { mayBeStored: true });
  t.is(second.requests, 0);
  await putAfter(constants.NGHTTP2_REFUSED_STREAM);
  t.is(second.requests, 1);
});
