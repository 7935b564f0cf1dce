/** One call's wait for a primary that serves it: when to ask again, and when to give up. */
import { STALL_MS } from "../stalls.ts";

/** The pauses before the same node is asked again. They start short, because a successor is announced just before it serves. */
const RETRY_MS_MIN = 5;
const RETRY_MS_MAX = 100;

/** The longest wait for a primary that keeps serving others. */
const SLOW_MS = 30_000;

export class PrimaryWait {
  /** Why the last attempt failed. */
  failure: Error | undefined;
  readonly #mayBlock: boolean;
  readonly #calledMs = performance.now();
  /** Undefined until an attempt has failed. */
  #waitsSinceMs: number | undefined;
  #pauseMs = RETRY_MS_MIN / 2;

  constructor(mayBlock: boolean) {
    this.#mayBlock = mayBlock;
  }

  /** A quick handover is no stall, and neither is the time for which a command has blocked. */
  get isStall(): boolean {
    return performance.now() - (this.#mayBlock ? this.#waitsSinceMs! : this.#calledMs) >= STALL_MS;
  }

  /** A blocking command may have been served for hours, so it has the whole time again when the role has moved. */
  attempt(): { fail(error: Error, hasMoved: boolean): void } {
    const startedMs = performance.now();
    return {
      fail: (error, hasMoved) => {
        this.failure = error;
        if (this.#mayBlock && hasMoved && performance.now() - startedMs > RETRY_MS_MAX) this.#waitsSinceMs = undefined;
      },
    };
  }

  /** `servedMs`: when a primary last served. Slow commands let its lease lapse again and again, and each return restarts the wait. */
  verdict(limitMs: number, servedMs: number): "wait" | "no-primary" | "slow-primary" {
    const nowMs = performance.now();
    const sinceMs = (this.#waitsSinceMs ??= nowMs);
    if (nowMs - Math.max(sinceMs, servedMs) > limitMs) return "no-primary";
    return nowMs - sinceMs > Math.max(SLOW_MS, limitMs) ? "slow-primary" : "wait";
  }

  nextPauseMs(): number {
    return (this.#pauseMs = Math.min(2 * this.#pauseMs, RETRY_MS_MAX));
  }
}
