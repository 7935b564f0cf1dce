/** No write drops a parameter, a header or a field in silence: it uses it, or refuses it and changes nothing. */
import test from "ava";
import { ROUTES } from "../../../lib/api/http/routes.ts";
import { send } from "../../support/http.ts";
import { startTestNode } from "../../support/nodes.ts";

test("every write refuses an unknown parameter, and every route outside /v1 a database, except those for peers", async (t) => {
  const { url } = await startTestNode(t);
  for (const { method, path, ...route } of ROUTES.filter((one) => !/^\/(?:peer|replicate)/.test(one.path))) {
    const statusOf = async (query: string) => (await send(url, method, `${path.replace("{key}", "k")}?${query}`)).status;
    if ("operation" in route || method !== "GET") t.is(await statusOf("unheard=1"), 400, `${method} ${path}`);
    if (!("operation" in route)) t.is(await statusOf("db=3"), 400, `${method} ${path}`);
  }
});

test("a header or a field that a write would not use is refused, and nothing changes", async (t) => {
  const { url, kv } = await startTestNode(t);
  const { token } = (await send(url, "POST", "/store", { body: '{"key":"k","value":1}' })).json;
  const [pair, batch] = ['{"key":"k","value":2}', '{"operations":[{"op":"delete","key":"k"}]}'];
  const refusals: [string, string, Parameters<typeof send>[3], RegExp][] = [
    ["DELETE", "/store/key?key=k&db=3", {}, /only database 0/],
    ["DELETE", "/store/key", { body: '{"key":"k","db":3}' }, /the field "db" is unknown/],
    ["DELETE", "/store/key?key=k", { body: '{"key":"k","token":"t"}' }, /the field "token" is unknown/],
    ["DELETE", "/store/key?key=k", { body: '{"key":"other"}' }, /different keys/],
    ["POST", "/store?tll=5", { body: pair }, /did you mean "ttl"/],
    ["POST", "/store", { body: pair, headers: { "if-none-match": "*" } }, /if-none-match would have no effect/],
    ["POST", "/store", { body: `[${pair}]`, headers: { "concord-token": token } }, /applies to one pair/],
    ["POST", "/v1/batch", { body: batch, headers: { "if-match": '"x"' } }, /if-match would have no effect/],
    ["POST", "/v1/kv/k/touch?ttl=5", { headers: { "concord-token": token } }, /concord-token would have no effect/],
    ["DELETE", "/v1/kv/k?lost", { headers: { "if-match": "*" } }, /takes no token and no condition/],
  ];
  for (const [method, path, options, message] of refusals) {
    const { status, json } = await send(url, method, path, options);
    t.is(status, 400, path);
    t.regex(json.error ?? json.detail, message);
  }
  t.is(kv.get("k")!.token, token);
});

test("what browsers add to a read, and a value in the body of a deletion, are accepted", async (t) => {
  const { url } = await startTestNode(t);
  const body = '{"key":"k","value":1}';
  await send(url, "POST", "/store", { body });
  for (const path of ["/store/key?key=k&_=1", "/store?_=1", "/v1/kv"])
    t.is((await send(url, "GET", path, { headers: { "if-none-match": '"x"' } })).status, 200, path);
  t.is((await send(url, "DELETE", "/store/key", { body })).status, 200);
});

test("POST /key takes a TTL and a number of copies", async (t) => {
  const { url, kv } = await startTestNode(t);
  t.is((await send(url, "POST", "/key?ttl=100", { body: '{"a":1}' })).status, 200);
  t.not(kv.get("a")?.expiresAtMs, undefined);
  t.is((await send(url, "POST", "/key?w=2", { body: '{"b":1}' })).status, 400);
});
