/** Yields to the event loop, so that sockets are served between two slices of a long task. */
export function nextRound(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
