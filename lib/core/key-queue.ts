/** Runs tasks that share a key one after the other, in the order of their arrival. */

interface Range {
  readonly prefix: string;
  readonly finished: Promise<void>;
}

export class KeyQueue {
  /** The last task of each key that has one. These promises never reject. */
  readonly #tails = new Map<string, Promise<void>>();
  /** The tasks that take all keys with a prefix. They are few. */
  #ranges: readonly Range[] = [];

  get isEmpty(): boolean {
    return this.#tails.size + this.#ranges.length === 0;
  }

  /** Whether a task runs or waits for this key. */
  has(key: string): boolean {
    return this.#tails.has(key) || this.#ranges.some(({ prefix }) => key.startsWith(prefix));
  }

  /**
   * A task joins the queues of all its keys at once, which rules out deadlock. Without a predecessor it starts synchronously.
   * It also takes every key that starts with one of `prefixes`.
   */
  async run<T>(keys: readonly string[], task: () => Promise<T>, prefixes: readonly string[] = []): Promise<T> {
    const predecessors = this.#predecessorsOf(keys, prefixes);
    const { promise: finished, resolve: finish } = Promise.withResolvers<void>();
    for (const key of keys) this.#tails.set(key, finished);
    for (const prefix of prefixes) this.#ranges = [...this.#ranges, { prefix, finished }];
    try {
      for (const predecessor of predecessors) await predecessor;
      return await task();
    } finally {
      for (const key of keys) if (this.#tails.get(key) === finished) this.#tails.delete(key);
      if (prefixes.length > 0) this.#ranges = this.#ranges.filter((range) => range.finished !== finished);
      finish();
    }
  }

  #predecessorsOf(keys: readonly string[], prefixes: readonly string[]): Set<Promise<void>> {
    const found = new Set(keys.flatMap((key) => this.#tails.get(key) ?? []));
    for (const prefix of prefixes) for (const [key, tail] of this.#tails) if (key.startsWith(prefix)) found.add(tail);
    for (const { prefix, finished } of this.#ranges) {
      const isUnder = (name: string): boolean => name.startsWith(prefix);
      if (keys.some(isUnder) || prefixes.some((own) => isUnder(own) || prefix.startsWith(own))) found.add(finished);
    }
    return found;
  }
}
