/**
 * An anti-replay window for one sender, as in IPsec: the highest counter seen, and one bit for each of the last 1,024 counters. Older
 * counters are always rejected. A sender has far fewer requests in flight than that.
 */
const WINDOW = 1_024;

export class ReplayWindow {
  #highest = -1;
  readonly #seen = new Uint32Array(WINDOW / 32);

  /** Records a counter. Returns false if it was already used or is older than the window. */
  accept(count: number): boolean {
    if (count > this.#highest) {
      // The bits of the skipped counters still describe the previous window.
      for (let i = Math.max(this.#highest + 1, count - WINDOW + 1); i < count; i++) this.#clear(i);
      this.#highest = count;
    } else if (count <= this.#highest - WINDOW || this.#has(count)) return false;
    this.#set(count);
    return true;
  }

  #has(count: number): boolean {
    const bit = count % WINDOW;
    return ((this.#seen[bit >>> 5] as number) & (1 << (bit & 31))) !== 0;
  }

  #set(count: number): void {
    const bit = count % WINDOW;
    (this.#seen[bit >>> 5] as number) |= 1 << (bit & 31);
  }

  #clear(count: number): void {
    const bit = count % WINDOW;
    (this.#seen[bit >>> 5] as number) &= ~(1 << (bit & 31));
  }
}
