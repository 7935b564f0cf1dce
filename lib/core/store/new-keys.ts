/**
 * A Bloom filter that recognises most new keys without a disk read.
 *
 * Before a write, the store must read the key's current value. While a store is being filled there usually is none, and a miss on disk
 * costs as much as a hit. The filter answers "certainly new" or "possibly known"; only the second answer needs the disk. Without
 * it, filling three empty nodes takes a third more CPU time.
 *
 * - The filter is blocked: the bits of a key are close together, because cache misses dominate the cost (Putze et al., 2007).
 * - The filter is scalable: when one is full, a larger one is added (Almeida et al., 2007). When the last one is full, every key is looked
 *   up on disk.
 */
import type { EntryKey } from "../data/layout.ts";

const BLOCK_WORDS = 8;

/** The sizes of the filters, in words of 4 bytes. Each key takes one word. */
export const FILTER_WORDS = [2 ** 11, 2 ** 20, 2 ** 22] as const;

type Filter = Uint32Array;

export class NewKeys {
  readonly #words: readonly number[];
  #filters: Filter[] = [];
  /** Remaining capacity of the last filter, in keys; 0 when all filters are full. */
  #capacity = 0;

  /** `words`: the sizes of the filters, each a power of two. */
  constructor(words: readonly number[] = FILTER_WORDS) {
    this.#words = words;
    this.#grow(words[0]);
  }

  /** Returns true if the store has certainly never held the key. */
  isNew(key: EntryKey): boolean {
    if (this.#capacity === 0) return false;
    const block = hashOf(key);
    const bits = mixed(block);
    for (const filter of this.#filters) if (hasBits(filter, block, bits)) return false;
    return true;
  }

  /** Adds a key to the filter. */
  note(key: EntryKey): void {
    if (!this.isNew(key)) return;
    const filter = this.#filters.at(-1)!;
    const block = hashOf(key);
    const at = blockAt(filter, block);
    for (let bits = mixed(block), i = 0; i < 4; i++, bits >>>= 8) filter[at + ((bits >>> 5) & 7)]! |= 1 << (bits & 31);
    if (--this.#capacity === 0) this.#grow(this.#words[this.#filters.length]);
  }

  #grow(words: number | undefined): void {
    if (words === undefined) {
      this.#filters = [];
      return;
    }
    this.#filters.push(new Uint32Array(words));
    this.#capacity = words;
  }
}

function hasBits(filter: Filter, block: number, bits: number): boolean {
  const at = blockAt(filter, block);
  for (let i = 0; i < 4; i++, bits >>>= 8) if ((filter[at + ((bits >>> 5) & 7)]! & (1 << (bits & 31))) === 0) return false;
  return true;
}

function blockAt(filter: Filter, block: number): number {
  return BLOCK_WORDS * (block & (filter.length / BLOCK_WORDS - 1));
}

/** FNV-1a, followed by the MurmurHash3 finaliser. The last result is cached, because the same key is usually hashed again soon. */
function hashOf(key: EntryKey): number {
  if (key === lastKey) return lastHash;
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  lastKey = key;
  lastHash = mixed(hash);
  return lastHash;
}

let lastKey: EntryKey | undefined;
let lastHash = 0;

function mixed(hash: number): number {
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}
