/** Origin and Host checks and CORS, with the headers that browsers send. */
import test from "ava";
import { createServer } from "node:http";
import { getRequestListener } from "@hono/node-server";
import { Hono } from "hono";
import { createNode } from "../../../lib/server/embedded.ts";
import { send } from "../../support/http.ts";
import { startTestNode } from "../../support/nodes.ts";
import { serveDuring } from "../../support/ports.ts";
import { clusterKeyFile, tokenFile, WRITE_TOKEN } from "../../support/secrets.ts";
import { including } from "../../support/explained.ts";

const PAIR = '{"key":"k","value":1}';
const APP = "https://app.example.com";

test("a page from a foreign origin cannot read or write through any route", async (t) => {
  const { url, kv } = await startTestNode(t);
  for (const origin of [APP, "http://localhost:1", "null", "http://localhost", `${url}.evil.example`, "https://127.0.0.1"]) {
    // A form or a script can send this without a preflight.
    const written = await send(url, "POST", "/store", { body: PAIR, headers: { origin, "content-type": "text/plain" } });
    t.is(written.status, 403, origin);
    t.regex(written.text, /--allow-origin/);
    t.is(written.headers["access-control-allow-origin"], undefined);
    const read = await send(url, "GET", "/v1/kv/k", { headers: { origin } });
    t.deepEqual([read.status, read.headers["content-type"]], [403, "application/problem+json"]);
    const headers = { origin, "access-control-request-method": "PUT" };
    t.is((await send(url, "OPTIONS", "/v1/kv/k", { headers })).status, 403);
  }
  t.is(kv.get("k"), undefined);
});

test("the node's own page and non-browser clients are allowed", async (t) => {
  const { url } = await startTestNode(t);
  for (const headers of [{}, { origin: url }, { Origin: url, host: url.slice(7) }, { origin: "http://localhost", host: "localhost" }])
    t.is((await send(url, "POST", "/store", { body: PAIR, headers })).status, 200, JSON.stringify(headers));
});

test("a page whose own server proxies its requests, as development servers do, can write", async (t) => {
  const { url } = await startTestNode(t, { address: "http://node1.lan:8001" });
  const page = "http://localhost:5173";
  const write = async (headers: Record<string, string>, to = url) => (await send(to, "POST", "/store", { body: PAIR, headers })).status;
  t.is(await write({ origin: page, "sec-fetch-site": "same-origin" }), 200);
  t.is(await write({ origin: "http://node1.lan", "sec-fetch-site": "same-origin" }), 200);
  t.is(
    await write({ origin: "http://192.168.1.5:5173", "x-forwarded-host": "192.168.1.5:5173" }),
    200,
    "plain HTTP: X-Forwarded-Host counts",
  );
  for (const site of ["same-site", "cross-site", "none"])
    t.is(await write({ origin: page, "sec-fetch-site": site, "x-forwarded-host": "localhost:5173" }), 403, site);
  t.is(await write({ origin: page, "x-forwarded-host": "localhost:8001" }), 403, "a page on another port");
  t.is(await write({ origin: "null", "sec-fetch-site": "same-origin" }), 403);
  const strange = { origin: "http://evil.example:5173", "sec-fetch-site": "same-origin", "x-forwarded-host": "evil.example:5173" };
  t.is(await write(strange), 403, "DNS rebinding through the proxy");
  const guarded = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  const shop = { origin: "https://shop.example", "sec-fetch-site": "same-origin" };
  t.is(await write(shop, guarded.url), 401);
  t.is(await write({ ...shop, authorization: `Bearer ${WRITE_TOKEN}` }, guarded.url), 200, "with tokens, the token decides");
});

test("a preflight allows tracing headers", async (t) => {
  const { url } = await startTestNode(t, { allowOrigins: [APP] });
  const requested = ["traceparent", "baggage", "sentry-trace", "x-request-id", "if-match"];
  const headers = {
    origin: APP,
    "access-control-request-method": "PUT",
    "access-control-request-headers": `${requested.join(",")},no name`,
  };
  const allowed = (await send(url, "OPTIONS", "/v1/kv/k", { headers })).headers["access-control-allow-headers"]!.split(", ");
  for (const name of requested) t.is(allowed.filter((one) => one === name).length, 1, name);
  t.false(...including(allowed, "no name"));
});

test("a node that trusts its own machine rejects unknown host names", async (t) => {
  const { url } = await startTestNode(t, { address: "http://node1.lan:8001" });
  const status = async (host: string) => (await send(url, "GET", "/store", { headers: { host } })).status;
  for (const host of ["evil.example", "evil.example:8001", "127.0.0.1.evil.example", "localhost.evil.example", "1.2.3"])
    t.is(await status(host), 403, host);
  t.is((await send(url, "POST", "/store", { body: PAIR, headers: { host: "evil.example", origin: "http://evil.example" } })).status, 403);
  for (const host of ["localhost", "LOCALHOST:8001", "app.localhost:1", "127.0.0.1", "[::1]:8001", "10.0.0.7", "node1.lan:8001"])
    t.is(await status(host), 200, host);
  const files = { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) };
  const guarded = await startTestNode(t, files);
  t.is((await send(guarded.url, "GET", "/ping", { headers: { host: "any.example" } })).status, 200, "with tokens, the token decides");
  const keyed = await startTestNode(t, { clusterKeyFile: files.clusterKeyFile });
  t.is(
    (await send(keyed.url, "GET", "/store", { headers: { host: "any.example" } })).status,
    403,
    "local clients need no key, so the name is checked",
  );
});

test("an allowed origin passes the preflight and can read the response headers", async (t) => {
  const files = { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) };
  const { url } = await startTestNode(t, { ...files, allowOrigins: ["http://localhost:5173", APP] });
  const asking = { origin: APP, "access-control-request-method": "PUT", "access-control-request-headers": "authorization,concord-token" };
  const preflight = await send(url, "OPTIONS", "/v1/kv/k", { headers: asking });
  t.is(preflight.status, 204, "browsers send no token with a preflight");
  t.is(preflight.headers["access-control-allow-origin"], APP);
  t.regex(preflight.headers["access-control-allow-methods"]!, /\bPUT\b.*\bDELETE\b/);
  for (const name of ["authorization", "content-type", "concord-token", "if-match", "if-none-match", "last-event-id"])
    t.true(preflight.headers["access-control-allow-headers"]!.split(", ").includes(name), name);
  const headers = { origin: APP, authorization: `Bearer ${WRITE_TOKEN}`, "content-type": "application/json" };
  const written = await send(url, "PUT", "/v1/kv/k", { body: "1", headers });
  t.deepEqual([written.status, written.headers["access-control-allow-origin"], written.headers["vary"]], [200, APP, "Origin"]);
  const read = await send(url, "GET", "/v1/kv/k", { headers });
  for (const name of read.headers["access-control-expose-headers"]!.split(", "))
    if (name === "etag" || name === "concord-token") t.truthy(read.headers[name], name);
  t.is(read.text, "1");
  const refused = await send(url, "GET", "/v1/kv/k", { headers: { origin: APP } });
  t.deepEqual([refused.status, refused.headers["access-control-allow-origin"]], [401, APP], "the page can read the error");
  t.is((await send(url, "GET", "/v1/kv/k", { headers: { ...headers, origin: "https://other.example.com" } })).status, 403);
  t.is(
    (await send(url, "OPTIONS", "/v1/kv/k", { headers: { origin: APP } })).status,
    401,
    "an OPTIONS request that is not a preflight needs a token",
  );
});

test("an allowed origin must be in the form that browsers send", async (t) => {
  for (const origin of [
    "https://app.example.com/",
    "app.example.com",
    "HTTPS://app.example.com",
    "https://app.example.com:443",
    "null",
    "*",
  ]) {
    const error = await t.throwsAsync(startTestNode(t, { allowOrigins: [origin] }), { code: "invalid" });
    t.regex(error.message, /such as https:\/\/app\.example\.com$/, origin);
  }
});

test("an embedded node has the same checks, except for the program's own requests", async (t) => {
  const node = await createNode({ memory: true, address: "http://localhost:3000/kv", allowOrigins: [APP] });
  t.teardown(() => node.stop());
  const app = new Hono();
  app.route("/kv", node.app);
  const server = createServer((incoming, outgoing) => void getRequestListener(app.fetch)(incoming, outgoing));
  const port = await serveDuring(t, server);
  await node.ready;
  const url = `http://127.0.0.1:${port}`;
  const status = async (origin: string) => (await send(url, "POST", "/kv/store", { body: PAIR, headers: { origin } })).status;
  t.deepEqual([await status(APP), await status("https://evil.example"), await status(url)], [200, 403, 200]);
  t.is((await send(url, "GET", "/kv/store", { headers: { host: "evil.example" } })).status, 403);
  const inside = new Request("http://inside/kv/store", { method: "POST", body: PAIR, headers: { origin: "https://evil.example" } });
  t.is((await node.fetch(inside)).status, 200);
});
