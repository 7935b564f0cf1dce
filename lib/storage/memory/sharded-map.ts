/**
 * A map that grows without long pauses: 256 small maps, selected by a hash of the end of the key.
 *
 * A JavaScript Map rehashes all entries when it doubles, which blocks for a third of a second at a million keys. Equal shards would all
 * double at about the same time. The shards therefore differ in size, by up to a factor of two, which spreads the rehashing evenly.
 */
import type { StorageKey } from "../../core/ports.ts";

const SHARDS = 256;

/** How many characters at the end of a key are hashed. This is the length of a dot (a write's id). Similar keys mostly differ there. */
const CHARS = 12;
/** The FNV-1a constants. */
const BASIS = 0x811c_9dc5;
const PRIME = 0x0100_0193;
/** 2^32 divided by the golden ratio, which mixes all bits into the upper ones (Knuth, The Art of Computer Programming 3, 6.4). */
const SCATTER = 0x9e37_79b1;

const SLOT_BITS = 14;
const SHARD_OF_SLOT = Uint8Array.from({ length: 1 << SLOT_BITS }, (_, slot) => Math.floor(SHARDS * Math.log2(1 + slot / (1 << SLOT_BITS))));

export function shardOf(key: StorageKey): number {
  let hash = BASIS;
  for (let at = Math.max(0, key.length - CHARS); at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), PRIME);
  return SHARD_OF_SLOT[Math.imul(hash, SCATTER) >>> (32 - SLOT_BITS)]!;
}

export class ShardedMap<Value> {
  /** Shards are created on first use. */
  readonly #shards = new Array<Map<StorageKey, Value> | undefined>(SHARDS).fill(undefined);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(key: StorageKey): Value | undefined {
    return this.#shards[shardOf(key)]?.get(key);
  }

  /** Returns whether the key is new. */
  set(key: StorageKey, value: Value): boolean {
    const shard = (this.#shards[shardOf(key)] ??= new Map());
    const before = shard.size;
    shard.set(key, value);
    this.#size += shard.size - before;
    return shard.size > before;
  }

  /** Returns whether the key was present. */
  delete(key: StorageKey): boolean {
    const wasThere = this.#shards[shardOf(key)]?.delete(key) === true;
    if (wasThere) this.#size--;
    return wasThere;
  }
}
