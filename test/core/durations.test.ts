/** Durations in flags, and in messages. */
import test from "ava";
import { DAY_MS, durationText, fineDurationText, HOUR_MS, offsetText, parseDuration } from "../../lib/core/durations.ts";

test("a duration needs a unit for each number", (t) => {
  t.deepEqual(["500ms", "1m30s", "1.5h", "2d"].map(parseDuration), [500, 90_000, 1.5 * HOUR_MS, 2 * DAY_MS]);
  for (const text of ["", "5", "0s", "-1s", "1h30", "1 h", "1w"]) t.is(parseDuration(text), undefined, text);
});

test("a duration is printed in the largest unit that gives at least 2", (t) => {
  const texts = [-5, 119_000, 119_600, HOUR_MS - 1, 2 * HOUR_MS, 47 * HOUR_MS, 2 * DAY_MS].map(durationText);
  t.deepEqual(texts, ["0 s", "119 s", "2 min", "60 min", "2 h", "47 h", "2 d"]);
  t.deepEqual([fineDurationText(41), offsetText(-5_000), offsetText(HOUR_MS)], ["41 ms", "5 s behind", "60 min ahead of"]);
});
