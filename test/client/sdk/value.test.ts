/** Values embedded in JSON responses. A non-JSON value is returned as bytes, whether it was sent as text or as base64. */
import { Readable } from "node:stream";
import { runInNewContext } from "node:vm";
import test from "ava";
import { ClientError } from "../../../lib/client/sdk/error.ts";
import { toWireValue, encodeValue, jsonOf, typeOf, valueOf } from "../../../lib/client/sdk/value.ts";
import { startTestNode } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";

test("non-JSON text is decoded to bytes, as in get, and JSON is parsed", (t) => {
  const bytes = new TextEncoder().encode("hé");
  t.deepEqual(valueOf({ value: "hé", contentType: "text/plain" }), bytes);
  t.deepEqual(valueOf({ value: btoa("h\xc3\xa9"), contentType: "text/plain", encoding: "base64" }), bytes);
  t.is(valueOf({ value: "hé" }), "hé");
  t.deepEqual(valueOf({ value: { a: 1 } }), { a: 1 });
});

test("a value encoded for a batch decodes to the same value", (t) => {
  for (const [value, type] of [
    ["a", undefined],
    [{ a: 1 }, undefined],
    [new Uint8Array([0, 255]), "image/png"],
  ] as const) {
    const wire = toWireValue(value, type);
    t.deepEqual(valueOf(wire), value);
    t.is(typeOf(wire), type ?? "application/json");
  }
});

test("any buffer or view is stored as bytes, and objects that would serialize as {} are rejected by name", (t) => {
  const bytes = Uint8Array.of(0, 0, 192, 63);
  const { buffer } = Uint8Array.of(9, ...bytes, 9);
  const foreign: unknown = runInNewContext("Uint8Array.of(0, 0, 192, 63)");
  for (const value of [bytes, bytes.buffer, Float32Array.of(1.5), new DataView(buffer, 1, 4), Buffer.from(bytes), foreign]) {
    t.deepEqual(encodeValue(value), { contentType: "application/octet-stream", body: bytes });
  }
  const lost = { Map: new Map(), Set: new Set([1]), Promise: Promise.resolve(1), Blob: new Blob(["a"]) };
  for (const [name, value] of Object.entries(lost)) {
    t.throws(() => jsonOf({ a: [value] }), { instanceOf: ClientError, code: "invalid", message: new RegExp(` a ${name}, which JSON`) });
  }
  t.is(jsonOf({ a: {}, b: new Date(0), c: "{}" }), '{"a":{},"b":"1970-01-01T00:00:00.000Z","c":"{}"}');
});

test("every write call refuses what JSON would lose, and stores nothing", async (t) => {
  const merge = [
    { prefix: "set", policy: "union" },
    { prefix: "record", policy: "fields" },
  ] as const;
  const { url } = await startTestNode(t, { merge });
  const store = connect(url);
  await store.add("set", [null, {}, { total: null }]);
  const before = (await store.status()).hash;
  const lossy: [unknown, RegExp][] = [
    [new Response("text").body, /a stream, .*arrayBuffer/],
    [Readable.from(["text"]), /a stream/],
    [Object.assign(new Error("failed"), { code: 5 }), /an Error, .*message/],
    [{ total: NaN }, /NaN, .*finite/],
    [[-Infinity], /-Infinity/],
    [[undefined], /contains undefined/],
    [{ toJSON: () => undefined }, /undefined/],
    [{ photo: Uint8Array.of(1) }, /a Uint8Array, .*base64/],
    [{ pattern: /a/ }, /a RegExp/],
    [{ total: () => 1 }, /a Function/],
    [{ id: 1n }, /a BigInt/],
  ];
  for (const [value, message] of lossy) {
    const writes = [
      () => store.put("k", value),
      () => store.putMany([{ key: "k", value }]),
      () => store.batch([{ op: "put", key: "k", value }]),
      () => store.add("set", [value]),
      () => store.remove("set", [value]),
      () => store.patch("record", { value }),
      () => store.patch("record", value as object),
      () => store.update("k", () => value),
    ];
    for (const write of writes) await t.throwsAsync(write, { code: "invalid", message }, String(write));
  }
  t.is((await store.status()).hash, before);
});

test("proxies, class instances, objects of other realms and undefined properties are stored", async (t) => {
  const store = connect((await startTestNode(t)).url);
  class Order {
    items = [1];
  }
  const values = [
    new Order(),
    new Proxy({ items: new Proxy([1], {}) }, {}),
    runInNewContext("({ items: [1] })"),
    Object.assign(Object.create(null), { items: [1] }),
    { items: [1], note: undefined, "": undefined },
    Object.assign(new Error("failed"), { toJSON: () => ({ items: [1] }) }),
  ];
  await store.putMany(values.map((value, at) => ({ key: `k${at}`, value })));
  for (const at of values.keys()) t.deepEqual(await store.get(`k${at}`), { items: [1] });
});
