/** A value that does not fit is shown from where it differs. */
import test from "ava";
import * as fc from "fast-check";
import { fromDifference, oneLine } from "../../lib/web/format.ts";
import { holds } from "../support/property.ts";

test("two different values differ within the characters that fit", async (t) => {
  const property = fc.property(
    fc.string({ maxLength: 80 }),
    fc.string(),
    fc.string(),
    fc.integer({ min: 4, max: 30 }),
    (start, a, b, room) => {
      fc.pre(a !== b);
      const texts = [start + a, start + b];
      const [one, other] = texts.map((text) => fromDifference(text, texts, room).slice(0, room));
      t.not(one, other);
    },
  );
  await holds(t, property);
});

test("equal and short values are shown whole, and on one line", (t) => {
  t.is(fromDifference("a long value that all nodes have", ["a long value that all nodes have"], 8), "a long value that all nodes have");
  t.is(fromDifference("apple1", ["apple2"], 8), "apple1");
  t.is(oneLine("server {\r\n  listen\t80;\n}"), "server {↵listen 80;↵}");
});
