/**
 * Decides whether periodic work is due at a tick. Ticks arrive every second, a few milliseconds early or late. Work that is due within half
 * a tick runs now, because at the next tick it would be a whole second late.
 */
export const HALF_A_TICK_MS = 500;

/** A longer gap between two ticks means that this process was paused. */
export const PAUSED_AFTER_MS = 5_000;

/** `sinceMs`: how long ago the work was last done. */
export function isDueAtTick(sinceMs: number, everyMs: number): boolean {
  return sinceMs >= everyMs - Math.min(HALF_A_TICK_MS, everyMs / 2);
}
