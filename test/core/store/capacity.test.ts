/** The limit on a context's incarnations applies to the result of a join. */
import test from "ava";
import { INCARNATIONS_MAX } from "../../../lib/core/data/codec.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { checkJoinCapacity } from "../../../lib/core/store/capacity.ts";

function writers(from: number, to: number): Context {
  return Context.of(Array.from({ length: to - from }, (_, i) => ({ incarnation: String(from + i).padStart(8, "i"), counter: 1 })));
}

test("incarnations that both contexts have count once", (t) => {
  const context = writers(0, INCARNATIONS_MAX - 1);
  t.notThrows(() => checkJoinCapacity(context, writers(100, INCARNATIONS_MAX)));
  t.throws(() => checkJoinCapacity(context, writers(100, INCARNATIONS_MAX + 1)), { message: /writers/ });
});
