/** The fast path for pairs returns either the scanner's result or undefined. */
import test from "ava";
import fc from "fast-check";
import { parsePairs, plainPair } from "../../../lib/core/json/json.ts";
import { holds } from "../../support/property.ts";

test("the fast path parses a simple pair like the scanner", (t) => {
  for (const value of ['"x"', '""', '"a b!#[]~{}"', "0", "-0", "-17", "9007199254740993", "true", "false", "null"])
    for (const key of ["a", "", "key with a space", "__proto__"]) {
      const text = `{"key":${JSON.stringify(key)},"value":${value}}`;
      t.deepEqual(plainPair(text), { key, valueText: value });
      t.deepEqual(parsePairs(text), { ok: true, pairs: [{ key, valueText: value }] });
    }
});

test("any pair that the fast path returns equals the scanner's result", (t) => {
  const parts = [
    '{"key":',
    '"a"',
    '"value":',
    ",",
    "}",
    "{",
    "1",
    "01",
    "-",
    '"',
    "\\",
    '\\"',
    " ",
    "\n",
    "\u0000",
    "\u007f",
    "ü",
    "null",
    "[]",
    "1.5",
    "x",
  ];
  const anything = fc.array(fc.constantFrom(...parts), { maxLength: 9 }).map((some) => some.join(""));
  const nearly = fc.tuple(anything, anything).map(([key, value]) => `{"key":"${key}","value":${value}}`);
  holds(
    t,
    fc.property(fc.oneof(anything, nearly), (text) => {
      const pair = plainPair(text);
      if (pair !== undefined) t.deepEqual(parsePairs(text), { ok: true, pairs: [pair] });
    }),
    { numRuns: 3_000 },
  );
  for (const text of ['{"key":"a","value":1}\n', '[{"key":"a","value":1}]', `{"key":"a","value":"${"x".repeat(5_000)}"}`])
    t.is(plainPair(text), undefined);
});
