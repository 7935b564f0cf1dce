/** Causal facts keep their stored text, and ordinary names are not mistaken for it. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { decodeSiblings, encodeSiblings } from "../../../lib/core/data/codec.ts";
import { asCopy, byOriginal, withCopies } from "../../../lib/core/store/copies.ts";
import { COUNTER_MAX, type Dot } from "../../../lib/core/data/dot.ts";
import { dotsOf, latestOf, type Siblings } from "../../../lib/core/data/entry.ts";
import { dotsSeenIn } from "../../../lib/core/policy/stored.ts";
import * as causal from "../../../lib/core/data/causal-text.ts";
import { holds } from "../../support/property.ts";
import { createSibling } from "../../support/states.ts";

const anyDot: fc.Arbitrary<Dot> = fc
  .tuple(fc.array(fc.nat({ max: 255 }), { minLength: 8, maxLength: 8 }), fc.integer({ min: 1, max: COUNTER_MAX }))
  .map(([bytes, counter]) => ({ incarnation: String.fromCharCode(...bytes), counter }));
const [d1, d2, d3, d4] = [1, 2, 3, 4].map((counter) => ({ incarnation: "aaaaaaaa", counter })) as [Dot, Dot, Dot, Dot];

test("each fact is written as earlier releases wrote it, and is read back", (t) => {
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");
  const stamp = { ms: 72, tick: 1 };
  const lives = causal.oldestLives(
    [...causal.eachLife(causal.begunBy("b", { ms: 108, tick: 0 })), ...causal.eachLife(causal.begunBy("a", stamp))],
    8,
  );
  const facts = { writer: "n1", lives, touched: { original: d1, by: "n2", expiringSince: d2 } };
  const name = "n1 (life 20.1.2p 30.0.2q) (touched by n2: 6161616161616161:1, expiring since 6161616161616161:2)";
  t.is(causal.storedName(facts), name);
  t.deepEqual(causal.factsIn(name), facts);
  t.deepEqual(causal.factsIn("n1 (kept ttl version 2)"), { writer: "n1" });
  t.deepEqual(causal.eachLife(lives).map(causal.startMsOf), [72, 108]);

  const term = causal.termValue([{ dot: d2 }], lives);
  t.is(text(term), "\x01\0\0\0\x02\0\0\0aaaaaaaa20.1.2p 30.0.2q");
  t.deepEqual([causal.livesOfTerm(term), causal.termNames(term, d2), causal.termNames(term, d1)], [lives, true, false]);
  const zero = causal.zeroValue(36, stamp, "{}");
  t.deepEqual([text(zero), causal.livesOfTerm(zero), text(causal.counterIn(zero))], ["\0\0\0\x0010.20-1{}", "10.20-1", "{}"]);

  const generation = causal.generationCreatedBy(d1, stamp);
  const ttl = { contentType: causal.ttlType(generation, [d1, d2], 80) };
  t.is(ttl.contentType, 'text/plain; generation="72.1.61616161"; seen="6161616161616161:2"');
  t.deepEqual([causal.generationNamedBy(ttl), causal.creationStampOf(generation), causal.seenBy(ttl)], [generation, stamp, [d2]]);
  t.is(text(causal.ttlValue(causal.ttlIn("3 500"))), "3 500");
  const renewal = { contentType: "application/octet-stream; renews=5-9" };
  t.is(causal.renewalType(causal.lifetimeOf(renewal)), renewal.contentType);
});

test("touch metadata round-trips for any names", async (t) => {
  const touched = fc
    .tuple(anyDot, fc.string(), fc.option(anyDot, { nil: undefined }))
    .map(([original, by, expiringSince]) => ({ original, by, expiringSince }));
  const name = fc.oneof(fc.string(), fc.constantFrom("n1 (touched by n2: )", "a)", ": ", "é (touched by"));
  await holds(
    t,
    fc.property(name, touched, (writer, touch) => {
      const text = causal.storedName({ writer, touched: touch });
      const found = causal.factsIn(text);
      assert.deepEqual(found, { writer, lives: undefined, touched: touch });
      assert.equal(causal.storedName(found), text);
    }),
  );
});

test("a name that only resembles touch metadata stays a name", (t) => {
  const dot = "00c0ffee00c0ffee:7";
  t.truthy(causal.factsIn(`n1 (touched by n2: ${dot})`));
  for (const name of ["n1", "", ")", "n1 (old)", `n1 (touched by n2: ${dot}) `, `n1 (touched by n2: ${dot.toUpperCase()})`])
    t.is(causal.factsIn(name), undefined);
  for (const counter of ["0", "07", "4294967296"]) t.is(causal.factsIn(`n1 (touched by n2: 00c0ffee00c0ffee:${counter})`), undefined);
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
