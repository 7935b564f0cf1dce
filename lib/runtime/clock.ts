/** The system clock: wall time for timestamps and expiry, monotonic time for timeouts. */
import type { Clock } from "../core/ports.ts";

export function createSystemClock(): Clock {
  return { now: () => ({ wallMs: Date.now(), monotonicMs: performance.now() }) };
}
