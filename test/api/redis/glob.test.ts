import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { parseGlob } from "../../../lib/api/commands/glob.ts";
import { holds } from "../../support/property.ts";

const CASES: readonly (readonly [pattern: string, matching: string, other: string])[] = [
  ["user:*", "user:1", "user"],
  ["h?llo", "hallo", "hllo"],
  ["h[ae]llo", "hello", "hillo"],
  ["h[^e]llo", "hallo", "hello"],
  ["h[a-c]llo", "hbllo", "hdllo"],
  ["a\\*b", "a*b", "axb"],
  ["*ab*b", "xababab", "xaba"],
  ["?", "ü", "üü"],
  ["[\\]]", "]", "\\"],
];

test("patterns match as they do in Redis", (t) => {
  for (const [pattern, matching, other] of CASES) {
    t.true(parseGlob(pattern).matches(matching), `${pattern} ${matching}`);
    t.false(parseGlob(pattern).matches(other), `${pattern} ${other}`);
  }
});

test("every match starts with the prefix, and a star matches any text", async (t) => {
  const text = fc.string({ unit: fc.constantFrom("a", "b", "*", "?", "[", "]", "\\", "-", "^"), maxLength: 8 });
  await holds(
    t,
    fc.property(text, text, (pattern, tried) => {
      const glob = parseGlob(pattern);
      assert(!glob.matches(tried) || tried.startsWith(glob.prefix));
      assert(parseGlob(`*${pattern.replace(/[*?[\]\\^-]/g, "\\$&")}*`).matches(`${tried}${pattern}${tried}`));
    }),
  );
});

test("a pattern full of stars does not cause exponential backtracking", (t) => {
  const { matches } = parseGlob(`${"*a".repeat(500)}b`);
  t.false(matches("a".repeat(1_000)));
});

test("a pattern that is too long, or would take quadratic time, is refused", (t) => {
  t.throws(() => parseGlob("?".repeat(2_049)), { message: /limited to 2048 characters/ });
  const { matches } = parseGlob(`*${"a".repeat(1_000)}b`);
  t.true(matches(`${"a".repeat(1_010)}b`));
  t.throws(() => matches("a".repeat(100_000)), { message: /takes too long to match/ });
});
