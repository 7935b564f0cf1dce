/**
 * Notices when this node has held requests up: its process was paused, or it had no primary. Their clients may have given up meanwhile, and
 * have sent newer writes through another node.
 */
import { setImmediate as nextIteration } from "node:timers/promises";
import { ConcordError } from "../../core/errors.ts";
import type { HasLeft } from "../../core/interface/remote.ts";

const CHECK_EVERY_MS = 50;

/** A longer gap between two checks is a pause. */
const PAUSE_MS = 200;

/** The requests that have piled up are read within this time. */
const BACKLOG_MS = 1_000;

export class Delays {
  readonly #onPause: (pausedMs: number) => void;
  readonly #timer = setInterval(() => this.#check(), CHECK_EVERY_MS).unref();
  #checkedMs = performance.now();
  #endedMs = -Infinity;

  constructor(onPause: (pausedMs: number) => void) {
    this.#onPause = onPause;
  }

  /** Requests have waited until now. */
  note(): void {
    this.#endedMs = performance.now();
  }

  /** Call just before requests leave this node. The end of a connection is read one iteration of the event loop after its last request. */
  readClosures(): Promise<void> | undefined {
    return this.#isRecent() ? nextIteration().then(() => nextIteration()) : undefined;
  }

  /** Throws `unavailable` if the client has left. */
  checkClient(hasLeft: HasLeft | undefined): void {
    if (hasLeft?.(this.#isRecent()) === true)
      throw new ConcordError("unavailable", "the client has closed its connection; nothing was done");
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  #isRecent(): boolean {
    // After a pause, sockets may be read before the timer fires.
    this.#check();
    return this.#checkedMs - this.#endedMs < BACKLOG_MS;
  }

  #check(): void {
    const gapMs = performance.now() - this.#checkedMs;
    this.#checkedMs += gapMs;
    if (gapMs < PAUSE_MS) return;
    this.note();
    this.#onPause(gapMs);
  }
}
