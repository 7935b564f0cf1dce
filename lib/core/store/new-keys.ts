/**
 * Tells quickly of most keys that the store has never held them, without reading from the disk.
 *
 * Before a key is written, the store needs to know what it holds. In a store that is being filled the answer is nearly always "nothing",
 * and finding nothing on a disk takes as long as finding something. A Bloom filter, a table of bits in memory, answers either "certainly
 * not" or "perhaps". Only "perhaps" needs the disk.
 *
 * - The bits of a key lie close together, because each further place in memory costs more than all the rest (Putze and others, 2007).
 * - A filter cannot grow. When one is full, a larger one is added (Almeida and others, 2007). After the last one, every key is looked up
 * on the disk.
 */
import type { EntryKey } from "../data/layout.ts";

const BLOCK_WORDS = 8;

/** The sizes of the filters, in words of 4 bytes. Each key takes one word. */
const WORDS = [2 ** 11, 2 ** 20, 2 ** 22] as const;

type Filter = Uint32Array;

export class NewKeys {
  readonly #words: readonly number[];
  #filters: Filter[] = [];
  /** How many keys the last filter has room for; 0 when all are full. */
  #room = 0;

  /** `words`: the sizes of the filters, each a power of two. */
  constructor(words: readonly number[] = WORDS) {
    this.#words = words;
    this.#grow(words[0]);
  }

  /** Returns true if the store has certainly never held the key. */
  isNew(key: EntryKey): boolean {
    if (this.#room === 0) return false;
    const block = hashOf(key);
    const bits = mixed(block);
    for (const filter of this.#filters) if (hasBits(filter, block, bits)) return false;
    return true;
  }

  /** Notes that the store holds the key, or has held it. */
  note(key: EntryKey): void {
    if (!this.isNew(key)) return;
    const filter = this.#filters.at(-1)!;
    const block = hashOf(key);
    const at = blockAt(filter, block);
    for (let bits = mixed(block), i = 0; i < 4; i++, bits >>>= 8) filter[at + ((bits >>> 5) & 7)]! |= 1 << (bits & 31);
    if (--this.#room === 0) this.#grow(this.#words[this.#filters.length]);
  }

  #grow(words: number | undefined): void {
    if (words === undefined) return void (this.#filters = []);
    this.#filters.push(new Uint32Array(words));
    this.#room = words;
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

/**
 * A hash of the key: FNV-1a, and the last steps of MurmurHash3, which spread it evenly. The last one is kept, since the same key is soon asked for
 * again.
 */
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
