/** Holds calls back while the node restarts its own etcd member on purpose, so that they are late instead of failing. */
export class CallGate {
  #opened: Promise<void> | undefined;
  #open: (() => void) | undefined;
  #running = 0;
  #onIdle: (() => void) | undefined;

  async pass<T>(call: () => Promise<T>): Promise<T> {
    while (this.#opened !== undefined) await this.#opened;
    this.#running++;
    try {
      return await call();
    } finally {
      if (--this.#running === 0) this.#onIdle?.();
    }
  }

  /** Resolves when the calls in progress have ended. */
  async close(): Promise<void> {
    this.#opened ??= new Promise((resolve) => (this.#open = resolve));
    if (this.#running > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
  }

  open(): void {
    this.#opened = undefined;
    this.#open?.();
  }
}
