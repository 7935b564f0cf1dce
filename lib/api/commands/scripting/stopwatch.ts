/** Measures the time that a script takes, without the time in which the machine runs other processes. */

/**
 * Returns a function that gives the milliseconds since this call. Node 20 has no clock for the CPU time of one thread. Elapsed time and the
 * CPU time of the whole process are both upper bounds of it, so the smaller one is used.
 */
export function startStopwatch(): () => number {
  const [startedMs, cpuBefore] = [performance.now(), process.cpuUsage()];
  return () => {
    const { user, system } = process.cpuUsage(cpuBefore);
    return Math.min(performance.now() - startedMs, (user + system) / 1000);
  };
}
