import test from "ava";
import { BodyBudget } from "../../lib/runtime/body-budget.ts";

const MB = 1_000_000;

test("large bodies share the budget, and a refused one returns what it had", (t) => {
  const budget = new BodyBudget(3 * MB);
  const [first, second] = [budget.reserve(), budget.reserve()];
  t.deepEqual([first.growTo(2 * MB), second.growTo(MB), second.growTo(MB + 1)], [true, true, false]);
  second.release();
  t.deepEqual([first.growTo(3 * MB), first.growTo(3 * MB + 1)], [true, false]);
});

test("a small body is read while large ones hold the whole budget", (t) => {
  const budget = new BodyBudget(MB);
  t.true(budget.reserve().growTo(MB));
  t.deepEqual([budget.reserve().growTo(65_536), budget.reserve().growTo(65_537)], [true, false]);
});
