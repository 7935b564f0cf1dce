/** A ring buffer of the last `max` items. A Map used as a queue gets slow, because finding its first entry skips all deleted ones. */
export class Ring<T> {
  readonly #max: number;
  readonly #items: T[] = [];
  /** The index of the oldest item, once the ring is full. */
  #oldest = 0;

  constructor(max: number) {
    this.#max = max;
  }

  get size(): number {
    return this.#items.length;
  }

  /** Returns the evicted item, if any. */
  add(item: T): T | undefined {
    if (this.#items.length < this.#max) {
      this.#items.push(item);
      return undefined;
    }
    if (this.#max === 0) return item;
    const evicted = this.#items[this.#oldest];
    this.#items[this.#oldest] = item;
    this.#oldest = (this.#oldest + 1) % this.#max;
    return evicted;
  }

  /** Oldest first. */
  *[Symbol.iterator](): Generator<T> {
    for (let i = 0; i < this.#items.length; i++) yield this.#items[(this.#oldest + i) % this.#items.length]!;
  }
}
