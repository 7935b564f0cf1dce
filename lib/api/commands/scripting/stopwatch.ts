/** Measures the time that a script takes, without the time in which the machine runs other processes. */

/** Reading the CPU time is a system call, and costs more than most steps of a script. So it is read only about this often. */
const RESOLUTION_MS = 0.5;

let sample = { atMs: -Infinity, cpuMs: 0 };

/**
 * Returns a function that gives the milliseconds since this call. The main thread also times the worker, and cannot read that
 * thread's CPU time synchronously. Elapsed time and the CPU time of the whole process are both upper bounds of it, so the smaller is used.
 */
export function startStopwatch(): () => number {
  const startedMs = performance.now();
  const { cpuMs } = startedMs - sample.atMs < RESOLUTION_MS ? sample : takeSample(startedMs);
  return () => {
    const nowMs = performance.now();
    return nowMs - startedMs < RESOLUTION_MS ? nowMs - startedMs : Math.min(nowMs - startedMs, takeSample(nowMs).cpuMs - cpuMs);
  };
}

function takeSample(atMs: number): typeof sample {
  const { user, system } = process.cpuUsage();
  return (sample = { atMs, cpuMs: (user + system) / 1000 });
}
