/** The system clock: wall time for timestamps and expiry, monotonic time for timeouts. */
import type { Clock } from "../core/ports.ts";

export function createSystemClock(): Clock {
  return { now: () => ({ wallMs: Date.now(), monotonicMs: performance.now() }) };
}

/** Node's timers count whole milliseconds, so they can fire before the monotonic clock has reached their time. This one never does. */
export function afterAtLeast(afterMs: number, run: () => void): void {
  const dueMs = performance.now() + afterMs;
  setTimeout(() => {
    const leftMs = dueMs - performance.now();
    if (leftMs > 0) afterAtLeast(leftMs, run);
    else run();
  }, Math.ceil(afterMs));
}

export function stopwatch(): number {
  return performance.now();
}
