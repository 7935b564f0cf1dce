/** The time of a node on a machine: what it keeps in its folder, and what it tells people. */
import { readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import type { ClusterTime } from "../../lib/core/time/cluster-time.ts";
import type { Clock, Log } from "../../lib/core/ports.ts";
import { readBoot } from "../../lib/runtime/boot.ts";
import { createSystemClock } from "../../lib/runtime/clock.ts";
import { createClockLines, openNodeTime, TIME_FILE } from "../../lib/server/node-time.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { temporaryFolder } from "../e2e/support.ts";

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

test("a clock that is off is told once, again when it is much further off, and when it is right", (t) => {
  const { log, take } = createLines();
  const tell = createClockLines(log);
  const look = (clockAheadMs: number, isClockOfMost = false, steppedMs = 0) => {
    tell({ clockAheadMs, isClockOfMost, takeStep: () => steppedMs } satisfies Pick<
      ClusterTime,
      "clockAheadMs" | "isClockOfMost" | "takeStep"
    >);
    return take().join("\n");
  };
  t.is(look(900), "");
  t.regex(look(HOUR_MS), /^warn: this machine's clock is 60 min ahead of the time of the nodes: .*chrony$/);
  t.is(look(HOUR_MS + 60_000), "");
  t.regex(look(3 * HOUR_MS), /3\.0 h ahead of/);
  t.regex(look(-5_000), /5\.0 s behind the time/);
  t.regex(look(3), /^info: .*agree again$/);
  t.is(look(3), "");
  t.regex(look(HOUR_MS, true), /^info: values expire by a time that is 60 min behind the clocks/);
  t.regex(look(3, false, -HOUR_MS), /^warn: the time by which values expire here was 60 min ahead of that of the other nodes/m);
});

test("the next process goes on with the time of the last, whatever the clock shows by then", async (t) => {
  const folder = await temporaryFolder(t);
  const { log } = createLines();
  const open = (offMs: number, count: number) =>
    openNodeTime({ machine: offBy(offMs), folder, storage: createMemoryStorage(), store: { count }, log });
  open(0, 0).onTick();
  t.is((await stat(join(folder, TIME_FILE))).mode & 0o777, 0o600);
  for (const offMs of [HOUR_MS, -HOUR_MS]) {
    const again = open(offMs, 1);
    if (readBoot().id === undefined) t.true(again.time.isGuessed, "a system that does not name the starts of the machine");
    else t.true(Math.abs(again.clock.now().wallMs - Date.now()) < 5_000);
  }
  await writeFile(join(folder, TIME_FILE), (await readFile(join(folder, TIME_FILE), "utf8")).slice(0, 40));
  t.true(open(0, 1).time.isGuessed, "a file that was cut short says nothing");
});
