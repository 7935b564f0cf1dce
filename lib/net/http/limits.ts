/** The limits on requests that the listener and the routes both enforce. */

/** Fits the largest value (8 MiB) with some escaping, or tens of thousands of typical pairs. */
export const BODY_BYTES_MAX = 10 * 1024 * 1024;

/** The requests that may wait while the data is being opened, which usually takes less than a second. */
export const WAITING_MAX = 1_000;

/** The minimum upload rate: a sixth of 400 kbit/s, because a peer's pushes and repairs share the link with other traffic. */
const BYTES_PER_SECOND_MIN = 8 * 1024;

/**
 * The time allowed for a body of which `bytes` have arrived. A fixed timeout would limit size, since a megabyte takes 20 seconds on a slow
 * link. So each byte extends the deadline, and a client that trickles gets little more than `fixedMs`.
 */
export function arrivalMsMax(fixedMs: number, bytes: number): number {
  return fixedMs + (1_000 * bytes) / BYTES_PER_SECOND_MIN;
}
