/** The cluster time on a node: what is saved in the data folder, and what is logged. */
import { readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import type { Clock, Log } from "../../lib/core/ports.ts";
import { readBoot } from "../../lib/runtime/boot.ts";
import { createSystemClock } from "../../lib/runtime/clock.ts";
import { createClockLines, openNodeTime, TIME_FILE } from "../../lib/server/node-time.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { compared } from "../support/explained.ts";

const HOUR_MS = 3_600_000;

function createLines(): { readonly log: Log; readonly take: () => string[] } {
  const lines: string[] = [];
  return { log: { write: (level, line) => void lines.push(`${level}: ${line}`) }, take: () => lines.splice(0) };
}

function offBy(ms: number): Clock {
  const machine = createSystemClock();
  return {
    now() {
      const { wallMs, monotonicMs } = machine.now();
      return { wallMs: wallMs + ms, monotonicMs };
    },
  };
}

test("a wrong clock is logged once, again when it is much further off, and when it is correct", (t) => {
  const { log, take } = createLines();
  const tell = createClockLines(log);
  const linesAt = (clockAheadMs: number, isClockInMajority = false, steppedMs = 0, isGuessed = false) => {
    tell({ clockAheadMs, isClockInMajority, isGuessed, takeStep: () => steppedMs });
    return take().join("\n");
  };
  t.is(linesAt(900), "");
  t.regex(linesAt(HOUR_MS), /^warn: this machine's clock is 60 min ahead of the cluster time: .*chrony$/);
  t.is(linesAt(HOUR_MS + 60_000), "");
  t.regex(linesAt(3 * HOUR_MS), /3 h ahead of/);
  t.regex(linesAt(-5_000), /5 s behind the cluster time/);
  t.regex(linesAt(3), /^info: .*agree again$/);
  t.is(linesAt(3), "");
  t.regex(linesAt(HOUR_MS, true), /^info: the cluster time is 60 min behind the machines' clocks/);
  t.regex(linesAt(3, false, -HOUR_MS), /^warn: .* corrected, 60 min back: TTLs .* end 60 min late$/m);
  t.regex(linesAt(3, false, 72 * HOUR_MS), /^warn: .* corrected, 3 d forward: TTLs .* keep their length$/m);
  t.regex(linesAt(HOUR_MS, false, -HOUR_MS, true), /guessed again, 60 min back.*\n.*the cluster time, which is a guess/);
});

test("a restarted process continues with the saved cluster time, regardless of the machine's clock", async (t) => {
  const folder = await temporaryFolder(t);
  const { log } = createLines();
  const open = (offMs: number, count: number) => openNodeTime({ machine: offBy(offMs), folder, stampMs: 0, isEmpty: count === 0, log });
  open(0, 0).onTick();
  t.is((await stat(join(folder, TIME_FILE))).mode & 0o777, 0o600);
  for (const offMs of [HOUR_MS, -HOUR_MS]) {
    const again = open(offMs, 1);
    if (readBoot().id === undefined) t.true(again.time.isGuessed, "the system has no boot id");
    else t.true(...compared(Math.abs(again.clock.now().wallMs - Date.now()), "<", 5_000));
  }
  await writeFile(join(folder, TIME_FILE), (await readFile(join(folder, TIME_FILE), "utf8")).slice(0, 40));
  t.true(open(0, 1).time.isGuessed, "a truncated file is ignored");
});
