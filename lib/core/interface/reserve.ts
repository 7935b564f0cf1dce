/** How a transaction that has lost to another writer gets its keys to itself for the retry. */

/** Calls `write` so that a write which it submits synchronously is not delayed by the reservation. */
export type Exempt = <T>(write: () => T) => T;

/**
 * Runs `task` once all earlier writes are durable. Later writes of these keys, by clients or pushed by peers, wait until it ends or a time limit passes.
 * This only prevents starvation: the task must still validate its reads. `extraMs` extends the limit for a task that is known to be slow.
 */
export type Reserve = <T>(keys: readonly string[], task: (exempt: Exempt) => Promise<T>, extraMs?: number) => Promise<T>;
