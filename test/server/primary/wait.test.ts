/** How long a call waits for a primary. This file needs its own process, because it replaces the timer. */
import test, { type ExecutionContext } from "ava";
import { PrimaryWait } from "../../../lib/server/primary/wait.ts";

/** How long a call waits for a primary that serves nobody. */
const LIMIT_MS = 8_000;

/** How long it waits in all for a primary that keeps serving others. */
const SLOW_MS = 30_000;

const NEVER = -Infinity;

/** Begins a wait at time 0. The result gives the verdict at `atMs`, if a primary has last served at `servedMs`. */
function beginWait(t: ExecutionContext) {
  let nowMs = 0;
  performance.now = () => nowMs;
  t.teardown(() => void Reflect.deleteProperty(performance, "now"));
  const wait = new PrimaryWait(false);
  t.is(wait.verdict(LIMIT_MS, NEVER), "wait");
  return ({ atMs, servedMs, limitMs = LIMIT_MS }: { atMs: number; servedMs: number; limitMs?: number }) => {
    nowMs = atMs;
    return wait.verdict(limitMs, servedMs);
  };
}

test.serial("a call gives up after its limit if no primary has served", (t) => {
  const verdict = beginWait(t);
  t.is(verdict({ atMs: LIMIT_MS, servedMs: NEVER }), "wait");
  t.is(verdict({ atMs: LIMIT_MS + 1, servedMs: NEVER }), "no-primary");
});

test.serial("a call waits anew whenever the primary has served", (t) => {
  const verdict = beginWait(t);
  const servedMs = LIMIT_MS - 1_000;
  t.is(verdict({ atMs: servedMs + LIMIT_MS, servedMs }), "wait");
  t.is(verdict({ atMs: servedMs + LIMIT_MS + 1, servedMs }), "no-primary");
});

test.serial("a call waits for a slow primary for 30 s in all, or for its limit if that is longer", (t) => {
  const verdict = beginWait(t);
  const servedMs = SLOW_MS - 1_000;
  t.is(verdict({ atMs: SLOW_MS, servedMs }), "wait");
  t.is(verdict({ atMs: SLOW_MS + 1, servedMs }), "slow-primary");
  t.is(verdict({ atMs: SLOW_MS + 1, servedMs, limitMs: 2 * SLOW_MS }), "wait");
});
