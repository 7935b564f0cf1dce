/** No route drops a parameter in silence: it uses it, refuses it, or names it in `Concord-Ignored`. */
import test from "ava";
import { ROUTES } from "../../../lib/api/http/routes.ts";
import { send } from "../../support/http.ts";
import { startTestNode } from "../../support/nodes.ts";

test("every route refuses an unknown parameter, or reports it", async (t) => {
  const { url } = await startTestNode(t);
  for (const { method, path, ...route } of ROUTES) {
    const { status, headers, json } = await send(url, method, `${path.replace("{key}", "k")}?unheard=1`);
    if ("operation" in route) t.is(status, 400, `${method} ${path}: ${json?.detail}`);
    else t.is(headers["concord-ignored"], "unheard", `${method} ${path}`);
  }
});

test("a header or a field that a route does not use is reported, and the body keeps its shape", async (t) => {
  const { url } = await startTestNode(t);
  const ignoredBy = async (...request: [string, string, Parameters<typeof send>[3]?]) =>
    (await send(url, ...request)).headers["concord-ignored"];
  const written = await send(url, "POST", "/store?w=1&ttl=100", { body: '{"key":"k","value":1}', headers: { "if-match": '"x"' } });
  t.like(written, { json: { ignored: ["if-match"] }, headers: { "concord-ignored": "if-match" } });
  const headers = { "concord-token": written.json.token };
  const read = await send(url, "GET", "/store/key?r=1&w=2&%C3%A4=1", { body: '{"key":"k","token":"t"}', headers });
  t.deepEqual([read.json, read.headers["concord-ignored"]], [{ value: 1 }, "w, %C3%A4, token"]);
  t.is(await ignoredBy("GET", "/store?r=2", { headers }), "r, concord-token");
  t.is(await ignoredBy("POST", "/store", { body: '[{"key":"a","value":1}]', headers }), "token");
  t.is(await ignoredBy("POST", "/v1/kv/k/touch?ttl=5", { headers }), "concord-token");
  t.is(await ignoredBy("DELETE", "/v1/kv/k?lost", { headers: { "if-match": "*" } }), "if-match");
  t.is(await ignoredBy("GET", "/v1/kv/k", { headers }), undefined);
});

test("POST /key takes a TTL and a number of copies", async (t) => {
  const { url, kv } = await startTestNode(t);
  t.is((await send(url, "POST", "/key?ttl=100", { body: '{"a":1}' })).status, 200);
  t.not(kv.get("a")?.expiresAtMs, undefined);
  t.is((await send(url, "POST", "/key?w=2", { body: '{"b":1}' })).status, 400);
});
