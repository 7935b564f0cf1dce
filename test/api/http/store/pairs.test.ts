/** POST /store accepts the output of GET /store with types, bytes and TTLs, and reports ignored fields and invalid pairs. */
import test from "ava";
import { send, type TestResponse } from "../../../support/http.ts";
import { startTestNode } from "../../../support/nodes.ts";
import { compared } from "../../../support/explained.ts";

const PNG = Buffer.from([0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a, 0x00]);

test("a store can be copied to another node, as an array or as lines", async (t) => {
  const one = await startTestNode(t);
  await one.kv.write([
    { key: "json", value: Buffer.from('{"a":[1.0,"é"]}') },
    { key: "logo.png", value: PNG, contentType: "image/png" },
    { key: "note", value: Buffer.from("\ufefftwo\r\nlines\u0000"), contentType: "text/plain; charset=utf-8" },
    { key: "latin", value: Buffer.from([0xe9]), contentType: "text/plain; charset=iso-8859-1" },
    { key: "empty", value: Buffer.alloc(0), contentType: "text/plain" },
    { key: "session", value: Buffer.from('"abc"'), ttlMs: 60_000 },
  ]);
  const { text, json } = await send(one.url, "GET", "/store");
  t.true(...compared((json as { key: string; ttl: number }[]).find(({ key }) => key === "session")!.ttl, ">", 30));
  const lines = text.trim().slice(1, -1).replaceAll(",\n", "\n");
  for (const body of [text, lines]) {
    const other = await startTestNode(t);
    t.like((await send(other.url, "POST", "/store", { body })).json, { stored: 6 });
    for (const { key, value } of one.kv.list({ limit: 10 }).entries) {
      const back = other.kv.get(key)!;
      t.deepEqual([back.contentType, Buffer.from(back.value)], [value.contentType, Buffer.from(value.value)], key);
      t.is(back.expiresInMs === undefined, value.expiresInMs === undefined);
      t.true(...compared(back.expiresInMs ?? 60_000, "<=", 60_000));
      t.true(...compared(back.expiresInMs ?? 60_000, ">", 10_000));
    }
  }
});

test("ttl works in a pair, in the query and as a string, and invalid ones are rejected", async (t) => {
  const { url, kv } = await startTestNode(t);
  const post = (path: string, body: string): Promise<TestResponse> => send(url, "POST", path, { body });
  const left = (key: string): number => Math.ceil((kv.get(key)?.expiresInMs ?? 0) / 100_000);
  await post("/store", '{"key":"a","value":1,"ttl":100}');
  await post("/store?ttl=100", '{"key":"b","value":1}');
  await post("/store?ttl=100", '[{"key":"c","value":1},{"key":"d","value":1,"ttl":"200"},{"key":"e","value":1,"ttl":null}]');
  await post("/store", '{"key":"f","value":1,"ttl":null}');
  t.deepEqual(["a", "b", "c", "d", "e", "f"].map(left), [1, 1, 1, 2, 1, 0]);
  for (const ttl of ["0", "-1", '"soon"', "[1]", "1e99"]) {
    const { status, json } = await post("/store", `[{"key":"x","value":1},{"key":"y","value":1,"ttl":${ttl}}]`);
    t.is(status, 400, ttl);
    t.regex(json.error, /^pair 1: "ttl" is .* \(its key is "y"\)$/);
  }
  t.is((await post("/store?ttl=never", '{"key":"x","value":1}')).status, 400);
  t.is(kv.get("x"), undefined);
});

test("a field that is unknown or does not fit is refused, except those of a listing's entry", async (t) => {
  const { url, kv } = await startTestNode(t);
  const post = (pairs: unknown) => send(url, "POST", "/store", { body: JSON.stringify(pairs) });
  const refusals: [object, RegExp][] = [
    [{ flags: 0 }, /the field "flags" is unknown here; remove it/],
    [{ TTL: 5 }, /did you mean "ttl"/],
    [{ token: "t" }, /the field "token"/],
    [{ ["x".repeat(5_000)]: 1 }, /^.{0,300}$/],
    [{ encoding: "gzip" }, /only "base64"/],
    [{ contentType: "text/plain" }, /must be a string/],
    [{ collection: "users" }, /use zset, list or stream/],
    [{ expiresIn: "soon" }, /"soon"/],
  ];
  for (const [fields, message] of refusals) {
    const { status, json } = await post([
      { key: "good", value: 1 },
      { key: "a", value: {}, ...fields },
    ]);
    t.is(status, 400);
    t.regex(json.error, message);
  }
  t.is(kv.status().keys, 0);
  await post({ key: "a", value: "x", contentType: "application/json", ttl: 60 });
  t.is(kv.get("a")!.contentType, "");
  t.is((await post((await send(url, "GET", "/v1/kv?values&types")).json.entries)).json.stored, 1);
});

test("an invalid pair is reported with its position and key, and no pair is stored", async (t) => {
  const { url, kv } = await startTestNode(t, { merge: [{ prefix: "n:", policy: "counter" }] });
  const cases: [pairs: string, error: RegExp][] = [
    ['{"key":"a","value":1},{"key":"","value":3}', /pair 1: "key" is empty.*its key is ""/],
    ['{"key":"n:ok","value":1},{"key":"n:bad","value":"text"}', /^pair 1: .*\(its key is "n:bad"\)$/],
    ['{"key":"a","value":1},{"key":"b"}', /pair 1: "value" is missing \(its key is "b"\)/],
    ['{"key":"a","value":1},{"key":"b","value":{"x":1,"x":2}}', /pair 1: duplicate property "x" \(its key is "b"\)/],
    [
      '{"key":"a","value":1},{"key":"b","value":"ew==","encoding":"base64","contentType":"application/json"}',
      /pair 1: .*not valid JSON.*"b"/,
    ],
    ['{"key":"a","value":1},{"key":"b","value":"AP8","encoding":"base64"}', /pair 1: .*base64.*its key is "b"/],
  ];
  for (const [pairs, error] of cases) {
    const { status, json } = await send(url, "POST", "/store", { body: `[${pairs}]` });
    t.is(status, 400);
    t.regex(json.error, error);
    t.deepEqual(kv.list({ limit: 1 }).entries, []);
  }
  t.regex((await send(url, "POST", "/store", { body: '{"key":"a","value":1}\n{"key":"b"}' })).json.error, /pair 1: "value" is missing/);
});

test("a byte order mark is removed from a body, also from JSON under /v1", async (t) => {
  const { url, kv } = await startTestNode(t);
  t.is((await send(url, "POST", "/store", { body: '\ufeff[{"key":"a","value":1}]\n' })).json.stored, 1);
  await send(url, "PUT", "/v1/kv/b", { body: '\ufeff{"a":1}', headers: { "content-type": "application/json" } });
  await send(url, "PUT", "/v1/kv/c", { body: "\ufeffc", headers: { "content-type": "text/plain" } });
  t.deepEqual(
    ["a", "b", "c"].map((key) => Buffer.from(kv.get(key)!.value).toString()),
    ["1", '{"a":1}', "\ufeffc"],
  );
});

test("lines that curl -d has joined are refused with the cure", async (t) => {
  const { url } = await startTestNode(t);
  for (const path of ["/store", "/replicate", "/v1/import"])
    t.regex((await send(url, "POST", path, { body: '{"key":"a","value":1}{"key":"b","value":2}' })).text, /use --data-binary @FILE/, path);
});

test("/replicate refuses a counter before any write, and ignores another store's own use of our names", async (t) => {
  const { url, kv } = await startTestNode(t);
  const refused = await send(url, "POST", "/replicate", { body: '[{"key":"a","value":1},{"key":"n","value":5,"merge":"counter"}]' });
  t.is(refused.status, 422);
  t.regex(refused.json.error, /^pair 1: .*use POST \/store.*"n"/);
  const own = { type: "hash", collection: "users", merge: true };
  const pairs = [0, -1, "never", 9e9].map((ttl) => ({ key: `ttl ${ttl}`, value: "!", ttl, encoding: "base64", ...own }));
  t.is((await send(url, "POST", "/replicate?from=peer", { body: JSON.stringify(pairs) })).status, 200);
  t.deepEqual(
    kv.list({ limit: 9 }).entries.map(({ value }) => [Buffer.from(value.value).toString(), value.rule, value.expiresAtMs]),
    pairs.map(() => ['"!"', "latest", 0]),
  );
});
