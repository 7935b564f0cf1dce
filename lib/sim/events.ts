/**
 * Virtual time: a priority queue of events, ordered by time and then by insertion. Nothing really waits, so an hour passes as fast as its
 * events can be processed.
 */
interface Planned {
  readonly atMs: number;
  readonly order: number;
  readonly callback: () => void;
}

const AT_ONCE_MAX = 100_000;

export class Events {
  readonly #heap: Planned[] = [];
  #order = 0;
  #nowMs = 0;
  /** Number of events that have run at `#nowMs`. */
  #atOnce = 0;
  #leaptMs = 0;

  get nowMs(): number {
    return this.#nowMs;
  }

  /** What correct clocks show. */
  get trueMs(): number {
    return this.#nowMs + this.#leaptMs;
  }

  /** Lets time pass without any event, as if all machines were paused. */
  leap(byMs: number): void {
    this.#leaptMs += byMs;
  }

  /** True if an event keeps rescheduling itself without delay. A real node would be in a busy loop. */
  get isStalled(): boolean {
    return this.#atOnce > AT_ONCE_MAX;
  }

  at(atMs: number, callback: () => void): void {
    this.#heap.push({ atMs: Math.max(atMs, this.#nowMs), order: this.#order++, callback });
    this.#siftUp(this.#heap.length - 1);
  }

  after(delayMs: number, callback: () => void): void {
    this.at(this.#nowMs + delayMs, callback);
  }

  /** Runs the next event if it is due before `endMs`. Otherwise advances the time to `endMs` and returns false. */
  next(endMs: number): boolean {
    const first = this.#heap[0];
    if (first === undefined || first.atMs >= endMs) {
      this.#nowMs = endMs;
      return false;
    }
    const last = this.#heap.pop()!;
    if (this.#heap.length > 0) {
      this.#heap[0] = last;
      this.#siftDown();
    }
    this.#atOnce = first.atMs === this.#nowMs ? this.#atOnce + 1 : 1;
    this.#nowMs = first.atMs;
    first.callback();
    return true;
  }

  #siftUp(from: number): void {
    let at = from;
    while (at > 0) {
      const parent = (at - 1) >>> 1;
      if (!before(this.#heap[at]!, this.#heap[parent]!)) return;
      this.#swap(at, parent);
      at = parent;
    }
  }

  #siftDown(): void {
    let at = 0;
    for (;;) {
      let least = at;
      for (const child of [2 * at + 1, 2 * at + 2]) {
        if (child < this.#heap.length && before(this.#heap[child]!, this.#heap[least]!)) least = child;
      }
      if (least === at) return;
      this.#swap(at, least);
      at = least;
    }
  }

  #swap(a: number, b: number): void {
    const planned = this.#heap[a]!;
    this.#heap[a] = this.#heap[b]!;
    this.#heap[b] = planned;
  }
}

function before(a: Planned, b: Planned): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
