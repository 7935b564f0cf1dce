/** The public types of `lock()`. */
import type { ClientError } from "./error.ts";

export interface LockOptions {
  /** How long the lock outlives a holder that has stopped renewing it. Default: 10,000. */
  readonly ttlMs?: number | undefined;
  /** How long to wait while another client holds the lock; 0 tries once. Default: no limit. */
  readonly waitMs?: number | undefined;
  /** Stops waiting. It has no effect once the lock is held. */
  readonly signal?: AbortSignal | undefined;
  /** Called after each attempt that did not get the lock. */
  readonly onWait?: ((why: ClientError) => void) | undefined;
}

export interface Lock {
  /** Greater for each later holder. Send it to the resource, and let that reject numbers below the greatest it has seen. */
  readonly fence: number;
  /** Aborted when the lock is lost, with a ClientError whose code is `lock-lost`. */
  readonly signal: AbortSignal;
  /** Stops the renewal and frees the lock. Resolves with false if it had been lost. If no node answers, the lock expires by itself. */
  release(): Promise<boolean>;
}
