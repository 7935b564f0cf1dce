/** What an export writes, an import reads back; what it cannot keep, it reports. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import test from "ava";
import * as fc from "fast-check";
import { NativeWriter } from "../../../../lib/client/formats/native-format.ts";
import { FormatError } from "../../../../lib/client/formats/records.ts";
import { LOSSY_FORMATS, LossyWriter } from "../../../../lib/client/formats/writers.ts";
import { anyCharacter, holds } from "../../../support/property.ts";
import { pair, read } from "../read.ts";

const LINES = [pair("a", '"é"'), pair("b", "2")];

function nativeExport(lostKeys = 0): string {
  const writer = new NativeWriter();
  const [header, body] = [writer.begin(""), `${LINES.join("\n")}\n`];
  writer.add(Buffer.from(body), LINES.length);
  return header + body + writer.end(lostKeys);
}

function write(name: string, lines: readonly string[], prefix = ""): { readonly text: string; readonly warnings: string[] } {
  const format = LOSSY_FORMATS[name]!;
  const writer = new LossyWriter(format, prefix);
  return { text: format.begin + lines.map((line) => writer.write(line)).join("") + format.end, warnings: [...writer.warnings.keys()] };
}

test("an export survives other line ends and blank lines", async (t) => {
  for (const end of ["\n", "\r\n", "\r", "\r\n\r\n", "\n  \n"])
    t.like(await read(end + nativeExport().replaceAll("\n", end), {}, [10]), { format: "concord", lines: LINES, incomplete: undefined });
});

test("a truncated, edited or doubled export is refused", async (t) => {
  const text = nativeExport();
  for (let end = 1; end < text.length - 1; end++)
    await t.throwsAsync(read(text.slice(0, end)), { instanceOf: FormatError }, text.slice(0, end));
  await t.throwsAsync(read(text.replace(":2}\n", ":3}\n")), { message: /checksum/ });
  await t.throwsAsync(read(text.replace(`${LINES[0]}\n`, "")), { message: /has 1 keys, but its last line says 2/ });
  await t.throwsAsync(read(`${text}\n${text}`), { message: /line 6 follows the end/ });
});

test("an export from a node that had lost keys is incomplete", async (t) => {
  t.like(await read(nativeExport(3)), { lines: LINES, incomplete: "the exporting node had lost 3 of its keys" });
});

test("JSON and CSV exports are read back to the same values, without warnings", async (t) => {
  const awkward = fc.constantFrom("=1+1", "'=1", "＝1", "\n=1", "-5", "42", "a;b", 'say "hi"', " x ", "x\r");
  const value = fc.oneof(fc.string({ unit: anyCharacter }), awkward, fc.jsonValue({ maxDepth: 2 }));
  const key = fc.oneof(fc.string({ unit: "grapheme", minLength: 1 }), fc.constantFrom("=a", " b", "'@c"));
  const entries = fc.uniqueArray(fc.tuple(key, value), { selector: ([name]) => name, minLength: 1, maxLength: 6 });
  const property = fc.asyncProperty(entries, fc.constantFrom("json", "csv"), async (all, format) => {
    const lines = all.map(([name, content]) => pair(name, JSON.stringify(content)));
    const result = await read(write(format, lines).text);
    assert.deepEqual([result.lines, result.warnings], [lines, []]);
  });
  await holds(t, property, { numRuns: 200 });
});

test("an env export is read back to the same strings", async (t) => {
  const property = fc.asyncProperty(fc.string({ unit: fc.oneof(anyCharacter, fc.constantFrom(..."'\"\\$`\n\r#n")) }), async (value) => {
    const { text } = write("env", [pair("app/A", JSON.stringify(value))], "app/");
    assert.deepEqual((await read(text)).lines, [pair("A", JSON.stringify(value))]);
  });
  await holds(t, property);
});

test("a shell reads an env export to the same strings; the export warns where dotenv will not", (t) => {
  const shared = ["plain", "two words", 'a "b" $c `d` \\e', "it's", "two\nlines", "it's\ntwo lines"];
  for (const value of [...shared, 'it\'s "x" $HOME']) {
    const { text, warnings } = write("env", [pair("A", JSON.stringify(value))]);
    t.is(execFileSync("sh", ["-c", `${text}printf %s "$A"`], { encoding: "utf8" }), value);
    t.regex(warnings.join(), shared.includes(value) ? /^$/ : /^dotenv will keep the backslashes/);
  }
});

test("an export reports what its format cannot hold", (t) => {
  const lines = [
    pair("a/b", "1"),
    pair("a", '"/w==","contentType":"image/png","encoding":"base64"'),
    pair("b", '1,"ttl":5,"merge":"counter"'),
  ];
  t.deepEqual(write("env", lines), {
    text: "b=1\n",
    warnings: [
      "keys that are not valid variable names were left out",
      "binary values were left out",
      "expiry times were left out",
      "merge policies were left out, so hashes, sets and counters will be read back as plain values",
      "numbers and other JSON values will be read back as strings",
    ],
  });
});

test("every lossy format warns about collections and the TTLs of fields", (t) => {
  const lines = [pair("a", '["x"],"collection":"list"'), pair("b", '{"f":1},"merge":"fields","fieldTtls":{"f":5}')];
  for (const name of Object.keys(LOSSY_FORMATS))
    for (const loss of [/^lists, sorted sets and streams/m, /hashes, sets/, /expiry times of fields/])
      t.regex(write(name, lines).warnings.join("\n"), loss);
});
