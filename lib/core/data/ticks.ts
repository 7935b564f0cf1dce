/**
 * Says whether regular work is due at a tick. Ticks come every second, some milliseconds early or late. Work that is due within half of that goes with
 * the tick that is here: with the next it would be a whole second late.
 */
export const HALF_A_TICK_MS = 500;

/** `sinceMs`: how long ago the work was last done. */
export function isDueAtTick(sinceMs: number, everyMs: number): boolean {
  return sinceMs >= everyMs - Math.min(HALF_A_TICK_MS, everyMs / 2);
}
