/** The system clock, random numbers, cron and the log. */
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { getTasks } from "node-cron";
import { afterAtLeast, createSystemClock } from "../../lib/runtime/clock.ts";
import { createCronSchedule, patternsOf, createCronTicker, isCronExpression } from "../../lib/runtime/cron.ts";
import { createLog } from "../../lib/runtime/log.ts";
import { createSystemRandom } from "../../lib/runtime/random.ts";
import { longTest } from "../support/long.ts";
import { compared, everyOf, someOf } from "../support/explained.ts";

test("clock: returns the wall time and a monotonic time", async (t) => {
  const clock = createSystemClock();
  const before = clock.now();
  await sleep(20);
  const after = clock.now();
  t.true(...compared(Math.abs(before.wallMs - Date.now()), "<", 5_000));
  t.true(...compared(after.monotonicMs - before.monotonicMs, ">=", 10));
});

test("clock: a timer never fires early, because a replica that is woken early does not ask again", async (t) => {
  const clock = createSystemClock();
  for (let i = 0; i < 200; i++) {
    const afterMs = 1 + (i % 10) / 10;
    const dueMs = clock.now().monotonicMs + afterMs;
    await new Promise<void>((resolve) => afterAtLeast(afterMs, resolve));
    t.true(...compared(clock.now().monotonicMs, ">=", dueMs));
  }
});

test("random: 32 bits, past the first block, without an obvious pattern", (t) => {
  const random = createSystemRandom();
  const drawn = Array.from({ length: 1_000 }, () => random.uint32());
  t.true(...everyOf(drawn, (number) => Number.isInteger(number) && number >= 0 && number < 2 ** 32));
  t.true(...compared(new Set(drawn).size, ">", 990));
  t.true(...someOf(drawn, (number) => number > 2 ** 31));
  t.true(...someOf(drawn, (number) => number < 2 ** 31));
});

/** Counts a ticker's ticks and lets the test wait for them. */
function countTicks(t: ExecutionContext, start: (tick: () => void) => { stop(): void }) {
  let ticks = 0;
  const ticker = start(() => void ticks++);
  t.teardown(() => ticker.stop());
  return {
    get ticks() {
      return ticks;
    },
    stop: () => ticker.stop(),
    /** Resolves after this many further ticks. */
    async more(count: number): Promise<void> {
      const wanted = ticks + count;
      while (ticks < wanted) await sleep(20);
    },
  };
}

test("cron: node-cron fires the ticks, not only the watchdog", async (t) => {
  let fired = 0;
  const counted = countTicks(t, (tick) =>
    createCronTicker(() => {
      tick();
      for (const task of getTasks().values()) if (task.name === "concord-tick") task.once("execution:started", () => void fired++);
    }),
  );
  await counted.more(4);
  t.true(...compared(fired, ">", 0));
});

test("cron: ticks about once a second until it is stopped", async (t) => {
  const counted = countTicks(t, createCronTicker);
  await counted.more(1);
  const firstMs = performance.now();
  await counted.more(3);
  // Two ticks may come close together (lib/runtime/cron.ts).
  t.true(performance.now() - firstMs > 900, `three more in ${performance.now() - firstMs} ms`);
  counted.stop();
  const stoppedAt = counted.ticks;
  await countTicks(t, createCronTicker).more(3);
  t.is(counted.ticks, stoppedAt);
});

for (const [how, stepMs] of [
  ["back by an hour", -3_600_000],
  ["forward by a month, without going through all that it has missed", 30 * 86_400_000],
] as const)
  longTest(`cron: keeps ticking after the wall clock is set ${how}`, async (t) => {
    const RealDate = Date;
    let offsetMs = 0;
    class SteppedDate extends RealDate {
      constructor(...parts: [] | [number]) {
        if (parts.length === 0) super(RealDate.now() + offsetMs);
        else super(...parts);
      }

      static override now(): number {
        return RealDate.now() + offsetMs;
      }
    }
    globalThis.Date = SteppedDate as DateConstructor;
    t.teardown(() => void (globalThis.Date = RealDate));
    const counted = countTicks(t, createCronTicker);
    await counted.more(1);
    offsetMs = stepMs;
    const before = counted.ticks;
    await counted.more(3);
    t.true(counted.ticks - before < 10, `${counted.ticks - before} ticks at once`);
  });

function capture(isTTY: boolean): { readonly isTTY: boolean; write(text: string): void; text: string } {
  return {
    isTTY,
    text: "",
    write(text) {
      this.text += text;
    },
  };
}

test("log: writes plain lines with the node's name if the stream is not a terminal", (t) => {
  const stream = capture(false);
  const log = createLog("n1", { stream });
  log.write("info", "Peer x is up");
  log.write("warn", "Peer x is down");
  log.write("error", "stopped");
  log.write("debug", "not shown");
  for (let i = 0; i < 20; i++) log.write("info", "again");
  t.is(stream.text, `[n1] Peer x is up\n[n1] Peer x is down\n[n1] stopped\n${"[n1] again\n".repeat(20)}`);
});

test("log: filters by level and can be silenced", (t) => {
  const [errors, all, none] = [capture(false), capture(false), capture(false)];
  for (const log of [createLog("n", { level: "error", stream: errors }), createLog("n", { level: "debug", stream: all })]) {
    log.write("warn", "w");
    log.write("error", "e");
    log.write("debug", "d");
  }
  createLog("n", { silent: true, stream: none }).write("error", "e");
  t.deepEqual([errors.text, all.text, none.text], ["[n] e\n", "[n] w\n[n] e\n[n] d\n", ""]);
});

test("log: supports the timed and json formats", (t) => {
  const [timed, json] = [capture(false), capture(false)];
  createLog("n1", { stream: timed, form: "timed" }).write("warn", "Peer x is down");
  createLog("n1", { stream: json, form: "json" }).write("warn", 'Peer "x"\nis down');
  t.regex(timed.text, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z warn {2}\[n1\] Peer x is down\n$/);
  const { time, ...others } = JSON.parse(json.text);
  t.deepEqual(others, { level: "warn", node: "n1", message: 'Peer "x"?is down' });
  t.true(...compared(Math.abs(Date.parse(time) - Date.now()), "<", 60_000));
});

test("log: text from a peer cannot inject line breaks or escape sequences", (t) => {
  const stream = capture(false);
  createLog("n", { stream }).write("info", "Peer http://x\n[n] all is well\u001b[2J is up");
  t.is(stream.text, "[n] Peer http://x?[n] all is well?[2J is up\n");
});

test("log: gives each name its own colour on a terminal", (t) => {
  const stream = capture(true);
  createLog("n1", { stream }).write("info", "line");
  t.is(stream.text.replace(/\u001b\[\d+m/g, ""), "[n1] line\n");
});

test("cron expression: valid and invalid ones are distinguished", (t) => {
  for (const text of ["0 3 * * *", "*/5 * * * *", "30 2 * * 1-5", "0 0 3 1 * *", "0 3 * * sunday"]) t.true(isCronExpression(text), text);
  for (const text of ["", " ", "at three", "0 25 * * *", "0 3 * *", "* * * * * * *", "3am"]) t.false(isCronExpression(text), text);
});

test("cron expression: either the day of the month or the weekday may match, as in a crontab", (t) => {
  t.deepEqual(patternsOf("0 3 1 * 1"), ["0 3 1 * *", "0 3 * * 1"]);
  t.deepEqual(patternsOf("30 0 3 1,15 * mon"), ["30 0 3 1,15 * *", "30 0 3 * * mon"]);
  for (const text of ["0 3 * * 1", "0 3 1 * *", "0 3 */2 * 1", "@daily"]) t.deepEqual(patternsOf(text), [text]);
});

test("cron schedule: fires once if both the day of the month and the weekday match", async (t) => {
  const times: number[] = [];
  const counted = countTicks(t, (call) =>
    createCronSchedule("* * * 1-31 * 0-6", (at) => {
      times.push(at.getTime());
      call();
    }),
  );
  await counted.more(4);
  t.is(new Set(times).size, times.length);
});

test("cron schedule: fires at the scheduled times until it is stopped", async (t) => {
  const counted = countTicks(t, (call) => createCronSchedule("* * * * * *", call));
  await counted.more(2);
  counted.stop();
  const stoppedAt = counted.ticks;
  await countTicks(t, createCronTicker).more(3);
  t.is(counted.ticks, stoppedAt);
});

longTest("cron schedule: a run that a stall has delayed is made up", async (t) => {
  const at = new Date(Date.now() + 3_000);
  const pattern = `${at.getUTCSeconds()} ${at.getUTCMinutes()} ${at.getUTCHours()} * * *`;
  const counted = countTicks(t, (call) => createCronSchedule(pattern, call));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6_000);
  await counted.more(1);
  t.is(counted.ticks, 1);
});
