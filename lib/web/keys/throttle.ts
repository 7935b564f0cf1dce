/** Repeats a read whose cost depends on the amount of data, without keeping the node busy. */

/** After a run, the task rests this many times as long as the run took. */
const REST_FACTOR = 9;
const REST_MS_MAX = 30_000;

export interface Throttle {
  /** Runs the task as soon as it has rested. Several calls meanwhile cause one run. */
  request(): void;
  close(): void;
}

export function createThrottle(task: () => Promise<void>): Throttle {
  let isRequested = false;
  let isRunning = false;
  let isClosed = false;
  const run = async (): Promise<void> => {
    isRunning = true;
    while (isRequested && !isClosed) {
      isRequested = false;
      const startedMs = performance.now();
      await task();
      await new Promise((resolve) => setTimeout(resolve, Math.min(REST_MS_MAX, REST_FACTOR * (performance.now() - startedMs))));
    }
    isRunning = false;
  };
  return {
    request() {
      isRequested = true;
      if (!isRunning) void run();
    },
    close: () => {
      isClosed = true;
    },
  };
}
