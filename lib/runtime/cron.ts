/**
 * The ping scheduler: node-cron fires a tick every second, and each tick sends the pings that are due. The path is
 * `createCronTicker` → `tick` in server/serve.ts → `Node.tick` → cluster/membership/pinger.ts, which pings each peer every `--pingfreq` seconds.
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

/** Of the one second that holds this instant. A pattern has no year: it comes again after one, and by then another task has taken its place. */
function patternOf(wallMs: number): string {
  const at = new Date(wallMs);
  return [at.getUTCSeconds(), at.getUTCMinutes(), at.getUTCHours(), at.getUTCDate(), at.getUTCMonth() + 1, "*"].join(" ");
}

/** Whether this is cron text: five fields, or six with seconds in front. node-cron also takes names of months and days. */
export function isCronText(text: string): boolean {
  return text.trim() !== "" && validate(text);
}

/**
 * Calls at the times that the text names, in UTC: where there is summer time, an hour of the year is missing and another comes twice. When the
 * clock is set back, the times come again when it has caught up; set forward by a day, every minute of it is gone through in 0.3 s. `onTime`
 * must not throw.
 */
export function createCronSchedule(text: string, onTime: (at: Date) => void): Ticker {
  let lastMs = 0;
  // A day that is right in both ways has its time once.
  const onEither = ({ date }: TaskContext): void => {
    if (date.getTime() === lastMs) return;
    lastMs = date.getTime();
    onTime(date);
  };
  const options = { noOverlap: true, timezone: "UTC", suppressMissedWarning: true };
  const tasks = patternsOf(text).map((pattern) => schedule(pattern, onEither, options));
  return { stop: () => tasks.forEach((task) => void task.destroy()) };
}

/**
 * In a crontab, a day of the month and a day of the week are two ways to name a day: "0 3 1 * 1" is the first of each month, and each Monday.
 * node-cron wants both at once, so it is given one after the other.
 */
export function patternsOf(text: string): readonly string[] {
  const fields = text.trim().split(/\s+/);
  const [ofMonth, ofWeek] = [fields.length - 3, fields.length - 1];
  if (fields.length < 5 || [ofMonth, ofWeek].some((i) => /^[*?]/.test(fields[i]!))) return [text];
  return [fields.with(ofWeek, "*").join(" "), fields.with(ofMonth, "*").join(" ")];
}
