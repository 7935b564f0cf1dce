/** Any file can be stored and reproduced exactly. */
import test from "ava";
import * as fc from "fast-check";
import { jsonSyntaxError, valueOfFile, toFileBytes } from "../../cmd/cli/values.ts";
import { anyCharacter, holds } from "../support/property.ts";

const space = fc.constantFrom("", " ", "\n", "\r\n", "\n\n", "\t");
const json = fc.tuple(space, fc.json(), space).map((parts) => Buffer.from(parts.join("")));
const text = fc.tuple(fc.string({ unit: anyCharacter }), space).map((parts) => Buffer.from(parts.join("")));
const bytes = fc.uint8Array().map((array) => Buffer.from(array));

test("any file is written out as it was read", async (t) => {
  await holds(
    t,
    fc.property(fc.oneof(json, text, bytes), (file) => {
      t.deepEqual(Buffer.from(toFileBytes(valueOfFile(file))), file);
    }),
    { numRuns: 500 },
  );
});

test("JSON is stored as JSON, lines as a string, and only other data gets a media type", (t) => {
  const cases: [file: string, contentType: string, stored: string][] = [
    ['{ "a": 1 }\n', "", '{ "a": 1 }\n'],
    ['{"a":1}', "", '{"a":1}'],
    ['\ufeff{"a":1}', "", '{"a":1}'],
    ["hello\n", "", '"hello"'],
    ['"quoted"\n', "", '"quoted"\n'],
    ['"quoted"', "text/plain; charset=utf-8", '"quoted"'],
    ["hello", "text/plain; charset=utf-8", "hello"],
    ["hello\r\n", "text/plain; charset=utf-8", "hello\r\n"],
    ['{"a":1,"a":2}\n', "", '"{\\"a\\":1,\\"a\\":2}"'],
    ["%PDF-1.7\u0000", "application/pdf", "%PDF-1.7\u0000"],
  ];
  for (const [file, contentType, stored] of cases) {
    const value = valueOfFile(Buffer.from(file));
    t.deepEqual([value.contentType, Buffer.from(value.bytes).toString()], [contentType, stored]);
  }
});

test("malformed JSON is distinguished from ordinary text", (t) => {
  for (const input of ['{"a":1,}', "{a:1}", "[1,2", ' {"a":1}}']) t.truthy(jsonSyntaxError(input), input);
  for (const input of ["hello", "", "[1]", '{"a":1}\n{"a":2}\n', "a {"]) t.is(jsonSyntaxError(input), undefined, input);
});
