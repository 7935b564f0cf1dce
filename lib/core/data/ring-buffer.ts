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

  /** The oldest item is at position 0. */
  at(position: number): T {
    return this.#items[(this.#oldest + position) % this.#items.length]!;
  }

  /** Oldest first. */
  *[Symbol.iterator](): Generator<T> {
    for (let i = 0; i < this.#items.length; i++) yield this.at(i);
  }
}

/** A list of the most recent items, as a `Ring` or a `RingPool` provides it. */
export type RecentList<T> = Pick<Ring<T>, "size" | "add" | typeof Symbol.iterator>;

interface PoolMember<T> {
  size: number;
  readonly onEvicted: ((item: T) => void) | undefined;
}

/** Several lists that together keep the last `max` items. */
export class RingPool<T> {
  readonly #items: Ring<T>;
  readonly #owners: Ring<PoolMember<T>>;

  constructor(max: number) {
    this.#items = new Ring(max);
    this.#owners = new Ring(max);
  }

  /** A new, empty list. Adding to any list may evict an item of this one, so evictions go to `onEvicted`, and `add` returns none. */
  list(onEvicted?: (item: T) => void): RecentList<T> {
    const items = this.#items;
    const owners = this.#owners;
    const list = {
      size: 0,
      onEvicted,
      add(item: T): undefined {
        const evicted = items.add(item);
        const owner = owners.add(list);
        list.size++;
        if (owner === undefined) return;
        owner.size--;
        owner.onEvicted?.(evicted!);
      },
      *[Symbol.iterator](): Generator<T> {
        for (let at = 0, left = list.size; left > 0; at++) {
          if (owners.at(at) !== list) continue;
          left--;
          yield items.at(at);
        }
      },
    };
    return list;
  }
}
