/** Time-slices request handling, so that the event loop keeps accepting connections under load. */

export interface Slices<T> {
  /** Handles the item now, or queues it. */
  take(item: T): void;
  /** Reports a new connection, which shortens the next slice. */
  hurry(): void;
  readonly waiting: number;
}

/** Enough for several dozen reads or a dozen writes. An event loop iteration costs about 1% of this. */
const SLICE_MS = 2;

/**
 * Requests handled in an iteration that accepted a connection. One request costs about as much as accepting, so new connections get at most
 * half of the time.
 */
const AFTER_ACCEPT_MAX = 1;

/**
 * Handles requests in slices of a few milliseconds and queues the rest in order.
 *
 * One poll can deliver 900 requests, and Node would handle all of them first, for 100 ms or more. Node 20 accepts only one connection per
 * event loop iteration, so a new client, such as a health check, could wait for minutes. After an accept more connections are probably
 * waiting, so that iteration's slice is one request.
 */
export function createSlices<T>(handle: (item: T) => void): Slices<T> {
  let waiting: T[] = [];
  let isScheduled = false;
  let endsMs = 0;
  let hasAccepted = false;

  const runSlice = (): void => {
    endsMs = performance.now() + SLICE_MS;
    let handled = 0;
    const handledMax = hasAccepted ? Math.min(AFTER_ACCEPT_MAX, waiting.length) : waiting.length;
    hasAccepted = false;
    while (handled < handledMax && performance.now() < endsMs) handle(waiting[handled++]!);
    waiting = handled === waiting.length ? [] : waiting.slice(handled);
    isScheduled = waiting.length > 0;
    if (isScheduled) setImmediate(runSlice);
  };

  const schedule = (): void => {
    if (isScheduled) return;
    isScheduled = true;
    setImmediate(runSlice);
    endsMs = performance.now() + SLICE_MS;
  };

  return {
    take(item) {
      schedule();
      if (waiting.length === 0 && !hasAccepted && performance.now() < endsMs) handle(item);
      else waiting.push(item);
    },
    hurry() {
      // Schedule even with an empty queue: this iteration's requests may arrive after the connection.
      schedule();
      hasAccepted = true;
    },
    get waiting() {
      return waiting.length;
    },
  };
}
