/** Touch metadata is stored as text after the writer's name, and ordinary names are not mistaken for it. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { decodeSiblings, encodeSiblings } from "../../../lib/core/data/codec.ts";
import { asCopy, byOriginal, withCopies } from "../../../lib/core/store/copies.ts";
import { COUNTER_MAX, type Dot } from "../../../lib/core/data/dot.ts";
import { dotsOf, latestOf, type Siblings } from "../../../lib/core/data/entry.ts";
import { dotsSeenIn } from "../../../lib/core/policy/stored.ts";
import { nameWithTouch, touchIn } from "../../../lib/core/data/touched.ts";
import { holds } from "../../support/property.ts";
import { createSibling } from "../../support/states.ts";

const anyDot: fc.Arbitrary<Dot> = fc
  .tuple(fc.array(fc.nat({ max: 255 }), { minLength: 8, maxLength: 8 }), fc.integer({ min: 1, max: COUNTER_MAX }))
  .map(([bytes, counter]) => ({ incarnation: String.fromCharCode(...bytes), counter }));
const [d1, d2, d3, d4] = [1, 2, 3, 4].map((counter) => ({ incarnation: "aaaaaaaa", counter })) as [Dot, Dot, Dot, Dot];

test("touch metadata round-trips for any names", async (t) => {
  const touched = fc
    .tuple(anyDot, fc.string(), fc.option(anyDot, { nil: undefined }))
    .map(([original, by, expiringSince]) => ({ original, by, expiringSince }));
  const name = fc.oneof(fc.string(), fc.constantFrom("n1 (touched by n2: )", "a)", ": ", "é (touched by"));
  await holds(
    t,
    fc.property(name, touched, (writer, touch) => {
      const text = nameWithTouch(writer, touch);
      const found = touchIn(text);
      assert.deepEqual(found, { writer, touched: touch });
      assert.equal(nameWithTouch(found.writer, found.touched), text);
    }),
  );
});

test("a name that only resembles touch metadata stays a name", (t) => {
  const dot = "00c0ffee00c0ffee:7";
  t.truthy(touchIn(`n1 (touched by n2: ${dot})`));
  for (const name of ["n1", "", ")", "n1 (old)", `n1 (touched by n2: ${dot}) `, `n1 (touched by n2: ${dot.toUpperCase()})`])
    t.is(touchIn(name), undefined);
  for (const counter of ["0", "07", "4294967296"]) t.is(touchIn(`n1 (touched by n2: 00c0ffee00c0ffee:${counter})`), undefined);
});

test("a copy keeps its original's writer and time, also in a record; with long names it becomes an independent write", (t) => {
  const written = createSibling(d1, { writer: "n1", stamp: { ms: 7, tick: 1 }, expiresAtMs: 50 });
  const copy = asCopy(createSibling(d2, { writer: "n2", stamp: { ms: 9, tick: 0 }, expiresAtMs: 90 }), [written]);
  t.like(copy, { writer: "n1", stamp: { ms: 7, tick: 1 }, expiresAtMs: 90, touched: { original: d1, by: "n2", expiringSince: d1 } });
  t.like(asCopy(createSibling(d3, { writer: "n3" }), [copy]), { writer: "n1", touched: { original: d1, by: "n3", expiringSince: d1 } });
  const [read] = decodeSiblings(encodeSiblings([copy]));
  t.deepEqual(read!.touched, copy.touched);
  t.deepEqual(encodeSiblings([read!]), encodeSiblings([copy]));
  const long = createSibling(d2, { writer: "n".repeat(250) });
  t.is(asCopy(long, [written]), long);
});

test("seeing one copy counts as seeing all, and the copy with the latest expiry is shown", (t) => {
  const touched = { original: d1, by: "n2", expiringSince: undefined };
  const copies: Siblings = [createSibling(d2, { touched, expiresAtMs: 90 }), createSibling(d3, { touched, expiresAtMs: 70 })];
  const all = [...copies, createSibling(d4, { stamp: { ms: 0, tick: 0 } })];
  for (const seen of [d1, d2, d3]) t.deepEqual(new Set(withCopies(all, [seen])), new Set([seen, d2, d3]));
  t.deepEqual(withCopies(all, [d4]), [d4]);
  t.deepEqual(byOriginal(all).map(dotsOf), [[d2, d3], [d4]]);
  t.deepEqual(dotsSeenIn(all), [d2, d3, d4, d2, d1]);
  t.is(latestOf(all, 0), copies[0]);
});
