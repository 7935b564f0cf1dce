/** The limit on the size of a context applies to the result of a join. */
import test from "ava";
import { RANGES_MAX } from "../../../lib/core/data/codec.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { checkJoinCapacity } from "../../../lib/core/store/capacity.ts";

const [A, B] = ["aaaaaaaa", "bbbbbbbb"];

/** A context with every second dot of an incarnation, up to `2 * gaps`. */
function full(incarnation: string, gaps: number): Context {
  const context = new Context();
  for (let i = 1; i <= gaps; i++) context.add({ incarnation, counter: 2 * i });
  return context;
}

test("dots that fill gaps are accepted, even if they consist of many ranges", (t) => {
  const gaps = Math.ceil(RANGES_MAX * 0.55);
  const context = full(A, gaps);
  const theirs = new Context();
  for (let i = 1; i <= 2 * gaps; i++) theirs.add({ incarnation: A, counter: i });
  const news = theirs.minus(context);
  t.true(context.exceptionCount + news.exceptionCount > RANGES_MAX, "precondition of the test");
  t.notThrows(() => checkJoinCapacity(context, news));
  context.join(news);
  t.is(context.exceptionCount, 0);
});

test("dots that would create too many gaps are rejected before the join", (t) => {
  const context = full(A, Math.ceil(RANGES_MAX * 0.55));
  const before = context.exceptionCount;
  t.throws(() => checkJoinCapacity(context, full(B, Math.ceil(RANGES_MAX * 0.55))), { message: /gaps/ });
  t.is(context.exceptionCount, before);
});
