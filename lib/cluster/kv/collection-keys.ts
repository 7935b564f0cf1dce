/** The rows that lists and counts read: clients' keys, with one row for each collection and none for its members. */
import { LISTED, MIXED } from "../../core/collections/rows.ts";
import { BINARY_KEY_BYTES } from "../../core/data/binary-keys.ts";
import { ENTRY, keyToBytes, prefixEnd, SEVERAL } from "../../core/data/layout.ts";
import { AFTER_BINARY_KEYS, OTHER_DATABASES, RESERVED } from "../../core/data/reserved-keys.ts";
import { MergedReader, type RangeReader } from "../../core/partitions/merged-reader.ts";
import type { StorageKey, StoragePage } from "../../core/ports.ts";

/** The record of a key without values of its own. */
const NO_VALUES = Uint8Array.of(0);

const NO_ROWS: StoragePage = { rows: [], more: false };

/** Whether a list or a watch with this prefix covers the key. Both are byte strings. */
export function isCoveredBy(prefix: string, key: string): boolean {
  const isInDatabase0 = !key.startsWith(RESERVED) || key.startsWith(BINARY_KEY_BYTES);
  return key.startsWith(prefix) && (isInDatabase0 || prefix.startsWith(keyToBytes(OTHER_DATABASES)));
}

/** Each call must stay within one row letter. `prefix`: that of the list. */
export function clientKeys(storage: RangeReader, prefix: string | undefined, hasCollections: boolean): RangeReader {
  const keys = hasCollections ? withCollections(storage) : storage;
  return prefix?.startsWith(OTHER_DATABASES) === true ? keys : withoutReserved(keys);
}

/** A key with several types also appears among the keys with several values, where it may then occur twice. */
function withCollections(storage: RangeReader): RangeReader {
  return new MergedReader([storage, renamed(storage, LISTED, ENTRY), renamed(storage, MIXED, SEVERAL)]);
}

/** Shows the derived rows of one kind under another row letter. */
function renamed(storage: RangeReader, kind: StorageKey, letter: StorageKey): RangeReader {
  const inward = (key: StorageKey): StorageKey => (key.startsWith(letter) ? kind + key.slice(letter.length) : prefixEnd(kind));
  const outward = (key: StorageKey): StorageKey => letter + key.slice(kind.length);
  const page = (read: RangeReader["range"]): RangeReader["range"] => {
    return (from, to, limit) => {
      const { rows, more } = from.startsWith(letter) ? read(inward(from), inward(to), limit) : NO_ROWS;
      return { rows: rows.map(({ key }) => ({ key: outward(key), value: NO_VALUES })), more };
    };
  };
  return {
    get: () => undefined,
    range: page((...range) => storage.range(...range)),
    ...(storage.rangeBack && { rangeBack: page((...range) => storage.rangeBack!(...range)) }),
    ...(storage.count && {
      count(from, to, limit) {
        if (!from.startsWith(letter)) return { count: 0, next: undefined };
        const { count, next } = storage.count!(inward(from), inward(to), limit);
        return { count, next: next && outward(next) };
      },
    }),
  };
}

function withoutReserved(storage: RangeReader): RangeReader {
  /** The parts of a range before and after the reserved keys that are not binary keys of database 0. */
  const partsOf = (from: StorageKey, to: StorageKey): (readonly [StorageKey, StorageKey])[] => {
    const start = from[0]! + AFTER_BINARY_KEYS;
    const end = prefixEnd(from[0]! + RESERVED);
    return [[from, to < start ? to : start] as const, [from > end ? from : end, to] as const].filter(([first, last]) => first < last);
  };
  const page = (read: RangeReader["range"], isReverse: boolean): RangeReader["range"] => {
    return (from, to, limit) => {
      const [first, second] = isReverse ? partsOf(from, to).reverse() : partsOf(from, to);
      const head = first === undefined ? NO_ROWS : read(...first, limit);
      if (head.more || second === undefined) return head;
      const left = limit - head.rows.length;
      const tail = read(...second, Math.max(1, left));
      if (tail.rows.length === 0) return head;
      return left === 0 ? { rows: head.rows, more: true } : { rows: [...head.rows, ...tail.rows], more: tail.more };
    };
  };
  return {
    get: (key) => storage.get(key),
    range: page((...range) => storage.range(...range), false),
    ...(storage.rangeBack && { rangeBack: page((...range) => storage.rangeBack!(...range), true) }),
    ...(storage.count && {
      count(from, to, limit) {
        let count = 0;
        for (const part of partsOf(from, to)) {
          const counted = storage.count!(...part, limit);
          count += counted.count;
          if (counted.next !== undefined) return { count, next: counted.next };
        }
        return { count, next: undefined };
      },
    }),
  };
}
