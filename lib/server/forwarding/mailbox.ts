/** The holder's side of a session: its running tasks, and the notices that wait for the next poll. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { POLL_MS, type Notice } from "./calls.ts";

/** A session ends if its node does not poll for this long. */
const UNPOLLED_MS_MAX = 10_000;

/** A watch ends when this much waits for its node, which then watches anew and reports a gap. */
const WAITING_BYTES_MAX = 32 * 1024 * 1024;

/** A poll's response ends once it has this many bytes. */
const RESPONSE_BYTES = 1024 * 1024;

/** An estimate for a notice without its value. */
const NOTICE_BYTES = 400;

export class Mailbox {
  /** For each running task: the function that cancels it. */
  readonly tasks = new Map<number, () => void>();
  readonly #onClosed: () => void;
  readonly #expiry: NodeJS.Timeout;
  readonly #notices: Notice[] = [];
  #bytes = 0;
  #wake: (() => void) | undefined;
  #openPolls = 0;

  constructor(onClosed: () => void) {
    this.#onClosed = onClosed;
    this.#expiry = setTimeout(() => this.close(), UNPOLLED_MS_MAX).unref();
  }

  get isFull(): boolean {
    return this.#bytes > WAITING_BYTES_MAX;
  }

  get isEmpty(): boolean {
    return this.tasks.size === 0 && this.#notices.length === 0;
  }

  readonly isAway = (): boolean => this.#openPolls === 0;

  add(notice: Notice): void {
    this.#bytes += bytesOf(notice);
    // The changes of one write batch share a response.
    if (this.#notices.push(notice) === 1) setImmediate(() => this.wake());
  }

  /** Resolves with the next notices, or with none after a while. `hangUp` aborts if the poller's connection closes. */
  async poll(hangUp: AbortSignal): Promise<Notice[]> {
    this.#expiry.refresh();
    this.#openPolls++;
    // Even a poll that has notices stays open for a turn, or the clients of a node with a busy watch would never get a job.
    if (this.#notices.length > 0) await nextTurn();
    else {
      const close = (): void => this.close();
      const timer = setTimeout(() => this.wake(), POLL_MS);
      this.wake();
      hangUp.addEventListener("abort", close);
      await new Promise<void>((resolve) => (this.#wake = resolve));
      hangUp.removeEventListener("abort", close);
      clearTimeout(timer);
      // The wait must not shorten the pause that the poller's results outlast.
      this.#expiry.refresh();
    }
    this.#openPolls--;
    let count = 0;
    let bytes = 0;
    while (count < this.#notices.length && bytes < RESPONSE_BYTES) bytes += bytesOf(this.#notices[count++]!);
    this.#bytes -= bytes;
    return this.#notices.splice(0, count);
  }

  /** Answers the waiting poll. */
  wake(): void {
    this.#wake?.();
    this.#wake = undefined;
  }

  cancelAll(): void {
    for (const cancel of [...this.tasks.values()]) cancel();
  }

  close(): void {
    clearTimeout(this.#expiry);
    this.#onClosed();
    this.cancelAll();
    this.wake();
  }
}

function bytesOf(notice: Notice): number {
  return NOTICE_BYTES + (notice.kind === "event" ? (notice.event.value?.value?.length ?? 0) : 0);
}
