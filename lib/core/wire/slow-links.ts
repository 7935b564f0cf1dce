/** How long transfers may take, for both ends of a connection. */

/** The longest time for which a reverse poll may ask to be held (`holdMs` in extras.ts). */
export const HOLD_MS_MAX = 240_000;

/** The minimum upload rate: a sixth of 400 kbit/s, because a peer's pushes and repairs share the link with other traffic. */
const BYTES_PER_SECOND_MIN = 8 * 1024;

/**
 * The time allowed for a body of which `bytes` have arrived. A fixed timeout would limit size, since a megabyte takes 20 seconds on a slow
 * link. So each byte extends the deadline, and a client that trickles gets little more than `fixedMs`.
 */
export function arrivalMsMax(fixedMs: number, bytes: number): number {
  return fixedMs + (1_000 * bytes) / BYTES_PER_SECOND_MIN;
}

/** The default of `--timeout`, for which all other timeouts between nodes are chosen. */
export const PEER_TIMEOUT_MS = 15_000;

/** Stretches such a timeout by as much as `--timeout` exceeds its default. */
export function forSlowLinks(usualMs: number, timeoutMs: number): number {
  return Math.round(usualMs * Math.max(1, timeoutMs / PEER_TIMEOUT_MS));
}
