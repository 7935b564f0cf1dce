/** How long a call waits for a primary. This file needs its own process, because it replaces the timer. */
import test from "ava";
import { PrimaryWait } from "../../../lib/server/primary/wait.ts";

test("a call waits anew whenever the primary has served, for 30 s in all", (t) => {
  let nowMs = 0;
  performance.now = () => nowMs;
  t.teardown(() => void Reflect.deleteProperty(performance, "now"));
  const wait = new PrimaryWait(false);
  const verdictAt = (atMs: number, servedMs: number, limitMs = 8_000) => ((nowMs = atMs), wait.verdict(limitMs, servedMs));
  t.deepEqual([verdictAt(0, -Infinity), verdictAt(8_000, -Infinity), verdictAt(8_001, -Infinity)], ["wait", "wait", "no-primary"]);
  t.deepEqual([verdictAt(15_000, 7_000), verdictAt(15_001, 7_000)], ["wait", "no-primary"]);
  t.deepEqual([verdictAt(30_000, 29_000), verdictAt(30_001, 29_000), verdictAt(30_001, 29_000, 65_000)], ["wait", "slow-primary", "wait"]);
});
