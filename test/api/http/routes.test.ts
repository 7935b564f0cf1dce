/** The route table: routing, and the access rules, pipelining and metrics that follow from it. */
import test from "ava";
import type { Next } from "hono";
import { registerRoutes } from "../../../lib/api/http/app.ts";
import { createHono, keyOf, parseUrl, type HttpContext } from "../../../lib/api/http/io/context.ts";
import { httpErrorOf } from "../../../lib/net/http/errors.ts";
import { onlyWrites, ROUTES, requiredAccess, type RouteMatch } from "../../../lib/api/http/routes.ts";
import { send } from "../../support/http.ts";
import { startTestNode } from "../../support/nodes.ts";

interface Found extends RouteMatch {
  readonly key: string;
  readonly query: ReadonlyMap<string, string>;
  readonly badUrl?: boolean;
}

/** Which row Hono routes the request to, and what the handler would be given. */
async function find(method: string, url: string): Promise<Found> {
  let found: Found | undefined;
  const app = createHono();
  registerRoutes(app, (match) => [
    (c: HttpContext, next: Next) => ((found = { ...match, key: "", query: new Map() }), next()),
    parseUrl,
    (c) => ((found = { ...match, key: keyOf(c), query: c.get("query") }), c.body(null)),
  ]);
  app.onError((error, c) => ((found = { ...found!, badUrl: httpErrorOf(error)?.details.field === "URL" }), c.body(null)));
  await app.request("/", { method }, { incoming: { method, url, headers: {} } });
  return found!;
}

const names = ROUTES.map(({ method, path }) => `${method} ${path}`);

test("each row is reached by its method and path, and there are no duplicates", async (t) => {
  t.is(new Set(names).size, ROUTES.length);
  for (const route of ROUTES) {
    const { method, path } = route;
    const url = path.replace("{key}", "a/b%2Fc");
    const found = await find(method, url);
    t.is(found.route, route, `${method} ${path}`);
    t.is(found.key, path.includes("{key}") ? "a/b/c" : "");
    if (method === "GET") t.is((await find("HEAD", url)).route, route);
  }
});

test("routing uses the raw path, and keys are decoded", async (t) => {
  const cases: [url: string, path: string | undefined, key?: string][] = [
    ["/ping?x=1", "/ping"],
    ["http://localhost:1/ping", "/ping"],
    ["/pin%67", undefined],
    ["/x/../ping", undefined],
    ["/ping/", undefined],
    ["//ping", undefined],
    ["/", "/"],
    ["*", undefined],
    ["/store/k%65y", undefined],
    ["/v1", undefined],
    ["/v1/k%76", "/v1/kv"],
    ["/v1/kv/", "/v1/kv/{key}", ""],
    ["/v1/kv/..%2F%61", "/v1/kv/{key}", "../a"],
    ["/key/%61/b", "/key/{key}", "a/b"],
    ["/k%65y/a", undefined],
    ["/v1/kv/{key}", "/v1/kv/{key}", "{key}"],
  ];
  for (const [url, path, key = ""] of cases) {
    const found = await find("GET", url);
    t.deepEqual([found.route?.path, found.key], [path, key], url);
  }
  for (const url of ["/store?a=%", "/v1/kv/%ff", "/key/a\\b", `/store/key?key=${"k".repeat(9_000)}`])
    t.truthy((await find("GET", url)).badUrl, url);
  t.is((await find("GET", "/v1/kv/%ff")).route?.path, "/v1/kv/{key}", "the error uses this route's format");
  t.deepEqual([...(await find("GET", "/store/key?key=a.b")).query], [["key", "a.b"]]);
  t.deepEqual(
    [...(await find("GET", "/store/key?key=a+b&x")).query],
    [
      ["key", "a b"],
      ["x", ""],
    ],
  );
});

test("a request without a row needs write access, unless its method is read-only", async (t) => {
  const cases: [method: string, url: string, who: string][] = [
    ["GET", "/nothing", "reader"],
    ["HEAD", "/v1/nothing", "reader"],
    ["POST", "/nothing", "writer"],
    ["OPTIONS", "/store", "writer"],
    ["POST", "/ping", "writer"],
    ["GET", "/peer", "peer"],
    ["PUT", "/replicate", "peer or writer"],
    ["POST", "/v1/read", "reader"],
    ["GET", "/ping", "anybody"],
  ];
  for (const [method, url, who] of cases) t.is(requiredAccess(await find(method, url), method), who as never, `${method} ${url}`);
});

test("only a request that reads nothing may start before earlier pipelined writes are durable", async (t) => {
  const effects: [method: string, url: string, effect: string][] = [
    ["GET", "/store", "reads"],
    ["POST", "/v1/read", "reads"],
    ["POST", "/store", "writes"],
    ["POST", "/peer", "writes"],
    ["PATCH", "/nothing", "writes"],
    ["POST", "/replicate", "reads,writes"],
    ["DELETE", "/v1/kv?prefix=a", "reads,writes"],
    ["DELETE", "/v1/kv/a", "writes"],
  ];
  for (const [method, url, effect] of effects) {
    t.is(onlyWrites(await find(method, url), method), effect === "writes", `${method} ${url}`);
  }
});

test("a wrong method gets 405 with an Allow header", async (t) => {
  const { url } = await startTestNode(t);
  for (const path of new Set(ROUTES.map((route) => route.path))) {
    const { status, headers } = await send(url, "PATCH", path.replace("{key}", "k"));
    t.is(status, 405, path);
    const allowed = String(headers.allow).split(", ");
    for (const { method } of ROUTES.filter((route) => route.path === path)) t.true(allowed.includes(method), `${method} ${path}`);
    t.is(allowed.includes("HEAD"), allowed.includes("GET"), path);
  }
});

test("route labels in the metrics are stable, and watches have their own label", async (t) => {
  const { url } = await startTestNode(t);
  const requests: [method: string, path: string, body?: string][] = [
    ["POST", "/store", '{"key":"k","value":1}'],
    ["GET", "/store/key?key=k"],
    ["HEAD", "/store/key?key=k"],
    ["GET", "/key/k"],
    ["GET", "/v1/kv/k"],
    ["HEAD", "/v1/kv/k"],
    ["GET", "/v1/nothing"],
    ["HEAD", "/v1/watch"],
    ["GET", "/openapi.json"],
    ["GET", "/nothing"],
    ["PATCH", "/store"],
  ];
  for (const [method, path, body] of requests) await send(url, method, path, { body });
  const { text } = await send(url, "GET", "/metrics");
  const counted = Array.from(
    text.matchAll(/^concord_http_request_duration_seconds_count\{route="(.*)"\} (\d+)$/gm),
    ([, name, count]) => `${name}: ${count}`,
  );
  t.deepEqual(counted.sort(), [
    "GET /key/*: 1",
    "GET /openapi.json: 1",
    "GET /store/key: 2",
    "GET /v1/*: 2",
    "GET /v1/watch: 1",
    "HEAD /v1/*: 1",
    "POST /store: 1",
    "other: 2",
  ]);
});
