/** Notices when this process has not run for a while. */

/** A client may give up on a request that is held up for this long. */
export const STALL_MS = 200;

const CHECK_EVERY_MS = 50;

export function watchPauses(onPause: (pausedMs: number) => void): { readonly check: () => void; readonly stop: () => void } {
  let checkedMs = performance.now();
  let checkedWallMs = Date.now();
  const check = (): void => {
    const nowMs = performance.now();
    const wallMs = Date.now();
    // The monotonic clock stands still in a suspended machine.
    const gapMs = Math.max(nowMs - checkedMs, wallMs - checkedWallMs);
    checkedMs = nowMs;
    checkedWallMs = wallMs;
    if (gapMs >= STALL_MS) onPause(gapMs);
  };
  const timer = setInterval(check, CHECK_EVERY_MS).unref();
  return { check, stop: () => clearInterval(timer) };
}
