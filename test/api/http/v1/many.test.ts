/** Bulk requests: reading many keys, listing folders and ranges, and deleting by prefix. */
import test from "ava";
import { send } from "../../../support/http.ts";
import { startTestNode } from "../../../support/nodes.ts";

const read = (url: string, keys: readonly unknown[]) => send(url, "POST", "/v1/read", { body: JSON.stringify({ keys }) });

test("one request reads a thousand keys in order and omits missing ones", async (t) => {
  const { url, kv } = await startTestNode(t);
  const names = Array.from({ length: 1_000 }, (_, i) => `k\n${i}`);
  await kv.write(names.filter((_, i) => i % 2 === 0).map((key) => ({ key, value: Buffer.from(`"${key.slice(2)}"`) })));
  const { status, json } = await read(url, names.toReversed());
  t.is(status, 200);
  t.is(json.next, undefined);
  t.deepEqual(
    (json.entries as { key: string; value: string }[]).map(({ key, value }) => [key, value]),
    names
      .filter((_, i) => i % 2 === 0)
      .toReversed()
      .map((key) => [key, key.slice(2)]),
  );
  const [{ key, etag, token }] = json.entries;
  t.deepEqual([etag, token], [`"${kv.get(key)!.tag}"`, kv.get(key)!.token]);
});

test("a full response gives the position to continue from, and errors name the key", async (t) => {
  const { url, kv } = await startTestNode(t);
  const value = Buffer.alloc(700_000, "x");
  for (const key of ["a", "b", "c"]) await kv.write([{ key, value, contentType: "image/png" }]);
  const first = await read(url, ["none", "a", "b", "c"]);
  t.deepEqual([first.json.entries.length, first.json.next], [2, 3]);
  t.is((await read(url, ["c"])).json.next, undefined);
  const long = "x".repeat(1_025);
  for (const [keys, field] of [
    [["a", ""], "keys[1]"],
    [["a", "b", long], "keys[2]"],
    [["a", 1], "keys[1]"],
    [[], "keys"],
    [Array.from({ length: 1_001 }, () => "a"), "keys"],
  ] as const) {
    const { status, json, text } = await read(url, keys);
    t.deepEqual([status, json.field], [400, field], text);
  }
  for (const body of ["", "[]", "{}", '{"keys":"a"}', '{"keys":["a"],"r":2}'])
    t.is((await send(url, "POST", "/v1/read", { body })).status, 400, body);
});

test("with a token from another node, the read catches up or fails with 503", async (t) => {
  const { url, kv } = await startTestNode(t);
  const other = await startTestNode(t);
  for (const node of [kv, other.kv]) await node.write([{ key: "a\n", value: Buffer.from("1") }]);
  const ask = (body: object, query = "") => send(url, "POST", `/v1/read${query}`, { body: JSON.stringify(body) });
  const { token } = kv.get("a\n")!;
  t.is((await ask({ keys: ["b", "a\n"], tokens: [null, token] })).json.entries[0].token, token);
  t.is((await ask({ keys: ["a\n"], tokens: [other.kv.get("a\n")!.token] })).status, 503);
  t.is((await ask({ keys: ["a\n"] }, "?r=1")).status, 200);
  t.is((await ask({ keys: ["a\n"] }, "?r=2")).status, 400, "there is no other node");
  for (const tokens of [["nonsense!"], "abc", [1]]) t.is((await ask({ keys: ["a\n"], tokens })).status, 400);
});

test("listing by folder, by range and in reverse", async (t) => {
  const { url, kv } = await startTestNode(t);
  await kv.write(["a", "a/1", "a/2/x", "a/2/y", "a/3", "b/1", "c"].map((key) => ({ key, value: Buffer.from("1") })));
  const list = async (query: string): Promise<unknown> => {
    const { json } = await send(url, "GET", `/v1/kv?${query}`);
    const keys = (json.entries as { key: string }[] | undefined)?.map(({ key }) => key);
    return json.folders === undefined ? keys : [keys, json.folders];
  };
  t.deepEqual(await list("separator=/"), [
    ["a", "c"],
    ["a/", "b/"],
  ]);
  t.deepEqual(await list("separator=/&prefix=a/"), [["a/1", "a/3"], ["a/2/"]]);
  t.deepEqual(await list("start=a/2&end=b/1"), ["a/2/x", "a/2/y", "a/3"]);
  t.deepEqual(await list("reverse&limit=2"), ["c", "b/1"]);
  const { json } = await send(url, "GET", "/v1/kv?reverse&limit=2");
  t.deepEqual(await list(`reverse&limit=2&cursor=${json.cursor}`), ["a/3", "a/2/y"]);
  t.is((await send(url, "GET", `/v1/kv?limit=2&cursor=${json.cursor}`)).json.field, "cursor", "a cursor of another direction");
  t.is((await send(url, "GET", "/v1/kv?separator=")).json.field, "separator");
});

test("all keys with a prefix are deleted, and counted", async (t) => {
  const { url, kv } = await startTestNode(t);
  const write = (names: readonly string[]) => kv.write(names.map((key) => ({ key, value: Buffer.from("1") })));
  await write(Array.from({ length: 2_345 }, (_, i) => `s/${i}`));
  await write(["s", "t/1", "r/1"]);
  t.deepEqual((await send(url, "DELETE", "/v1/kv?prefix=s/")).json, { deleted: 2_345, copies: 1 });
  t.deepEqual(
    kv.list({ limit: 10 }).entries.map(({ key }) => key),
    ["r/1", "s", "t/1"],
  );
  t.deepEqual((await send(url, "DELETE", "/v1/kv?prefix=s/")).json, { deleted: 0, copies: 1 });
  for (const query of ["", "?prefix=", "?prefx=r"]) t.is((await send(url, "DELETE", `/v1/kv${query}`)).status, 400, query);
  t.is(kv.list({ limit: 10 }).entries.length, 3);
});
