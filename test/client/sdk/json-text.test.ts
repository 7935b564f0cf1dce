/** JSON by its parts, and values as their text: whatever they hold, it comes out as it went in. */
import test from "ava";
import fc from "fast-check";
import { connect } from "../../../lib/client/sdk/connect.ts";
import { elementsIn, nameIn, slicesOf, valuesAsTexts } from "../../../lib/client/sdk/json-text.ts";
import { startTestNode } from "../../support/nodes.ts";

const json = fc.tuple(fc.jsonValue(), fc.constantFrom(undefined, 1)).map(([value, indent]) => JSON.stringify(value, undefined, indent));

test("arrays and objects are taken apart, and put together again", (t) => {
  fc.assert(
    fc.property(fc.array(json), fc.array(fc.string()), (texts, names) => {
      const space = [" ", ""][texts.length % 2];
      t.deepEqual(slicesOf(`${space}[${texts.join(`${space},`)}${space}]`), texts);
      const properties = names.map((name, i) => `${JSON.stringify(name)}:${texts[i] ?? "0"}`);
      t.deepEqual(slicesOf(`{${properties.join(", ")}}`), properties);
      t.deepEqual(properties.map(nameIn), names);
    }),
  );
});

test("a property named value becomes its text, and nothing else is changed", (t) => {
  fc.assert(
    fc.property(json, fc.string(), (text, other) => {
      const told = valuesAsTexts(`{"entries": [{"key":${JSON.stringify(other)}, "value" : ${text}, "a":["value"]}],"n":1.0}`);
      t.deepEqual(JSON.parse(told), { entries: [{ key: other, value: ` ${text}`, a: ["value"] }], n: 1 });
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

test("the elements of an array are the same whatever chunks it comes in; one that is cut off is an error", async (t) => {
  const chunkSizes = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1, maxLength: 5 });
  await fc.assert(
    fc.asyncProperty(fc.array(json, { maxLength: 6 }), chunkSizes, fc.constantFrom("", "\n", "  "), async (texts, sizes, space) => {
      t.deepEqual(await elementsOf(`${space}[${texts.join(`${space},${space}`)}${space}]${space}`, sizes), texts);
    }),
  );
  const text = '[{"key":"a]","value":[1,{"b":"\\"]"}]},\n{"key":"b","value":2}]';
  t.is((await elementsOf(text)).length, 2);
  for (let end = 0; end < text.length; end++)
    await t.throwsAsync(elementsOf(text.slice(0, end)), { message: "the list ends in the middle" });
  await t.throwsAsync(elementsOf('{"error":"x"}'), { message: "the list is no array" });
});

test("a client that takes JSON as text: to the digit, by every call", async (t) => {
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
  const told: unknown[] = [];
  for await (const change of watch) if (change.kind === "put" && told.push(change.value) === 3) break;
  t.deepEqual(told, [text, text, png]);
  const mirror = store.mirror({ prefix: "a" });
  await mirror.ready;
  t.is(mirror.get("a"), text);
  mirror.close();
  await t.throwsAsync(store.put("a", 1 as unknown as string), { code: "invalid", message: /takes JSON as its text/ });
});
