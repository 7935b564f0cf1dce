/** Delta-encoded contexts round-trip, a lower bound is a subset, and the encoding is never longer than the whole context. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { Context } from "../../../lib/core/data/context.ts";
import {
  absoluteOf,
  boundRelativeTo,
  RELATIVE_EXCEPTIONS_MAX,
  relativeTo,
  contextBytes,
  wholeContext,
} from "../../../lib/core/data/relative-context.ts";
import { anyContext } from "../../support/messages.ts";
import { holds } from "../../support/property.ts";
import { dots } from "../../support/stores.ts";
import { compared, related } from "../../support/explained.ts";

test("a context round-trips against any base, and is never larger than when sent whole", async (t) => {
  await holds(
    t,
    fc.property(anyContext, anyContext, (context, seen) => {
      const relative = relativeTo(seen, context);
      assert.ok(absoluteOf(relative, seen).equals(context));
      assert.ok(contextBytes(relative.gained) + contextBytes(relative.lacked) <= contextBytes(context));
    }),
  );
});

test("a lower bound is a subset of the context, and includes all of it that the initiator has seen", async (t) => {
  await holds(
    t,
    fc.property(anyContext, anyContext, fc.nat({ max: 3 }), (context, seen, exceptionsMax) => {
      const relative = boundRelativeTo(seen, context, exceptionsMax, context.minus(seen));
      const bound = absoluteOf(relative, seen);
      assert.ok(context.covers(bound));
      assert.ok(bound.covers(seen.minus(seen.minus(context))));
      assert.ok(relative.gained.exceptionCount <= exceptionsMax);
    }),
  );
});

test("after an ordinary outage the encoding is a copy of only the new dots", (t) => {
  const context = new Context();
  for (const name of "abcdefgh") context.addRange(name.repeat(8), 1, 1_000_000);
  const seen = context.clone();
  context.addRange("aaaaaaaa", 1_000_001, 1_000_010);
  const { from, gained, lacked } = relativeTo(seen, context);
  t.deepEqual([from, gained.dotCount(), gained.incarnationCount, lacked.isEmpty], ["seen", 10, 1, true]);
  const whole = wholeContext(context);
  for (const dot of dots("zzzzzzzz", 1)) context.add(dot);
  for (const side of [gained, whole.gained]) t.false(...related(side, "covers", Context.of(dots("zzzzzzzz", 1))));
});

test("if the two differ in too many gaps, the context or its bound is sent whole", (t) => {
  const context = new Context();
  context.addRange("aaaaaaaa", 1, 1_000_000);
  const seen = new Context();
  for (let counter = 1; counter < 4 * RELATIVE_EXCEPTIONS_MAX; counter += 3) seen.addRange("aaaaaaaa", counter, counter);
  seen.addRange("bbbbbbbb", 1, 10);
  const gapped = context.minus(seen);
  for (const [of, from] of [
    [context, seen],
    [gapped, context],
    [seen, new Context()],
    [context, gapped],
  ] as const) {
    t.is(relativeTo(from, of).from, "nothing");
    t.true(...related(absoluteOf(relativeTo(from, of), from), "equals", of));
    const bound = boundRelativeTo(from, of, 64, of.minus(from));
    t.true(...related(of, "covers", absoluteOf(bound, from)));
    t.true(...compared(Math.max(bound.gained.exceptionCount, bound.lacked.exceptionCount), "<=", RELATIVE_EXCEPTIONS_MAX));
  }
});
