/** How a transaction that has lost to another writer gets its keys to itself for the retry. */

/** Calls `write` so that a write which it submits synchronously is not delayed by the reservation. */
export type Exempt = <T>(write: () => T) => T;

export interface ReserveOptions {
  /** Extends the time limit for a task that is known to be slow. May be Infinity. */
  readonly extraMs?: number;
  /** Also reserves every key that starts with one of these. */
  readonly prefixes?: readonly string[];
  /** The expired values and members of these keys stay stored meanwhile. */
  readonly delaysSweeps?: boolean;
}

/**
 * Runs `task` once all earlier writes are durable. Later changes of these keys, by clients, pushes or repairs, wait until it ends or a time
 * limit passes. This only prevents starvation: the task must still validate its reads.
 */
export type Reserve = <T>(keys: readonly string[], task: (exempt: Exempt) => Promise<T>, options?: ReserveOptions) => Promise<T>;
