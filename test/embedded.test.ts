/** Embedded nodes: mounted in a program's server, used without a server, and clustered with standalone nodes. */
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { getRequestListener } from "@hono/node-server";
import test, { type ExecutionContext } from "ava";
import { Hono } from "hono";
import { ClientError } from "../lib/client/sdk/connect.ts";
import { ConcordError } from "../lib/core/errors.ts";
import { createNode, type EmbeddedNode, type EmbedOptions } from "../lib/server/embedded.ts";
import { send } from "./support/http.ts";
import { startTestNode, until } from "./support/nodes.ts";
import { connect, createClient } from "./support/patience.ts";
import { freePort, freePorts, serveDuring } from "./support/ports.ts";
import { clusterKeyFile, READ_TOKEN, tokenFile } from "./support/secrets.ts";
import { temporaryFolder } from "./support/teardown.ts";

const DRIVEN = {
  log: { silent: true },
  createTicker: () => ({ stop: () => undefined }),
  tuning: { pingEveryMs: 1, jitterMs: 0 },
} as const;

async function embed(t: ExecutionContext, options: EmbedOptions = {}): Promise<EmbeddedNode> {
  const node = await createNode({ ...DRIVEN, timeoutMs: 2_000, memory: options.folder === undefined, ...options });
  t.teardown(() => node.stop());
  return node;
}

/** A program's server, with the node under /kv and a route of its own. */
async function serve(t: ExecutionContext, port: number, node: EmbeddedNode): Promise<void> {
  const app = new Hono();
  app.get("/", (call) => call.text("the program's own"));
  app.route("/kv", node.app);
  const server = createServer((incoming, outgoing) => void getRequestListener(app.fetch)(incoming, outgoing));
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
  t.teardown(() => {
    server.closeAllConnections();
    server.close();
  });
}

test("a mounted node and the program each serve their own routes", async (t) => {
  const port = await freePort();
  const node = await embed(t, { address: `http://localhost:${port}/kv` });
  await serve(t, port, node);
  const url = `http://127.0.0.1:${port}`;
  t.is((await send(url, "GET", "/")).text, "the program's own");
  t.deepEqual((await send(url, "GET", "/kv/ping")).json, { message: "pong" });
  const body = JSON.stringify({ key: "a", value: "é".repeat(50_000) });
  t.is((await send(url, "POST", "/kv/store", { body })).status, 200);
  t.is((await send(url, "GET", "/kv/store/key?key=a")).json.value.length, 50_000);
  t.is((await send(url, "GET", "/kv/store/key", { body: '{"key":"a"}' })).json.value.length, 50_000, "a body with GET is read as well");
  t.is((await send(url, "HEAD", "/kv/v1/kv/a")).status, 200);
  t.is((await send(url, "PUT", "/kv/v1/kv/..%2F%61", { body: "x" })).status, 200);
  t.truthy(node.kv.get("../a"), "the key comes from the raw path");
  for (const path of ["/kv", "/kv/", "/kv?x"]) t.regex((await send(url, "GET", path)).text, /curl/, path);
  t.is((await send(url, "GET", "/kv/none")).status, 404);
  t.is((await send(url, "PUT", "/kv/ping")).status, 405);
  t.is((await send(url, "GET", "/kvstore")).status, 404);
  t.is((await send(url, "GET", "/store/key?key=a")).status, 404);
  const commandLine = createClient({ node: `${url}/kv/` });
  t.true(await commandLine.delete("../a"));
  t.is((await commandLine.status()).keys, 1);
  const store = connect(`${url}/kv`);
  const watch = store.watch();
  const changes = watch[Symbol.asyncIterator]();
  await watch.opened;
  await store.put("k", { x: 1 });
  t.like((await changes.next()).value, { kind: "put", key: "k", value: { x: 1 } });
  await node.stop();
  watch.close();
  t.is((await send(url, "GET", "/kv/ping")).status, 503);
  t.is((await send(url, "GET", "/")).status, 200, "the program keeps running after the node stops");
});

/** Imitates Express with `app.use(parser); app.use("/kv", node.listener)`: it reads the body and strips the mount path. */
async function serveParsed(
  t: ExecutionContext,
  node: EmbeddedNode,
  parse: (bytes: Buffer) => unknown,
  listener = node.listener,
): Promise<string> {
  const server = createServer((incoming, outgoing) => {
    const mount = (): void => {
      const { url = "/" } = incoming;
      Object.assign(incoming, { originalUrl: url, url: url.slice("/kv".length) || "/" });
      listener(incoming, outgoing);
    };
    if (incoming.headers["content-length"] === undefined && incoming.headers["transfer-encoding"] === undefined) return mount();
    const chunks: Buffer[] = [];
    incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
    incoming.on("end", () => {
      Object.assign(incoming, { body: parse(Buffer.concat(chunks)) });
      // Parsers continue a little later, after the stream has closed.
      setImmediate(mount);
    });
  });
  return `http://127.0.0.1:${await serveDuring(t, server)}`;
}

test("a node mounted in Express works behind a JSON parser", async (t) => {
  const json = (bytes: Buffer): unknown => (bytes.length === 0 ? {} : JSON.parse(bytes.toString()));
  for (const address of [undefined, "http://localhost:3000/kv"]) {
    const node = await embed(t, { address });
    const viaHono = (incoming: IncomingMessage, outgoing: ServerResponse) => void getRequestListener(node.app.fetch)(incoming, outgoing);
    for (const listener of [node.listener, viaHono]) {
      const url = await serveParsed(t, node, json, listener);
      const store = connect(`${url}/kv`);
      await store.put("k", { a: ["é", 1.5] });
      t.deepEqual(await store.get("k"), { a: ["é", 1.5] });
      t.is((await store.increment("n", 2)).value, 2);
      t.true(await store.touch("n", 60_000));
      t.true(await store.delete("n"));
      t.is((await send(url, "POST", "/kv/store", { body: '[{"key": "a", "value": null}]' })).status, 200);
      t.is(node.kv.get("a")?.value.length, 4);
      const rounded = await send(url, "PUT", "/kv/v1/kv/big", {
        body: "12345678901234567890",
        headers: { "content-type": "application/json" },
      });
      t.is(rounded.status, 500);
      t.regex(rounded.text, /more digits.*mount the node before/);
      t.is(node.kv.get("big"), undefined);
      const form = { "content-type": "application/x-www-form-urlencoded" };
      t.regex((await send(url, "POST", "/kv/store", { body: '{"key":"f","value":1}', headers: form })).text, /form parser/);
    }
  }
});

test("raw and text parsers preserve the body; a body that was consumed and not kept is an error", async (t) => {
  const node = await embed(t);
  const sent = Buffer.from([0, 255, 10, 13]);
  const raw = connect(`${await serveParsed(t, node, (bytes) => bytes)}/kv`);
  await raw.put("k", new Uint8Array(sent));
  t.deepEqual(await raw.get("k"), new Uint8Array(sent));
  const texts = connect(`${await serveParsed(t, node, (bytes) => bytes.toString())}/kv`);
  await texts.put("k", "text");
  t.is(await texts.get("k"), "text");
  const gone = await send(await serveParsed(t, node, () => undefined), "PUT", "/kv/v1/kv/k", { body: "1" });
  t.deepEqual([gone.status, /has read this request's body before the node/.test(gone.text)], [500, true]);
});

test("health and metrics work under the mount path, and each node counts its own requests", async (t) => {
  const port = await freePort();
  const node = await embed(t, { address: `http://localhost:${port}/kv` });
  await serve(t, port, node);
  const url = `http://127.0.0.1:${port}`;
  await node.ready;
  for (const path of ["/kv/livez", "/kv/readyz"]) t.is((await send(url, "GET", path)).status, 200, path);
  for (const path of ["/livez", "/metrics"]) t.is((await send(url, "GET", path)).status, 404, `${path} is the program's own`);
  t.is((await send(url, "POST", "/kv/store", { body: '{"key":"k","value":1}' })).status, 200);
  t.is((await send(url, "POST", "/kv/store", { body: "{" })).status, 400);
  await node.fetch(new Request("http://inside/kv/v1/kv/k"));
  const { text, headers } = await send(url, "GET", "/kv/metrics");
  t.regex(String(headers["content-type"]), /^text\/plain; version=0\.0\.4/);
  for (const line of [
    'concord_http_requests_total{route="POST /store",status="2xx"} 1',
    'concord_http_requests_total{route="POST /store",status="4xx"} 1',
    'concord_http_requests_total{route="GET /v1/*",status="2xx"} 1',
    'concord_http_request_duration_seconds_count{route="POST /store"} 2',
    'concord_refused_total{source="http",reason="malformed"} 1',
    "concord_keys 1",
    "concord_ready 1",
  ]) {
    t.true(text.includes(`${line}\n`), line);
  }
});

test("without a server, the Kv and a client that uses node.fetch both work", async (t) => {
  const node = await embed(t);
  await node.ready;
  await node.kv.write([{ key: "k", value: Buffer.from("1") }]);
  const store = connect({ nodes: ["http://inside"], fetch: (url, init) => node.fetch(new Request(url, init)) });
  t.is(await store.get("k"), 1);
  const bytes = Uint8Array.from({ length: 200_000 }, (_, i) => i % 256);
  await store.put("bytes", bytes);
  t.deepEqual(await store.get("bytes"), bytes);
  t.deepEqual(Buffer.from(node.kv.get("bytes")!.value), Buffer.from(bytes));
  await t.throwsAsync(store.put("k", 2, { ifAbsent: true }), { instanceOf: ClientError, code: "condition-failed" });
  const watch = store.watch();
  const changes = watch[Symbol.asyncIterator]();
  await watch.opened;
  t.true(await store.delete("k"));
  t.like((await changes.next()).value, { kind: "delete", key: "k" });
  watch.close();
});

test("data in a folder survives a restart, and the folder is locked while in use", async (t) => {
  const folder = await temporaryFolder(t);
  const first = await embed(t, { folder });
  await first.kv.write([{ key: "k", value: Buffer.from("1") }]);
  await t.throwsAsync(embed(t, { folder }), { instanceOf: ConcordError, code: "locked" });
  await first.stop();
  await t.throwsAsync(first.kv.write([{ key: "k", value: Buffer.from("2") }]), { code: "stopping" });
  const second = await embed(t, { folder });
  t.is(Buffer.from(second.kv.get("k")!.value).toString(), "1");
});

test("two embedded nodes and a standalone node form a cluster", async (t) => {
  const [first = 0, second = 0] = await freePorts(2);
  const addresses = [first, second].map((port) => `http://localhost:${port}/kv`);
  const alone = await startTestNode(t, { peers: addresses });
  const peers = [...addresses, alone.address];
  const nodes = [await embed(t, { address: addresses[0], peers }), await embed(t, { address: addresses[1], peers })];
  // A program's server may come up after its node.
  await Promise.all([serve(t, first, nodes[0]!), serve(t, second, nodes[1]!)]);
  const all = [...nodes, alone];
  await until("all see each other", () => all.every(({ kv }) => kv.status().peers.every(({ status }) => status === "alive")), all);
  t.deepEqual(
    all.map(({ kv }) => kv.status().peers.length),
    [2, 2, 2],
  );
  await nodes[0]!.kv.write([{ key: "k", value: Buffer.from("1") }]);
  await connect(alone.url).put("from outside", 1);
  await until("all have converged", () => all.every(({ kv }) => kv.status().keys === 2 && kv.hash() === alone.kv.hash()), all);
  t.deepEqual(
    all.map(({ kv }) => kv.status().keys),
    [2, 2, 2],
  );
});

test("with a cluster key, peers sign their requests through the program's server too", async (t) => {
  const port = await freePort();
  const address = `http://localhost:${port}/kv`;
  const options = { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) };
  const alone = await startTestNode(t, { ...options, peers: [address] });
  const node = await embed(t, { ...options, address, peers: [alone.address] });
  await serve(t, port, node);
  const all = [node, alone];
  await until("the two are connected", () => [node, alone].every(({ kv }) => kv.status().peers[0]?.status === "alive"), all);
  await alone.kv.write([{ key: "k", value: Buffer.from("1") }]);
  await until("the write has arrived", () => node.kv.get("k") !== undefined, all);
  t.is(await connect({ nodes: [address], token: READ_TOKEN }).get("k"), 1);
  await t.throwsAsync(connect({ nodes: [address], token: READ_TOKEN }).put("k", 2), { code: "not-allowed" });
  await t.throwsAsync(connect(address).get("k"), { code: "no-token" });
  t.is((await send(`http://127.0.0.1:${port}`, "POST", "/kv/replicate", { body: '{"key":"k","value":3}' })).status, 401);
});

test("invalid options are rejected", async (t) => {
  await t.throwsAsync(createNode({ ...DRIVEN, memory: true, peers: ["http://localhost:1"], primary: true }), {
    code: "invalid",
    message: /needs the address at which its peers reach it/,
  });
  await t.throwsAsync(createNode({ ...DRIVEN, memory: true, address: "localhost:3000/kv" }), { code: "invalid" });
  await t.throwsAsync(createNode({ ...DRIVEN, memory: true, name: "" }), { code: "invalid" });
  await t.throwsAsync(createNode({ ...DRIVEN, memory: true, tokenFile: "none" }), { code: "invalid", message: /cluster key/ });
});

test("without a key, only local clients are served, and a server that hides the client's address is rejected", async (t) => {
  const node = await embed(t);
  const from = (remoteAddress: string) => ({
    incoming: { url: "/ping", method: "GET", headers: {}, rawHeaders: [], socket: { remoteAddress } },
    outgoing: {},
  });
  const ask = async (target: EmbeddedNode, env: object): Promise<number> => (await (target.app as Hono).request("/ping", {}, env)).status;
  t.is(await ask(node, from("127.0.0.1")), 200);
  t.is(await ask(node, from("::ffff:127.0.0.1")), 200);
  t.is(await ask(node, from("10.0.0.7")), 403);
  t.is(await ask(node, {}), 500);
  const open = await embed(t, { insecure: true });
  t.is(await ask(open, from("10.0.0.7")), 200);
});

for (const [how, start] of Object.entries({ createNode: embed, startNode: startTestNode })) {
  test(`a node from ${how} offers a client, whose watches and mirrors end at its stop`, async (t) => {
    const node = await start(t);
    const store = node.connect<Record<string, number>>();
    await store.put("k", 1);
    await node.connect({ database: 2, json: "text" }).put("k", "1.0");
    t.deepEqual([await store.get("k"), await node.command("GET k")], [1, '"1"']);
    t.is((await store.database(2).count()).count, 1);

    const mirror = store.database(2).mirror();
    // The last ones share a stream.
    const watches = [false, true, false, false, false, true].map((initial) => (initial ? store.watch({ initial }) : store.watch()));
    const deletions: string[] = [];
    const loops = watches.map(async (watch) => {
      for await (const event of watch) if (event.kind === "delete") deletions.push(event.key);
    });
    await Promise.all([mirror.ready, ...watches.map(({ opened }) => opened)]);
    await store.delete("k");
    await until("every watch has the deletion", () => deletions.length === watches.length);

    await node.stop();
    await Promise.all(loops);
    t.deepEqual([mirror.state, mirror.get("k")], ["closed", 1]);
    await t.throwsAsync(store.put("k", 2), { code: "stopping", message: /has been stopped/ });
  });
}

test("the node's own client needs an access token where others do, and can be cancelled", async (t) => {
  const node = await embed(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t), clientsMax: 10 });
  await t.throwsAsync(node.connect().get("k"), { code: "no-token" });
  const store = node.connect({ token: READ_TOKEN });
  const enough = new AbortController();
  const reading = store.status({ signal: enough.signal });
  await Promise.resolve();
  enough.abort(new Error("enough"));
  await t.throwsAsync(reading, { message: "enough" });
  // More than the node admits at once, so each must have given its place back.
  for (let i = 0; i < 20; i++) {
    const unread = store.watch();
    await unread.opened;
    unread.close();
  }
});

test("a loop of reads through the node's own client lets timers run", async (t) => {
  const store = (await embed(t)).connect();
  await store.put("k", 1);
  let hasRun = false;
  setImmediate(() => (hasRun = true));
  for (let i = 0; i < 100 && !hasRun; i++) await store.get("k");
  t.true(hasRun);
});

test("after a site's restart, one watch gives the hub's present orders, and then their changes", async (t) => {
  const hub = await startTestNode(t);
  const [atHub, folder, port] = [hub.connect(), await temporaryFolder(t), await freePort()];
  const startSite = () => startTestNode(t, { folder, port, peers: [hub.url] });
  await atHub.putMany(["changed", "deleted"].map((name) => ({ key: `order/${name}`, value: "old" })));
  const before = await startSite();
  await until("the site has the orders", () => before.kv.status().keys === 2, [hub, before]);
  await before.stop();
  await atHub.putMany(["added", "changed"].map((name) => ({ key: `order/${name}`, value: "new" })));
  await atHub.delete("order/deleted");

  const site = await startSite();
  await site.ready;
  await until("the site has caught up", async () => (await site.connect().get("order/deleted")) === undefined, [hub, site]);
  const events: string[] = [];
  const follow = async (): Promise<void> => {
    for await (const event of site.connect().watch<string>({ prefix: "order/", initial: true })) {
      if (event.kind !== "checkpoint") events.push(event.kind === "put" ? `${event.key} ${event.value}` : event.kind);
      if (event.kind === "caught-up") await atHub.put("order/later", "new");
    }
  };
  const following = follow();
  await until("the later order", () => events.length === 4, [hub, site]);
  await site.stop();
  await following;
  t.deepEqual(events, ["order/added new", "order/changed new", "caught-up", "order/later new"]);
});
