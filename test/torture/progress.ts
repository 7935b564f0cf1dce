/** Long suites log their progress once a minute. */
const EVERY_MS = 60_000;

/** Call the returned function after each case, with the number of completed cases. */
export function progressOf(count: number, log: (line: string) => void): (done: number) => void {
  const beganMs = performance.now();
  let loggedMs = beganMs;
  return (done) => {
    const nowMs = performance.now();
    if (nowMs - loggedMs < EVERY_MS) return;
    loggedMs = nowMs;
    log(`${done} of ${count} after ${Math.round((nowMs - beganMs) / EVERY_MS)} min`);
  };
}
