/** Stalled repairs are reported after minutes, with the latest reason, and never while data is arriving. */
import test from "ava";
import { Stalls } from "../../../lib/cluster/repair/stalls.ts";
import { at, START_MS } from "../../support/deterministic.ts";

const MINUTE_MS = 60_000;

test("a peer that differs for minutes is reported with time and reason, and logged periodically", (t) => {
  const stalls = new Stalls();
  stalls.onDiffers("b", at(1_000));
  stalls.onEnded("b", "interrupted", undefined);
  t.deepEqual([stalls.list(at(MINUTE_MS)), stalls.onTick(at(MINUTE_MS))], [[], []]);
  const why = "it does not respond to repair requests";
  t.deepEqual(stalls.list(at(3 * MINUTE_MS)), [{ peer: "b", sinceMs: START_MS + 1_000, why }]);
  let lines = 0;
  for (let ms = 0; ms < 60 * MINUTE_MS; ms += 1_000) {
    stalls.onDiffers("b", at(ms));
    lines += stalls.onTick(at(ms)).length;
  }
  t.is(lines, 6);
  stalls.onEnded("b", "interrupted", "its frame is malformed");
  t.is(stalls.list(at(60 * MINUTE_MS))[0]?.why, "its frame is malformed");
  stalls.forget("b");
  t.deepEqual(stalls.list(at(60 * MINUTE_MS)), []);
});

test("a slow repair is not stalled while it makes progress", (t) => {
  const stalls = new Stalls();
  stalls.onDiffers("b", at(0));
  for (let ms = 0; ms < 60 * MINUTE_MS; ms += MINUTE_MS) {
    stalls.onProgress("b", at(ms));
    t.deepEqual(stalls.onTick(at(ms)), []);
  }
  stalls.onEnded("b", "joined", undefined);
  t.deepEqual(stalls.list(at(120 * MINUTE_MS)), []);
});
