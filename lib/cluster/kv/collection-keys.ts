/**
 * The rows that lists and counts read: clients' keys, with one row for each collection and none for its members.
 *
 * A row's key starts with a row letter, which says what kind of row it is. Lists read ENTRY (every key) or SEVERAL (keys with siblings).
 * Two views are laid over the storage:
 * - `withCollections` adds a row for each collection, because a collection may have no ENTRY row of its own;
 * - `withoutReserved` skips the reserved keys, among them the members of collections and the keys of other databases.
 */
import { CONTESTED, LISTED, MIXED, SUMMARY } from "../../core/collections/rows.ts";
import { BINARY_KEY_BYTES } from "../../core/data/binary-keys.ts";
import { ENTRY, keyToBytes, prefixEnd, SEVERAL } from "../../core/data/layout.ts";
import { AFTER_BINARY_KEYS, OTHER_DATABASES, RESERVED } from "../../core/data/reserved-keys.ts";
import { MergedReader, type RangeReader } from "../../core/partitions/merged-reader.ts";
import type { StorageCount, StorageKey, StoragePage } from "../../core/ports.ts";

/** The record of a key without values of its own. */
const NO_VALUES = Uint8Array.of(0);

const NO_ROWS: StoragePage = { rows: [], more: false };

type ReadRange = RangeReader["range"];
type CountRange = NonNullable<RangeReader["count"]>;

/** Includes `from` and excludes `to`. */
interface KeyRange {
  readonly from: StorageKey;
  readonly to: StorageKey;
}

/** How a view answers a read and a count, given the storage's own function for it. */
interface View {
  readonly get: RangeReader["get"];
  range(read: ReadRange, range: KeyRange, limit: number, isReverse: boolean): StoragePage;
  count(count: CountRange, range: KeyRange, limit: number, max?: number): StorageCount;
}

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

/** The same, with each key of which any member is stored. One that also has an entry of its own comes twice. */
export function storedClientKeys(storage: RangeReader, prefix: string | undefined): RangeReader {
  return clientKeys(new MergedReader([storage, renamed(storage, SUMMARY, ENTRY)]), prefix, false);
}

/** The same keys in parts that are not merged, so that a count can stop at a rank. */
export function clientKeysInParts(storage: RangeReader, prefix: string | undefined): RangeReader[] {
  const partitions = storage instanceof MergedReader ? storage.readers : [storage];
  return partitions.flatMap((rows) => [rows, renamed(rows, LISTED, ENTRY)]).map((rows) => clientKeys(rows, prefix, false));
}

/** A key with several types or contested members also appears among the keys with several values, where it may then be repeated. */
function withCollections(storage: RangeReader): RangeReader {
  return new MergedReader([storage, renamed(storage, LISTED, ENTRY), ...[MIXED, CONTESTED].map((kind) => renamed(storage, kind, SEVERAL))]);
}

/** Shows the rows that start with `storedAs` as rows without values that start with `shownAs`. Under other row letters it is empty. */
function renamed(storage: RangeReader, storedAs: StorageKey, shownAs: StorageKey): RangeReader {
  const toShown = (key: StorageKey): StorageKey => shownAs + key.slice(storedAs.length);
  // The end of a range may lie beyond the row letter.
  const toStored = (key: StorageKey): StorageKey => (key.startsWith(shownAs) ? storedAs + key.slice(shownAs.length) : prefixEnd(storedAs));
  return readerOf(storage, {
    get: () => undefined,
    range(read, { from, to }, limit) {
      if (!from.startsWith(shownAs)) return NO_ROWS;
      const { rows, more } = read(toStored(from), toStored(to), limit);
      return { rows: rows.map(({ key }) => ({ key: toShown(key), value: NO_VALUES })), more };
    },
    count(countStored, { from, to }, limit, max) {
      if (!from.startsWith(shownAs)) return { count: 0, next: undefined };
      const { count, next } = countStored(toStored(from), toStored(to), limit, max);
      return { count, next: next && toShown(next) };
    },
  });
}

function withoutReserved(storage: RangeReader): RangeReader {
  return readerOf(storage, { get: (key) => storage.get(key), range: readAroundReserved, count: countAroundReserved });
}

/** The parts of a range before and after the reserved keys: none, one or two. Binary keys of database 0 belong to the first part. */
function partsAroundReserved({ from, to }: KeyRange): KeyRange[] {
  const letter = from[0]!;
  const gapStart = letter + AFTER_BINARY_KEYS;
  const gapEnd = prefixEnd(letter + RESERVED);
  const before = { from, to: to < gapStart ? to : gapStart };
  const after = { from: from > gapEnd ? from : gapEnd, to };
  return [before, after].filter((part) => part.from < part.to);
}

function readAroundReserved(read: ReadRange, range: KeyRange, limit: number, isReverse: boolean): StoragePage {
  const parts = partsAroundReserved(range);
  const [first, second] = isReverse ? parts.reverse() : parts;
  if (first === undefined) return NO_ROWS;
  const head = read(first.from, first.to, limit);
  if (head.more || second === undefined) return head;
  // Even if the page is full, one row of the second part is read, to learn whether there are more.
  const room = limit - head.rows.length;
  const tail = read(second.from, second.to, Math.max(1, room));
  if (tail.rows.length === 0) return head;
  if (room === 0) return { rows: head.rows, more: true };
  return { rows: [...head.rows, ...tail.rows], more: tail.more };
}

function countAroundReserved(countStored: CountRange, range: KeyRange, limit: number, max = Infinity): StorageCount {
  let total = 0;
  for (const { from, to } of partsAroundReserved(range)) {
    const { count, next } = countStored(from, to, limit, Math.max(0, max - total));
    total += count;
    if (next !== undefined) return { count: total, next };
  }
  return { count: total, next: undefined };
}

/** The reader has `rangeBack` and `count` only if the storage has them. */
function readerOf(storage: RangeReader, view: View): RangeReader {
  const range = storage.range.bind(storage);
  const rangeBack = storage.rangeBack?.bind(storage);
  const count = storage.count?.bind(storage);
  const reader: RangeReader = { get: view.get, range: (from, to, limit) => view.range(range, { from, to }, limit, false) };
  if (rangeBack !== undefined) reader.rangeBack = (from, to, limit) => view.range(rangeBack, { from, to }, limit, true);
  if (count !== undefined) reader.count = (from, to, limit, max) => view.count(count, { from, to }, limit, max);
  return reader;
}
