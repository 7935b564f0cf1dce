/**
 * A compact set of keys: an open-addressing table of 64-bit hashes, 12 to 24 bytes per key. A collision is very unlikely, and its effect is
 * safe: `--replace` keeps a key that it could have deleted.
 */
const INITIAL_SLOTS = 1 << 12;

export class KeySet {
  /** Two 32-bit halves of a hash per slot; both are 0 in an empty slot. */
  #slots = new Uint32Array(INITIAL_SLOTS * 2);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(key: string): boolean {
    const [low, high] = hashOf(key);
    return this.#find(low, high) < 0;
  }

  /** Returns false if the key was already in the set. */
  add(key: string): boolean {
    const [low, high] = hashOf(key);
    const at = this.#find(low, high);
    if (at < 0) return false;
    this.#slots[at] = low;
    this.#slots[at + 1] = high;
    this.#size++;
    if (this.#size * 3 > this.#slots.length) this.#grow();
    return true;
  }

  /** The index of the free slot for this hash, or -1 if the hash is present. */
  #find(low: number, high: number): number {
    const slots = this.#slots;
    const mask = slots.length / 2 - 1;
    for (let at = low & mask; ; at = (at + 1) & mask) {
      const slotLow = slots[at * 2]!;
      const slotHigh = slots[at * 2 + 1]!;
      if (slotLow === 0 && slotHigh === 0) return at * 2;
      if (slotLow === low && slotHigh === high) return -1;
    }
  }

  #grow(): void {
    const before = this.#slots;
    this.#slots = new Uint32Array(before.length * 2);
    for (let at = 0; at < before.length; at += 2) {
      const low = before[at]!;
      const high = before[at + 1]!;
      if (low === 0 && high === 0) continue;
      const free = this.#find(low, high);
      this.#slots[free] = low;
      this.#slots[free + 1] = high;
    }
  }
}

/** Two 32-bit halves, never both 0. */
function hashOf(key: string): readonly [low: number, high: number] {
  let low = 0x811c9dc5;
  let high = 0x9747b28c;
  for (let i = 0; i < key.length; i++) {
    const code = key.charCodeAt(i);
    low = Math.imul(low ^ code, 0x01000193);
    high = Math.imul(high ^ code, 0x85ebca6b);
    high ^= high >>> 13;
  }
  low = Math.imul(low ^ (low >>> 16) ^ high, 0xc2b2ae35);
  high = Math.imul(high ^ (high >>> 15) ^ low, 0x27d4eb2f);
  return [(low ^ (low >>> 15)) >>> 0, (high ^ (high >>> 13)) >>> 0 || 1];
}
