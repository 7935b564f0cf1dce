/** GET /v1/export and POST /v1/import copy keys between nodes without loss. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import type { KvOperation, KvValue } from "../../../../lib/core/interface/kv.ts";
import type { PolicyRule } from "../../../../lib/core/policy/names.ts";
import { elementsOf, membersOf } from "../../../../lib/core/json/json-parts.ts";
import { send, type TestResponse } from "../../../support/http.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { anyCharacter, holds } from "../../../support/property.ts";

interface ImportResult {
  readonly new: number;
  readonly changed: number;
  readonly equal: number;
  readonly kept: number;
  readonly refused: readonly { readonly line: number; readonly key?: string; readonly why: string }[];
  readonly ignored?: readonly string[];
}

const exported = async ({ url }: TestNode, query = ""): Promise<string> => (await send(url, "GET", `/v1/export${query}`)).text;
const take = ({ url }: TestNode, body: string | Uint8Array, query = ""): Promise<TestResponse> =>
  send(url, "POST", `/v1/import${query}`, { body });
const importLines = async (node: TestNode, body: string, query = ""): Promise<ImportResult> =>
  (await take(node, body, query)).json as ImportResult;

/** Sorted, because parts have no order. */
function partsOf(value: Uint8Array): string[] {
  const text = Buffer.from(value).toString();
  return (text.startsWith("[") ? elementsOf(text)! : Array.from(membersOf(text)!, ([one, part]) => `${one}: ${part}`)).sort();
}

/** Everything that clients can see of a key, except the fields that change with every write. */
function visibleState({ kv }: TestNode, key: string): unknown {
  const about = ({ contentType, value, rule, expiresInMs, partsExpireInMs }: KvValue): unknown => ({
    ...{ contentType, rule, expires: expiresInMs !== undefined },
    value: rule === "union" || rule === "fields" ? partsOf(value) : Buffer.from(value).toString("latin1"),
    fields: [...(partsExpireInMs?.keys() ?? [])].sort(),
  });
  const value = kv.get(key);
  return value && [about(value), kv.siblings(key).map(about)];
}

const json = fc.json({ maxDepth: 3 }).map((text) => ({ value: Buffer.from(text), contentType: "" }));
const spaced = fc
  .jsonValue({ maxDepth: 2 })
  .map((value) => ({ value: Buffer.from(`${JSON.stringify(value, null, 2)}\n`), contentType: "" }));
const text = fc
  .string({ unit: anyCharacter })
  .map((letters) => ({ value: Buffer.from(letters), contentType: "text/plain; charset=utf-8" }));
const bytes = fc.uint8Array({ maxLength: 40 }).map((value) => ({ value, contentType: "image/png" }));
const content = fc.oneof(json, spaced, text, bytes);
const ttl = fc.option(fc.integer({ min: 60_000, max: 10 ** 9 }), { nil: undefined });
const name = fc.constantFrom("a", "b", "__proto__", "é\n");

type Write = Omit<KvOperation, "key">;
const plain: fc.Arbitrary<readonly Write[]> = fc.tuple(content, ttl).map(([value, ttlMs]) => [{ ...value, ttlMs }]);
const several: fc.Arbitrary<readonly Write[]> = fc
  .array(fc.tuple(content, ttl), { minLength: 2, maxLength: 4 })
  .map((all) => all.map(([value, ttlMs]) => ({ ...value, ttlMs, beside: true })));
const counter: fc.Arbitrary<readonly Write[]> = fc
  .tuple(fc.array(fc.oneof(fc.integer(), fc.constantFrom("0.1", "-2.50")), { minLength: 1, maxLength: 3 }), ttl)
  .map(([all, ttlMs]) => all.map((by) => ({ value: undefined, increment: String(by), ttlMs })));
const fields: fc.Arbitrary<readonly Write[]> = fc
  .tuple(fc.dictionary(name, fc.jsonValue({ maxDepth: 1 })), fc.dictionary(name, fc.integer({ min: 60_000, max: 10 ** 9 })))
  .map(([value, times]) => [
    {
      value: Buffer.from(JSON.stringify(value)),
      parts: "fields",
      partTtlsMs: new Map(Object.entries(times).filter(([one]) => Object.hasOwn(value, one))),
    },
  ]);
const union: fc.Arbitrary<readonly Write[]> = fc
  .array(fc.integer({ max: 9, min: 0 }))
  .map((value) => [{ value: Buffer.from(JSON.stringify(value)), parts: "union" }]);
/**
 * A key's value in the source, and its earlier value in the target. A merging value keeps its policy, so the target only has one where the
 * source does.
 */
const loose = fc.oneof(plain, several);
const merging = fc.oneof(counter, fields, union);
const entry = fc.oneof(fc.tuple(loose, fc.option(loose)), fc.tuple(merging, fc.option(fc.oneof(loose, merging))));

test("every kind of value survives export and import, also over existing data; a second import writes nothing", async (t) => {
  const [from, to] = await Promise.all([startTestNode(t), startTestNode(t)]);
  const key = fc.string({ unit: "grapheme", minLength: 1, maxLength: 12 });
  const store = fc.uniqueArray(fc.tuple(key, entry), { selector: ([one]) => one, minLength: 1, maxLength: 8 });
  await holds(
    t,
    fc.asyncProperty(store, async (keys) => {
      for (const [one, [writes, others]] of keys) {
        await from.kv.write([{ key: one, value: undefined }]);
        await to.kv.write([{ key: one, value: undefined }]);
        for (const write of writes) await from.kv.write([{ ...write, key: one }]);
        for (const write of others ?? []) await to.kv.write([{ ...write, key: one }]);
      }
      const lines = (await exported(from))
        .split("\n")
        .filter((line) => keys.some(([one]) => line.startsWith(`{"key":${JSON.stringify(one)},`)));
      assert.equal(lines.length, keys.length);
      const result = await importLines(to, lines.join("\n"));
      assert.deepEqual(result.refused, []);
      for (const [one] of keys) assert.deepEqual(visibleState(to, one), visibleState(from, one), one);
      assert.deepEqual(await importLines(to, lines.join("\n")), { new: 0, changed: 0, equal: keys.length, kept: 0, refused: [] });
    }),
    { numRuns: 60 },
  );
});

test("an imported counter replaces bytes that look like a number, and siblings", async (t) => {
  const node = await startTestNode(t);
  await node.kv.write([{ key: "n", value: Buffer.from("5"), contentType: "image/png" }]);
  for (const value of ['"x"', "5"]) await node.kv.write([{ key: "m", value: Buffer.from(value), beside: true }]);
  const lines = ["n", "m"].map((key) => `{"key":"${key}","value":5,"merge":"counter"}`);
  t.like(await importLines(node, lines.join("\n")), { changed: 2, refused: [] });
  for (const key of ["n", "m"]) t.like(node.kv.get(key), { value: Buffer.from("5"), contentType: "", rule: "counter" });
});

test("an imported counter replaces any number, even one that is too large to increment", async (t) => {
  const node = await startTestNode(t);
  const numbers = ["9007199254740992", "-9007199254740992", "-9007199254740991", "1e30", "1e300", "1e-30", "-0", "1.0"];
  await node.kv.write(numbers.map((key) => ({ key, value: Buffer.from(key) })));
  const lines = numbers.map((key) => `{"key":"${key}","value":7.1,"merge":"counter"}`);
  t.like(await importLines(node, lines.join("\n")), { changed: numbers.length, refused: [] });
  for (const key of numbers) t.like(node.kv.get(key), { value: Buffer.from("7.1"), rule: "counter" }, key);
});

test("export filters by prefix, resumes after a key, spans pages, and has the documented format", async (t) => {
  const node = await startTestNode(t);
  await node.kv.write([
    { key: "a", value: Buffer.from("1.0") },
    { key: "b/1", value: Buffer.from('"two words"'), ttlMs: 60_000 },
    { key: "b/2", value: Buffer.from("{ }") },
    { key: "b/3", value: Buffer.from("x\n"), contentType: "text/csv" },
    { key: "b/4", value: Buffer.from([0xff]), contentType: "image/png" },
  ]);
  await node.kv.write([{ key: "c", value: undefined, increment: 7 }]);
  const lines = (await exported(node)).split("\n");
  t.regex(lines[1]!, /^\{"key":"b\/1","value":"two words","ttl":(?:60|5\d\.\d+|5\d)\}$/);
  t.deepEqual(lines.toSpliced(1, 1), [
    '{"key":"a","value":1.0}',
    '{"key":"b/2","value":"eyB9","contentType":"application/json","encoding":"base64"}',
    '{"key":"b/3","value":"x\\n","contentType":"text/csv"}',
    '{"key":"b/4","value":"/w==","contentType":"image/png","encoding":"base64"}',
    '{"key":"c","value":7,"merge":"counter"}',
    "",
  ]);
  t.is((await exported(node, `?prefix=b/&after=${Buffer.from("b/2").toString("base64url")}`)).split("\n").length, 3);
  t.is(await exported(node, "?prefix=none"), "");
  t.is((await send(node.url, "GET", "/v1/export?after=")).status, 400);
  const many = Array.from({ length: 1_700 }, (_, i) => ({ key: `m/${String(i).padStart(4, "0")}`, value: Buffer.from("1") }));
  await node.kv.write(many);
  const keys = (await exported(node, "?prefix=m/"))
    .trimEnd()
    .split("\n")
    .map((line) => (JSON.parse(line) as { key: string }).key);
  t.deepEqual(
    keys,
    many.map(({ key }) => key),
  );
});

const merge: readonly PolicyRule[] = [{ prefix: "n:", policy: "counter" }];

test("an invalid line is reported with its number and key, and the others are stored", async (t) => {
  const node = await startTestNode(t, { merge, valueBytesMax: 100 });
  const bad: readonly (readonly [line: string, key: string | undefined, why: RegExp])[] = [
    ['{"key":"","value":1}', "", /empty/],
    [`{"key":"${"k".repeat(1_025)}","value":1}`, "k".repeat(1_025), /1025 bytes; the limit is 1024/],
    [`{"key":"large","value":"${"x".repeat(101)}"}`, "large", /101 bytes; the limit is 100/],
    ['{"key":"a"}', "a", /"value" is missing/],
    ['{"key":"lost","waiting":true}', "lost", /"value" is missing/],
    ['{"key":"a","value":1,}', "a", /comma/],
    ["nonsense", undefined, /unexpected/],
    ['{"key":"n:text","value":"x"}', "n:text", /merge policy of this key is counter/],
    ['{"key":"a","value":1,"ttl":"soon"}', "a", /"ttl" is/],
    ['{"key":"a","value":"?","encoding":"base64"}', "a", /base64/],
    ['{"key":"a","value":"?","encoding":"hex"}', "a", /only "base64" is supported/],
    ['{"key":"a","value":"e30s","encoding":"base64","contentType":"application/json"}', "a", /not valid JSON/],
    ['{"key":"a","value":1,"contentType":"text/plain"}', "a", /"value" must be a string/],
    ['{"key":"a","value":"","contentType":"text"}', "a", /media type/],
    ['{"key":"a","value":{},"merge":"union"}', "a", /JSON array/],
    ['{"key":"a","value":{},"merge":"latest"}', "a", /counter, fields or union/],
    ['{"key":"a","value":{},"merge":"fields","fieldTtls":1}', "a", /fieldTtls/],
    ['{"key":"a","value":1,"flags":0}', "a", /the field "flags" is unknown/],
    ['{"key":"a","value":1,"fieldTtls":{}}', "a", /needs "merge":"fields"/],
    ['{"key":"a","value":1,"siblings":2}', "a", /siblings/],
    ['{"key":"a","value":1,"siblings":[2]}', "a", /siblings/],
  ];
  const lines = bad.flatMap(([line], i) => [line, `{"key":"good${i}","value":${i}}`]);
  const result = await importLines(node, `\ufeff${lines.join("\r\n")}\n\n`);
  t.deepEqual([result.new, result.changed, result.equal], [bad.length, 0, 0]);
  t.deepEqual(
    result.refused.map(({ line, key }) => [line, key]),
    bad.map(([, key], i) => [i * 2, key]),
  );
  for (const [i, { why }] of result.refused.entries()) t.regex(why, bad[i]![2]);
  t.is(node.kv.status().keys, bad.length);
  t.is((await take(node, Buffer.from([0xff, 0xfe, 0x61, 0]))).status, 400);
  t.is((await take(node, "\n".repeat(20_000))).status, 413);
});

test("only new keys, a dry run, and two lines for one key", async (t) => {
  const node = await startTestNode(t);
  const lines = ['{"key":"a","value":1}', '{"key":"b","value":2}', '{"key":"c","value":3}'].join("\n");
  await importLines(node, '{"key":"a","value":1}\n{"key":"b","value":1}');
  t.like(await importLines(node, lines, "?dryRun"), { new: 1, changed: 1, equal: 1, kept: 0 });
  t.is(node.kv.status().keys, 2);
  t.like(await importLines(node, lines, "?onlyNew=true&dryRun=true"), { new: 1, changed: 0, equal: 1, kept: 1 });
  t.like(await importLines(node, lines, "?onlyNew=true"), { new: 1, changed: 0, equal: 1, kept: 1 });
  t.is(Buffer.from(node.kv.get("b")!.value).toString(), "1");
  t.like(await importLines(node, '{"key":"b","value":5}\n{"key":"b","value":1}'), { changed: 2 });
  t.is(Buffer.from(node.kv.get("b")!.value).toString(), "1", "the last one stays");
});

test("an import restores deleted keys on all nodes", async (t) => {
  const nodes = await startCluster(t, 2);
  const [one, other] = nodes as [TestNode, TestNode];
  await until("they see each other", () => one.kv.status().peers[0]?.status === "alive", nodes);
  await importLines(one, '{"key":"a","value":1}\n{"key":"n","value":5,"merge":"counter"}');
  await until("the peer has both", () => other.kv.hash() === one.kv.hash(), nodes);
  const lines = await exported(other);
  await other.kv.write([
    { key: "a", value: undefined },
    { key: "n", value: undefined },
  ]);
  await until("they are gone everywhere", () => one.kv.status().keys === 0, nodes);
  t.like(await importLines(one, lines), { new: 2, refused: [] });
  await until("they are back everywhere", () => other.kv.hash() === one.kv.hash() && other.kv.status().keys === 2, nodes);
  t.is(await exported(other), lines);
});
