/** Slicing JSON text, and passing values as text, must preserve every value exactly. */
import test from "ava";
import * as fc from "fast-check";
import { elementsIn, nameIn, slicesOf, valuesAsTexts } from "../../../lib/core/json/json-slices.ts";
import { startTestNode } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { holds } from "../../support/property.ts";

const json = fc.tuple(fc.jsonValue(), fc.constantFrom(undefined, 1)).map(([value, indent]) => JSON.stringify(value, undefined, indent));

test("arrays and objects can be split and rejoined", async (t) => {
  await holds(
    t,
    fc.property(fc.array(json), fc.array(fc.string()), (texts, names) => {
      const space = [" ", ""][texts.length % 2];
      t.deepEqual(slicesOf(`${space}[${texts.join(`${space},`)}${space}]`), texts);
      const properties = names.map((name, i) => `${JSON.stringify(name)}:${texts[i] ?? "0"}`);
      t.deepEqual(slicesOf(`{${properties.join(", ")}}`), properties);
      t.deepEqual(properties.map(nameIn), names);
    }),
  );
});

test("valuesAsTexts changes only properties named value", async (t) => {
  await holds(
    t,
    fc.property(json, fc.string(), (text, other) => {
      const received = valuesAsTexts(`{"entries": [{"key":${JSON.stringify(other)}, "value" : ${text}, "a":["value"]}],"n":1.0}`);
      t.deepEqual(JSON.parse(received), { entries: [{ key: other, value: ` ${text}`, a: ["value"] }], n: 1 });
    }),
  );
});

async function elementsOf(text: string, sizes: readonly number[] = [1]): Promise<string[]> {
  const bytes = Buffer.from(text);
  const chunks = (async function* () {
    for (let [at, i] = [0, 0]; at < bytes.length; at += sizes[i++ % sizes.length]!) yield bytes.subarray(at, at + sizes[i % sizes.length]!);
  })();
  const elements: string[] = [];
  for await (const element of elementsIn(chunks)) elements.push(element);
  return elements;
}

test("a streamed array parses the same for any chunking, and truncation is an error", async (t) => {
  const chunkSizes = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1, maxLength: 5 });
  await holds(
    t,
    fc.asyncProperty(fc.array(json, { maxLength: 6 }), chunkSizes, fc.constantFrom("", "\n", "  "), async (texts, sizes, space) => {
      t.deepEqual(await elementsOf(`${space}[${texts.join(`${space},${space}`)}${space}]${space}`, sizes), texts);
    }),
  );
  const text = '[{"key":"a]","value":[1,{"b":"\\"]"}]},\n{"key":"b","value":2}]';
  t.is((await elementsOf(text)).length, 2);
  for (let end = 0; end < text.length; end++) await t.throwsAsync(elementsOf(text.slice(0, end)), { message: "the list is truncated" });
  await t.throwsAsync(elementsOf('{"error":"x"}'), { message: "the list is not an array" });
});

test("with json: text, every method preserves numbers exactly", async (t) => {
  const { url } = await startTestNode(t);
  const store = connect({ nodes: [url], json: "text" });
  const text = '{"value":[9007199254740993,1.0,"\\"]}"]}';
  const png = Uint8Array.of(0, 255);
  const watch = store.watch();
  await watch.opened;
  await store.put("a", text);
  await store.putMany([
    { key: "b\n", value: text },
    { key: "c", value: png, contentType: "image/png" },
  ]);
  t.deepEqual(await Promise.all(["a", "b\n", "c", "d"].map((key) => store.get(key))), [text, text, png, undefined]);
  t.deepEqual(await store.getMany(["c", "a"]), [png, text]);
  const listed: unknown[] = [];
  for await (const { key, value } of store.list({ limit: 2 })) listed.push([key, value]);
  t.deepEqual(listed, [
    ["a", text],
    ["b\n", text],
  ]);
  const received: unknown[] = [];
  for await (const change of watch) if (change.kind === "put" && received.push(change.value) === 3) break;
  t.deepEqual(received, [text, text, png]);
  const mirror = store.mirror({ prefix: "a" });
  await mirror.ready;
  t.is(mirror.get("a"), text);
  mirror.close();
  await t.throwsAsync(store.put("a", 1 as unknown as string), { code: "invalid", message: /must be JSON text or bytes/ });
});
