/**
 * Which keys have come by, of however many, in a dozen to two dozen bytes for each. It keeps their hashes alone, of 64 bits: two keys with the same one are hardly ever met,
 * and then a key is left where it could have been deleted.
 */
const ROOM_FIRST = 1 << 12;

export class KeySet {
  /** Two halves of a hash for each place; both are 0 where nothing is. */
  #places = new Uint32Array(ROOM_FIRST * 2);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(key: string): boolean {
    const [low, high] = hashOf(key);
    return this.#find(low, high) < 0;
  }

  /** False when it was there. */
  add(key: string): boolean {
    const [low, high] = hashOf(key);
    const at = this.#find(low, high);
    if (at < 0) return false;
    this.#places[at] = low;
    this.#places[at + 1] = high;
    this.#size++;
    if (this.#size * 3 > this.#places.length) this.#grow();
    return true;
  }

  /** The free place for it; -1 when it has one. */
  #find(low: number, high: number): number {
    const places = this.#places;
    const mask = places.length / 2 - 1;
    for (let at = low & mask; ; at = (at + 1) & mask) {
      const [one, other] = [places[at * 2]!, places[at * 2 + 1]!];
      if (one === 0 && other === 0) return at * 2;
      if (one === low && other === high) return -1;
    }
  }

  #grow(): void {
    const before = this.#places;
    this.#places = new Uint32Array(before.length * 2);
    for (let at = 0; at < before.length; at += 2) {
      const [low, high] = [before[at]!, before[at + 1]!];
      if (low === 0 && high === 0) continue;
      const free = this.#find(low, high);
      this.#places[free] = low;
      this.#places[free + 1] = high;
    }
  }
}

/** Two of 32 bits, never both 0. */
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
