/** AbortSignal helpers: listening for an abort, and a cancellable sleep. */

/** All calls that share a signal share one event listener, because Node warns about a leak above ten listeners. */
const listening = new WeakMap<AbortSignal, Set<() => void>>();

/** Returns a function that unsubscribes. The listener is not called if the signal is already aborted. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined || signal.aborted) return () => undefined;
  const listeners = listening.get(signal) ?? listenTo(signal);
  // Wrap the listener, so that the same function can be registered twice.
  const notify = (): void => listener();
  listeners.add(notify);
  return () => listeners.delete(notify);
}

function listenTo(signal: AbortSignal): Set<() => void> {
  const listeners = new Set<() => void>();
  listening.set(signal, listeners);
  const notify = (): void => {
    for (const listener of [...listeners]) listener();
  };
  signal.addEventListener("abort", notify, { once: true });
  return listeners;
}

/** A signal that aborts when all of these have. None of them may be aborted yet. */
export function whenAllAbort(signals: readonly (AbortSignal | undefined)[]): { signal?: AbortSignal; stopListening?: () => void } {
  if (signals.includes(undefined)) return {};
  const controller = new AbortController();
  let left = signals.length;
  const onOne = (): void => {
    if (--left === 0) controller.abort();
  };
  const stops = signals.map((signal) => onAbort(signal, onOne));
  return { signal: controller.signal, stopListening: () => stops.forEach((stop) => stop()) };
}

/** Sleeps, or rejects with the signal's reason if it is aborted first. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const finish = (): void => {
      clearTimeout(timer);
      stopListening();
      if (signal.aborted) reject(signal.reason as Error);
      else resolve();
    };
    const timer = setTimeout(finish, ms);
    const stopListening = onAbort(signal, finish);
    if (signal.aborted) finish();
  });
}
