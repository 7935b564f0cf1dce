/** Values embedded in JSON responses. A non-JSON value is returned as bytes, whether it was sent as text or as base64. */
import { runInNewContext } from "node:vm";
import test from "ava";
import { ClientError } from "../../../lib/client/sdk/error.ts";
import { toWireValue, encodeValue, jsonOf, typeOf, valueOf } from "../../../lib/client/sdk/value.ts";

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
  const lost = { Map: new Map(), Set: new Set([1]), Promise: Promise.resolve(1), Blob: new Blob(["a"]), DataView: new DataView(buffer) };
  for (const [name, value] of Object.entries(lost)) {
    t.throws(() => jsonOf({ a: [value] }), { instanceOf: ClientError, code: "invalid", message: new RegExp(` a ${name}, which JSON`) });
  }
  t.is(jsonOf({ a: {}, b: new Date(0), c: "{}" }), '{"a":{},"b":"1970-01-01T00:00:00.000Z","c":"{}"}');
});
