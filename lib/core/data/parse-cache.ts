/**
 * An LRU cache of parse results. One command reads a hash or a set several times, and the next command often reads the
 * same value. Without it, an HSET on a whole hash of 300 fields takes 40 % more CPU time on three nodes.
 */

/** Smaller values would only evict the large ones, so just the last of them is kept. One `INCR` reads its counter three times. */
const BYTES_MIN = 1_024;

/** The total size of the cached inputs. Their parse results take about ten times as much. */
const BYTES_MAX = 512 * 1024;
const VALUES_MAX = 16;

export interface CachedParser<T, Hints extends unknown[] = []> {
  (bytes: Uint8Array, ...hints: Hints): T;
  /** For a writer, which knows what its bytes parse to. */
  remember(bytes: Uint8Array, parsed: T): void;
}

/** The result of `parse` must depend only on the bytes, whatever the hints, and callers must not modify it. */
export function cachedParser<T, Hints extends unknown[] = []>(parse: (bytes: Uint8Array, ...hints: Hints) => T): CachedParser<T, Hints> {
  /** Most recently used first. */
  const cache: { readonly bytes: Buffer; readonly parsed: T }[] = [];
  let small: (typeof cache)[number] | undefined;
  const lookUp = (bytes: Uint8Array, onMiss: (bytes: Uint8Array) => T): T => {
    if (bytes.length > BYTES_MAX) return onMiss(bytes);
    if (bytes.length < BYTES_MIN) {
      if (small?.bytes.equals(bytes) !== true) small = { bytes: Buffer.from(bytes), parsed: onMiss(bytes) };
      return small.parsed;
    }
    const at = cache.findIndex((one) => one.bytes.equals(bytes));
    const found = at >= 0 ? cache.splice(at, 1)[0]! : { bytes: Buffer.from(bytes), parsed: onMiss(bytes) };
    cache.unshift(found);
    while (cache.length > VALUES_MAX || cache.reduce((sum, one) => sum + one.bytes.length, 0) > BYTES_MAX) cache.pop();
    return found.parsed;
  };
  const remember = (bytes: Uint8Array, parsed: T): void => {
    lookUp(bytes, () => parsed);
  };
  return Object.assign((bytes: Uint8Array, ...hints: Hints) => lookUp(bytes, () => parse(bytes, ...hints)), { remember });
}
