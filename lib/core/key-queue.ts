/** Runs tasks that share a key one after the other, in the order of their arrival. */

export class KeyQueue {
  /** The last task of each key that has one. These promises never reject. */
  readonly #tails = new Map<string, Promise<void>>();

  get isEmpty(): boolean {
    return this.#tails.size === 0;
  }

  /** Whether a task runs or waits for this key. */
  has(key: string): boolean {
    return this.#tails.has(key);
  }

  /** A task joins the queues of all its keys at once, which rules out deadlock. Without a predecessor it starts synchronously. */
  async run<T>(keys: readonly string[], task: () => Promise<T>): Promise<T> {
    const predecessors = new Set(keys.flatMap((key) => this.#tails.get(key) ?? []));
    let finish!: () => void;
    const finished = new Promise<void>((resolve) => (finish = resolve));
    for (const key of keys) this.#tails.set(key, finished);
    try {
      for (const predecessor of predecessors) await predecessor;
      return await task();
    } finally {
      for (const key of keys) if (this.#tails.get(key) === finished) this.#tails.delete(key);
      finish();
    }
  }
}
