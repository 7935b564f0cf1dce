/** Signals that end calls: listening to them, and waiting until they come. */

/**
 * One listener for each signal, whatever the number of calls that it may end: a thousand of them mean no leak, and Node would warn of one from the
 * eleventh listener on.
 */
const listening = new WeakMap<AbortSignal, Set<() => void>>();

/** Returns how to stop listening. A signal that has come already is not told. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined || signal.aborted) return () => undefined;
  const listeners = listening.get(signal) ?? listenTo(signal);
  // A function of its own: the same listener may be given twice.
  const tell = (): void => listener();
  listeners.add(tell);
  return () => listeners.delete(tell);
}

function listenTo(signal: AbortSignal): Set<() => void> {
  const listeners = new Set<() => void>();
  listening.set(signal, listeners);
  const tell = (): void => {
    for (const listener of [...listeners]) listener();
  };
  signal.addEventListener("abort", tell, { once: true });
  return listeners;
}

/** Rejects with the signal's reason when that comes first. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const over = (): void => {
      clearTimeout(timer);
      stopListening();
      if (signal.aborted) reject(signal.reason as Error);
      else resolve();
    };
    const timer = setTimeout(over, ms);
    const stopListening = onAbort(signal, over);
    if (signal.aborted) over();
  });
}
