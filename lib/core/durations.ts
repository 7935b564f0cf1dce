/** Reads and prints durations. The page shares this file, so it imports nothing. */

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

/** The longest delay of a timer. A longer one fires at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

const UNITS_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: MINUTE_MS, h: HOUR_MS, d: DAY_MS };
const PART = /(\d+(?:\.\d+)?)(ms|s|m|h|d)/g;

/** Reads a positive duration such as 500ms, 1m30s or 1d, in milliseconds. */
export function parseDuration(text: string): number | undefined {
  const ms = [...text.matchAll(PART)].reduce((sum, [, number, unit]) => sum + Number(number) * UNITS_MS[unit!]!, 0);
  return ms > 0 && text.replace(PART, "") === "" ? ms : undefined;
}

/** "14 s", "9 min", "3 h", "12 d": rounded, in the largest unit that gives at least 2. */
export function durationText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1_000));
  if (seconds < 120) return `${seconds} s`;
  if (ms < 2 * HOUR_MS) return `${Math.round(ms / MINUTE_MS)} min`;
  return ms < 2 * DAY_MS ? `${Math.round(ms / HOUR_MS)} h` : `${Math.round(ms / DAY_MS)} d`;
}

/** The same, but "41 ms" below a second. */
export function fineDurationText(ms: number): string {
  return ms < 1_000 ? `${Math.max(0, Math.round(ms))} ms` : durationText(ms);
}

/** How one clock differs from another, such as "59 min behind". */
export function offsetText(aheadMs: number): string {
  return `${durationText(Math.abs(aheadMs))} ${aheadMs > 0 ? "ahead of" : "behind"}`;
}
