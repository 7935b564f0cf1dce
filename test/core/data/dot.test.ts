/** Dots sort like their keys, and round-trip through them. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { DotSource } from "../../../lib/core/store/dots-and-stamps.ts";
import { Context } from "../../../lib/core/data/context.ts";
import {
  compareDots,
  COUNTER_MAX,
  dotKey,
  dotOfKey,
  formatDot,
  includesDot,
  incarnationLow32,
  newIncarnation,
  sameDot,
  type Dot,
} from "../../../lib/core/data/dot.ts";
import { createScriptedRandom, createRandom } from "../../support/deterministic.ts";
import { holds } from "../../support/property.ts";

const incarnations = fc
  .uint8Array({ minLength: 8, maxLength: 8 })
  .map((bytes) => Buffer.from(bytes).toString("latin1"))
  .filter((incarnation) => incarnation.length === 8);
const counters = fc.oneof(fc.integer({ min: 1, max: 300 }), fc.integer({ min: 1, max: COUNTER_MAX }), fc.constant(COUNTER_MAX));
const anyDot: fc.Arbitrary<Dot> = fc.record({ incarnation: incarnations, counter: counters }, { noNullPrototype: true });

test("a dot round-trips through a key of twelve one-byte characters", async (t) => {
  await holds(
    t,
    fc.property(anyDot, (dot) => {
      const key = dotKey(dot.incarnation, dot.counter);
      assert.equal(key.length, 12);
      assert.ok([...key].every((letter) => letter.charCodeAt(0) < 256));
      assert.deepEqual(dotOfKey(key), dot);
    }),
  );
});

test("keys are in the order of their dots", async (t) => {
  await holds(
    t,
    fc.property(anyDot, anyDot, fc.boolean(), (a, other, sameIncarnation) => {
      const b = sameIncarnation ? { ...other, incarnation: a.incarnation } : other;
      const [keyA, keyB] = [dotKey(a.incarnation, a.counter), dotKey(b.incarnation, b.counter)];
      assert.equal(Math.sign(compareDots(a, b)), keyA < keyB ? -1 : keyA > keyB ? 1 : 0);
      assert.equal(Math.sign(compareDots(b, a)) + Math.sign(compareDots(a, b)), 0);
      assert.equal(sameDot(a, b), keyA === keyB);
    }),
  );
});

test("an incarnation consists of two random numbers, and the second is the low half", (t) => {
  const incarnation = newIncarnation(createScriptedRandom([0x00c0ffee, 0xdeadbeef]));
  t.is(formatDot({ incarnation, counter: 7 }), "00c0ffeedeadbeef:7");
  t.is(incarnationLow32(incarnation), 0xdeadbeef);
});

test("includesDot compares both incarnation and counter", (t) => {
  const dots = [
    { incarnation: "aaaaaaaa", counter: 1 },
    { incarnation: "bbbbbbbb", counter: 2 },
  ];
  t.true(includesDot(dots, { incarnation: "bbbbbbbb", counter: 2 }));
  t.false(includesDot(dots, { incarnation: "bbbbbbbb", counter: 1 }));
  t.false(includesDot(dots, { incarnation: "aaaaaaaa", counter: 2 }));
});

test("a dot source counts from 1, and generates its incarnation at the first dot", (t) => {
  const source = new DotSource(createRandom(1));
  t.is(source.incarnation, undefined);
  const issued = [source.next(new Context()), source.next(new Context()), source.next(new Context())];
  t.deepEqual(
    issued.map(({ counter }) => counter),
    [1, 2, 3],
  );
  t.deepEqual(new Set(issued.map(({ incarnation }) => incarnation)), new Set([source.incarnation]));
  t.is(source.counter, 3);
});

test("a fresh incarnation differs in its low half from all that were ever seen", (t) => {
  const seen = Context.of([{ incarnation: newIncarnation(createScriptedRandom([1, 0x77])), counter: 1 }]);
  const source = new DotSource(createScriptedRandom([2, 0x77, 3, 0x77, 4, 0x78]));
  const { incarnation } = source.next(seen);
  t.is(formatDot({ incarnation, counter: 1 }), "0000000400000078:1");
});

test("after rotating the incarnation, the counter restarts", (t) => {
  const source = new DotSource(createRandom(1));
  const before = source.next(new Context());
  source.rotate();
  const after = source.next(Context.of([before]));
  t.not(after.incarnation, before.incarnation);
  t.is(after.counter, 1);
});
