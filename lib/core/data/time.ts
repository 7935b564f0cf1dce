/**
 * A hybrid logical clock (Kulkarni et al., 2014): physical time that never runs backwards on one node and advances to the timestamps that
 * it receives. A logical tick orders events within one millisecond.
 *
 * Timestamps only choose which of several concurrent siblings is visible. They never override causality, so a wrong clock can at worst pick
 * the wrong one of two concurrent writes.
 *
 * A timestamp far ahead of the local time is not adopted. Otherwise one node whose clock is an hour ahead would drag all other clocks
 * along.
 */
export interface Stamp {
  /** Milliseconds since 1970. */
  readonly ms: number;
  /** The order of several writes in the same millisecond. */
  readonly tick: number;
}

/** A lock's fencing number has room for this many ticks. That keeps it below 2^53 until the year 2255. */
export const FENCE_TICKS = 1_000;

/** 2^48 − 1, the largest value of six bytes: the year 10889. */
export const STAMP_MS_MAX = 0xffff_ffff_ffff;

/** A peer's timestamp that is further ahead is not adopted. Synchronised clocks differ far less, and a wrong time zone far more. */
export const STAMP_AHEAD_MAX_MS = 60_000;

export const STAMP_ZERO: Stamp = { ms: 0, tick: 0 };

export function compareStamps(a: Stamp, b: Stamp): number {
  return a.ms - b.ms || a.tick - b.tick;
}

/** The timestamp for a new write: now, or just after the last one if the clock has not advanced. Each gives a greater fencing number. */
export function nextStamp(last: Stamp, nowMs: number): Stamp {
  const ms = Math.min(Math.floor(nowMs), STAMP_MS_MAX);
  if (ms > last.ms) return { ms, tick: 0 };
  return last.tick + 1 < FENCE_TICKS ? { ms: last.ms, tick: last.tick + 1 } : { ms: last.ms + 1, tick: 0 };
}

/** Advances the clock past a timestamp received from a peer, so that later writes do not appear older than that value. */
export function followStamp(last: Stamp, received: Stamp, nowMs: number): Stamp {
  if (isFarAhead(received, nowMs)) return last;
  return compareStamps(received, last) > 0 ? received : last;
}

export function isFarAhead(stamp: Stamp, nowMs: number): boolean {
  return stamp.ms > nowMs + STAMP_AHEAD_MAX_MS;
}
