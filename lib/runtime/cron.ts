/**
 * The ping scheduler: node-cron fires a tick every second, and each tick sends the pings that are due. The path is
 * `createCronTicker` → `tick` in server/assemble.ts → `Node.tick` → cluster/membership/pinger.ts, which pings each peer every `--pingfreq` seconds.
 * Timeouts and sweeps run on the same tick. A pattern for the ping interval itself would not do: cron cannot express "every 7 seconds".
 *
 * node-cron follows the wall clock. When the clock is set back, or daylight saving time ends, a recurring task stops firing. When it is set
 * forward, or the machine wakes from sleep, node-cron iterates over every missed second, which blocks for about 15 seconds per day missed. So
 * each tick is its own task, for one specific second in UTC. A watchdog on the monotonic clock replaces a task that is overdue. Two ticks can
 * therefore come close together, and code that measures time must read the monotonic clock.
 */
import { schedule, validate, type ScheduledTask, type TaskContext } from "node-cron";

export interface Ticker {
  stop(): void;
}

export type CreateTicker = (onTick: () => void) => Ticker;

/** node-cron only matches times after the current second, so a task created at its very end would miss the next one. */
const LEAD_MS = 1_100;
const WATCHDOG_EVERY_MS = 1_000;
/** Long enough that a tick which is merely late does not trigger the watchdog. */
const OVERDUE_MS = 2_500;

/** `onTick` must not throw. */
export const createCronTicker: CreateTicker = (onTick) => {
  let lastMs = performance.now();
  let task: ScheduledTask;
  const start = (): ScheduledTask =>
    schedule(patternOf(Date.now() + LEAD_MS), tick, { name: "concord-tick", timezone: "UTC", suppressMissedWarning: true });
  const tick = (): void => {
    lastMs = performance.now();
    void task.destroy();
    task = start();
    onTick();
  };
  task = start();
  const watchdog = setInterval(() => {
    if (performance.now() - lastMs >= OVERDUE_MS) tick();
  }, WATCHDOG_EVERY_MS);
  return {
    stop() {
      clearInterval(watchdog);
      void task.destroy();
    },
  };
};

/** The pattern for the second that contains this instant. It would match again a year later, but the task is destroyed long before. */
function patternOf(wallMs: number): string {
  const at = new Date(wallMs);
  return [at.getUTCSeconds(), at.getUTCMinutes(), at.getUTCHours(), at.getUTCDate(), at.getUTCMonth() + 1, "*"].join(" ");
}

/** Accepts five fields, or six with the seconds first. node-cron also accepts names of months and weekdays. */
export function isCronExpression(text: string): boolean {
  return text.trim() !== "" && validate(text);
}

/**
 * Calls `onTime` on a cron schedule. It uses UTC, because daylight saving time skips one hour a year and repeats another. If the clock is
 * set back, the schedule pauses until the clock has caught up. If it is set forward by a day, node-cron iterates over the missed minutes in
 * 0.3 s. `onTime` must not throw.
 */
export function createCronSchedule(text: string, onTime: (at: Date) => void): Ticker {
  let lastMs = 0;
  // Fire only once when both the day of the month and the weekday match.
  const onEither = ({ date }: TaskContext): void => {
    if (date.getTime() === lastMs) return;
    lastMs = date.getTime();
    onTime(date);
  };
  // By default node-cron drops a run that is a second late, and a weekly scrub then waits another week. Only the latest missed run is made up.
  const options = { noOverlap: true, timezone: "UTC", suppressMissedWarning: true, missedExecutionTolerance: Infinity };
  const tasks = patternsOf(text).map((pattern) => schedule(pattern, onEither, options));
  return {
    stop() {
      for (const task of tasks) void task.destroy();
    },
  };
}

/**
 * In a crontab, a day matches if either its day of the month or its weekday matches: "0 3 1 * 1" means the first of each month and every
 * Monday. node-cron requires both to match, so such an expression is split into two.
 */
export function patternsOf(text: string): readonly string[] {
  const fields = text.trim().split(/\s+/);
  const dayOfMonth = fields.length - 3;
  const dayOfWeek = fields.length - 1;
  if (fields.length < 5 || [dayOfMonth, dayOfWeek].some((i) => /^[*?]/.test(fields[i]!))) return [text];
  return [fields.with(dayOfWeek, "*").join(" "), fields.with(dayOfMonth, "*").join(" ")];
}
