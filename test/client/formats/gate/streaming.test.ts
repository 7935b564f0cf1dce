/** What a reader makes of a file depends neither on the file's size nor on where its chunks end. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { JsonSplitter, type Part } from "../../../../lib/client/formats/json-splitter.ts";
import { KeySet } from "../../../../lib/client/formats/key-set.ts";
import { FormatError } from "../../../../lib/client/formats/records.ts";
import { longTest } from "../../../support/long.ts";
import { holds } from "../../../support/property.ts";
import { pair, read } from "../read.ts";

const chunkSizes = fc.array(fc.integer({ min: 1, max: 9 }), { minLength: 1 });
const latin1 = (text: string): Buffer => Buffer.from(text, "latin1");

test("any file, valid or not, gives the same records, warnings and errors in any chunks", async (t) => {
  const start = fc.constantFrom(
    "key,value\n",
    '"key";"value"\r\n',
    "key,value\r",
    "A=",
    '{"key":"a","value":1}\n',
    '[{"key":"a"',
    '{"a":',
    "",
  );
  const token = fc.constantFrom(
    ..."\",;\r\n '\\#=[]{}:a1".split(""),
    "\r\n",
    '"\r\n',
    '"key"',
    '"value"',
    "B=",
    "\xc3\xa9",
    "\xe2\x82\xac",
    "\xe9",
    "\x94",
  );
  const property = fc.asyncProperty(start, fc.array(token, { maxLength: 25, size: "max" }), chunkSizes, async (first, tokens, sizes) => {
    const bytes = latin1(first + tokens.join(""));
    const outcome = (chunks: readonly number[]): Promise<unknown> =>
      read(bytes, {}, chunks).catch((error: unknown) => {
        assert.ok(error instanceof FormatError, String(error));
        return error.message;
      });
    assert.deepEqual(await outcome(sizes), await outcome([bytes.length + 1]));
  });
  await holds(t, property, { numRuns: 1_500 });
});

test("the JSON splitter finds the parts that JSON.parse finds", async (t) => {
  const property = fc.property(fc.jsonValue(), chunkSizes, fc.constantFrom(0, 2), (given, sizes, indent) => {
    const text = JSON.stringify(given, null, indent);
    const value = JSON.parse(text) as unknown;
    const parts: Part[] = [];
    const splitter = new JsonSplitter(
      ({ depth }) => depth === 0,
      (part) => parts.push(part),
    );
    for (let at = 0, i = 0; at < text.length; i++) splitter.push(text.slice(at, (at += sizes[i % sizes.length]!)));
    splitter.end();
    const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
    const expected = isObject ? Object.entries(value) : [value].flat().map((one) => [undefined, one]);
    assert.deepEqual(
      parts.map((part) => [part.name, JSON.parse(part.text)]),
      expected,
    );
    const lines = text.split("\n");
    for (const part of parts) assert.ok(lines[part.line - 1]!.includes(part.text.split("\n")[0]!));
  });
  await holds(t, property);
});

test("the format is detected by what comes after a large first value", async (t) => {
  const large = JSON.stringify("x".repeat(300_000));
  for (const [text, format, records] of [
    [`{"value":${large},"key":"a"}\n{"key":"b","value":1}\n`, "pairs", 2],
    [`[{"text":${large},"_id":"a"}]`, "pouchdb", 1],
    [`[["a",${large}]]`, "pairs", 1],
    [`{"entries":[{"key":"a","value":${large}}],"owner":"ann"}`, "object", 2],
    [`{"docs":[{"_id":"a","text":${large}}],"owner":"ann"}`, "object", 2],
    [`{"key":"a","note":${large}}\n{"key":"b","value":1}\n`, "pairs", 2],
  ] as const) {
    const result = await read(text);
    t.deepEqual([result.format, result.lines.length + result.rejected.length], [format, records], text.slice(0, 30));
  }
  t.is((await read(`a,${large}\r\nb,1\r\n`, { keyColumn: "1" })).lines.length, 2, "a table without a header");
});

longTest("huge values and missing quotes end in a result or a clear error", async (t) => {
  const huge = "x".repeat(12_000_000);
  t.is((await read(`A="${huge}"\n`)).lines[0]!.length, pair("A", '""').length + huge.length);
  t.is((await read(`{"key":"${huge}","value":1}\n`)).lines.length, 1);
  await t.throwsAsync(read(`A="open\n${"B=some value\n".repeat(200_000)}`), { instanceOf: FormatError, message: /line 1 is not closed/ });
  const endless = Buffer.alloc(65 * 1024 * 1024, "x");
  endless.write('key,value\na,1\nb,"');
  await t.throwsAsync(read(endless), { instanceOf: FormatError, message: /starts on line 3 is longer than 64 MiB/ });
});

test("a carriage return at the end of a quoted cell is data", async (t) => {
  t.deepEqual((await read('key,value\r\na,"x\r"\r\nb,y\r\nc,z\n')).lines, [pair("a", '"x\\r"'), pair("b", '"y"'), pair("c", '"z"')]);
});

test("a byte order mark decides the encoding, then --encoding, and else it is UTF-8", async (t) => {
  const text = "key,value\nname,Zoë Müller\n";
  const utf16 = (content: string): Buffer => Buffer.from(content, "utf16le");
  const marked = [Buffer.from(`\ufeff${text}`), utf16(`\ufeff${text}`), utf16(`\ufeff${text}`).swap16()];
  const files: (readonly [Buffer, string?])[] = [
    ...marked.flatMap((bytes) => [[bytes] as const, [bytes, "windows-1252"] as const]),
    [Buffer.from(text)],
    [utf16(text), "utf-16le"],
    [latin1(text), "windows-1252"],
  ];
  for (const [bytes, encoding] of files)
    for (const size of [1, 5, 100]) t.deepEqual((await read(bytes, { encoding }, [size])).lines, [pair("name", '"Zoë Müller"')]);
  t.deepEqual((await read(latin1("A=\xdei\xfeli \x80"), { encoding: "cp1254" })).lines, [pair("A", '"Şişli €"')]);
});

test("no code page is guessed, and the refusal names the line and the cure", async (t) => {
  for (const value of ["caf\xe9", "\xdei\xfeli", "\xcf\xf0\xe8\xe2\xe5\xf2", "M\x9fller", "caf\xe9\nc,caf\xc3\xa9"])
    for (const size of [1, 100])
      await t.throwsAsync(read(latin1(`key,value\na,1\nb,${value}\n`), {}, [size]), {
        message: /^line 3 is not valid UTF-8; .*--encoding=windows-1252.*"CSV UTF-8"/,
      });
  await t.throwsAsync(read(latin1(`key,value\n${"a,1\n".repeat(80_000)}z,caf\xe9\n`)), { message: /^line 80002 / });
  await t.throwsAsync(read(Buffer.from("key,value\na,1\n", "utf16le")), { message: /--encoding=utf-16le/ });
});

test("a key set remembers its keys as it grows", (t) => {
  const keys = new KeySet();
  for (let i = 0; i < 20_000; i++) t.assert(keys.add(`key${i}`));
  t.deepEqual([keys.size, keys.add("key7"), keys.has("key19999"), keys.has("key20000")], [20_000, false, true, false]);
});

test("an unquoted TSV keeps its rows, wherever its quotes are", async (t) => {
  const cell = fc.string({ unit: fc.constantFrom('"', "a", ",", " "), maxLength: 4 });
  const property = fc.asyncProperty(fc.array(fc.tuple(cell, cell)), chunkSizes, async (rows, sizes) => {
    const { lines, warnings } = await read(
      `key\ta\tb\n${rows.map(([a, b], at) => `${at}\t${a}\t${b}\n`).join("")}`,
      { asText: true },
      sizes,
    );
    assert.equal(lines.length, rows.length);
    const exact = rows.map(([a, b], at) => pair(String(at), JSON.stringify({ a, b })));
    if (!String(warnings).includes("were removed")) assert.deepEqual(lines, exact);
  });
  await holds(t, property, { numRuns: 200 });
  const { lines } = await read(`key\tvalue\n${`k\t${"v".repeat(1_000)}\n`.repeat(300)}a\t"x\nb\ty"\n`);
  t.is(lines.length, 302, "also beyond the sample");
});
