import * as fc from "fast-check";
import test from "ava";
import { ReplayWindow } from "../../../lib/net/auth/replay-window.ts";
import { holds } from "../../support/property.ts";

const WINDOW = 1_024;

test("each counter is accepted at most once, and on first use unless it is older than the window", async (t) => {
  const steps = fc.array(fc.oneof(fc.integer({ min: 0, max: 40 }), fc.integer({ min: 0, max: 5_000 })), { maxLength: 300 });
  await holds(
    t,
    fc.property(steps, fc.array(fc.integer({ min: 0, max: 1_200 }), { maxLength: 300 }), (ups, backs) => {
      const window = new ReplayWindow();
      const seen = new Set<number>();
      let highest = -1;
      for (const [i, up] of ups.entries()) {
        const count = Math.max(0, highest + up - (backs[i] ?? 0));
        const isOld = count <= highest - WINDOW;
        const expected = !isOld && !seen.has(count);
        if (window.accept(count) !== expected) return false;
        seen.add(count);
        highest = Math.max(highest, count);
      }
      return true;
    }),
  );
});

test("counters beyond 32 bits are distinguished", (t) => {
  const window = new ReplayWindow();
  const base = 2 ** 45;
  t.true(window.accept(base));
  t.true(window.accept(base - 1));
  t.false(window.accept(base));
  t.false(window.accept(base - WINDOW));
});
