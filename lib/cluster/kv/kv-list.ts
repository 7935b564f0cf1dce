/**
 * Paged listing of keys, and of keys with conflicting values.
 *
 * A page is limited in keys and in bytes, but the size of a value is unknown until it is read. A page is therefore read in steps, each
 * sized from the values read so far. 10,000 small values take one or two steps, and large values never exhaust memory.
 */
import { decodeSiblings, siblingsIn } from "../../core/data/codec.ts";
import type { KvCount, KvCountOptions, KvListing, KvRangeOptions, KvValue, KvListOptions, RankResult } from "../../core/interface/kv.ts";
import {
  prefixEnd,
  ENTRY,
  keyFromBytes,
  keyToBytes,
  MARK,
  markAt,
  entryAt,
  SEVERAL,
  severalAt,
  type EntryKey,
} from "../../core/data/layout.ts";
import { ConcordError } from "../../core/errors.ts";
import type { RangeReader } from "../../core/partitions/merged-reader.ts";
import type { StorageCount, StorageKey, StoragePage } from "../../core/ports.ts";
import type { Siblings } from "../../core/data/entry.ts";
import { isZero } from "../../core/data/lives.ts";
import { NEVER, UNSTORED } from "../../core/transactions/drafted-key.ts";
import { readPastDamage } from "../../core/rows/walk.ts";
import { show, type ShowOptions } from "./kv-view.ts";
import type { Store } from "../../core/store/store.ts";
import { isCoveredBy } from "./collection-keys.ts";

/** The maximum number of keys per page. */
const LIST_MAX = 10_000;

/** The maximum number of damaged keys that a page names. */
const WAITING_MAX = 100;

/** Rows in the first step. This many fit in memory even with the largest values. */
const FIRST_ROWS = 16;

/** A page passes this many expired keys before it ends short. That takes about 50 ms, and finds 20 sessions among 1,000 times as many. */
const HIDDEN_MAX = { rows: 40_000, bytes: 32 * 1024 * 1024, rowsPerStep: 256 };

/** What a list for a deletion shows for each key. */
const PLACEHOLDER: KvValue = { ...UNSTORED, ...NEVER, contentType: "", value: new Uint8Array(), rule: "latest", tag: "" };

export function listKeys(storage: RangeReader, showOptions: ShowOptions, options: KvRangeOptions): KvListing {
  const { bytesMax = Infinity, separator } = options;
  const folderOf = foldersBy(options);
  let range = remainingRange(ENTRY, options);
  let rowsLeft = Math.max(1, Math.min(options.limit, LIST_MAX));
  let bytesLeft = bytesMax;
  let step = bytesMax === Infinity && separator === undefined ? rowsLeft : FIRST_ROWS;
  const entries: { key: string; value: KvValue }[] = [];
  const folders: string[] | undefined = separator === undefined ? undefined : [];
  const end = (cursor: EntryKey | undefined): KvListing => {
    const page = { entries, cursor: cursor === undefined ? undefined : keyFromBytes(cursor) };
    return folders === undefined ? page : { ...page, folders };
  };
  /** The last folder in the page. The rest of its keys is skipped. */
  let lastFolder: EntryKey | undefined;
  const hidden = { rows: 0, bytes: 0 };
  const valueOf = (key: EntryKey, siblings: Siblings): KvValue | undefined => {
    if (options.includesHidden !== true) return show(showOptions, key, siblings);
    const isDeleted = siblings.length > 0 && siblings.every(isZero);
    return isDeleted || entries.at(-1)?.key === keyFromBytes(key) ? undefined : PLACEHOLDER;
  };
  for (;;) {
    const limit = Math.max(1, Math.min(step, rowsLeft)) + Math.min(hidden.rows, HIDDEN_MAX.rowsPerStep);
    const { rows, more } = read(storage, range, limit, options);
    let lastKey: EntryKey = "";
    for (let i = 0; i < rows.length; i++) {
      const row = rows[i]!;
      const key = row.key.slice(ENTRY.length);
      lastKey = key;
      if (lastFolder !== undefined && key.startsWith(lastFolder)) continue;
      const value = valueOf(key, decodeSiblings(row.value));
      lastFolder = value === undefined ? undefined : folderOf(key);
      if (lastFolder !== undefined) folders?.push(keyFromBytes(lastFolder));
      else if (value !== undefined) entries.push({ key: keyFromBytes(key), value });
      if (value === undefined) {
        hidden.rows++;
        hidden.bytes += row.value.length;
      } else {
        rowsLeft--;
        bytesLeft -= key.length + (lastFolder === undefined ? (value.approximateBytes ?? row.value.length) : 0);
      }
      const isFull = rowsLeft <= 0 || bytesLeft <= 0 || hidden.rows >= HIDDEN_MAX.rows || hidden.bytes >= HIDDEN_MAX.bytes;
      const isLast = !more && i === rows.length - 1;
      // A cursor equal to a folder's name means that the folder has been listed.
      const isUnlistedFolder = value === undefined && folderOf(key) === key;
      if (isFull && !isLast && !isUnlistedFolder) return end(lastFolder ?? key);
    }
    if (!more) return end(undefined);
    const isInside = lastFolder !== undefined && lastKey.startsWith(lastFolder);
    range = rangeAfter(range, ENTRY, isInside ? lastFolder! : lastKey, isInside, options);
    if (separator !== undefined) step = isInside ? FIRST_ROWS : step * 2;
    // Estimate the number of rows that fill the rest of the page.
    else if (bytesMax < Infinity)
      step = Math.max(1, Math.min(rowsLeft, Math.ceil((step * bytesLeft) / Math.max(1, bytesMax - bytesLeft + hidden.bytes))));
  }
}

/** Keys counted per call. This takes a few milliseconds if the storage implements `count`. */
const COUNTED_MAX = 20_000;

/** Leaves out the hidden keys of these stores. */
export function countKeys(
  storage: RangeReader,
  { prefix = "", start }: KvCountOptions,
  stores: readonly Pick<Store, "hidden">[] = [],
): KvCount {
  const { from, to } = remainingRange(ENTRY, { prefix, start, limit: COUNTED_MAX });
  if (from >= to) return { count: 0, next: undefined };
  const { count, next } = storage.count?.(from, to, COUNTED_MAX) ?? countByReading(storage, from, to);
  // The range of database 0 encloses the keys of the other databases.
  const prefixBytes = keyToBytes(prefix);
  const isCounted = (key: EntryKey): boolean => isCoveredBy(prefixBytes, key);
  const hidden = count === 0 ? 0 : stores.reduce((sum, store) => sum + store.hidden.countWithin(from, next ?? to, isCounted), 0);
  return { count: Math.max(0, count - hidden), next: next === undefined ? undefined : keyFromBytes(next.slice(ENTRY.length)) };
}

/** The keys have just been counted, so the storage knows most of the sums. */
export function keyAtRank(parts: readonly RangeReader[], prefix: string, rank: number): RankResult {
  const { from, to } = remainingRange(ENTRY, { prefix, limit: 1 });
  let left = rank;
  for (const storage of parts) {
    let at: StorageKey | undefined = from;
    while (left > 0 && at !== undefined) {
      const limit = Math.min(left, LIST_MAX);
      const { count, next }: StorageCount = storage.count?.(at, to, limit, left) ?? countByReading(storage, at, to, limit);
      left -= count;
      at = next;
    }
    const row = at === undefined ? undefined : storage.range(at, to, 1).rows[0];
    if (row !== undefined) return { count: rank, next: undefined, key: keyFromBytes(row.key.slice(ENTRY.length)) };
  }
  return { count: rank - left, next: undefined };
}

function countByReading(storage: RangeReader, from: StorageKey, to: StorageKey, limit = LIST_MAX): StorageCount {
  const { rows, more } = storage.range(from, to, limit);
  return { count: rows.length, next: more ? `${rows.at(-1)!.key}\0` : undefined };
}

/**
 * Keys that the page omits because their value is damaged on disk. Clients must not mistake them for deleted keys. `incomplete`: the
 * collections that have lost members.
 */
export function damagedKeysIn(
  storage: RangeReader,
  options: KvRangeOptions,
  to: string | undefined,
  incomplete: readonly EntryKey[],
): string[] | undefined {
  const whole = remainingRange(MARK, options);
  const left = to === undefined ? undefined : remainingRange(MARK, { ...options, after: to });
  const page = left === undefined ? whole : options.reverse === true ? { ...whole, from: left.to } : { ...whole, to: left.from };
  if (page.from >= page.to) return undefined;
  const { rows, damaged } = readPastDamage(storage, page.from, page.to, WAITING_MAX);
  const collections = incomplete.map(markAt).filter((mark) => mark >= page.from && mark < page.to);
  const marks = new Set([...rows.map(({ key }) => key), ...(damaged === undefined ? [] : [damaged]), ...collections.slice(0, WAITING_MAX)]);
  return marks.size === 0 ? undefined : [...marks].sort().map((mark) => keyFromBytes(mark.slice(MARK.length)));
}

/** The first key after all keys with this prefix. */
function endOf(start: string): string {
  return prefixEnd(start.replace(/\xff+$/, ""));
}

/** A range of rows; `to` is exclusive. */
interface KeyRange {
  readonly from: StorageKey;
  readonly to: StorageKey;
}

/** The part of the range after the cursor. `letter`: the row kind (lib/core/data/layout.ts). */
function remainingRange(letter: string, options: KvRangeOptions): KeyRange {
  const { prefix = "", start = "", end, after: cursor } = options;
  const begin = letter + keyToBytes(prefix);
  const last = endOf(begin);
  const range = {
    from: laterKey(begin, letter + keyToBytes(start)),
    to: end === undefined ? last : earlierKey(last, letter + keyToBytes(end)),
  };
  if (cursor === undefined) return range;
  const key = keyToBytes(cursor);
  return rangeAfter(range, letter, key, foldersBy(options)(key) === key, options);
}

/** The part of the range after this key, or after this whole folder. */
function rangeAfter(
  { from, to }: KeyRange,
  letter: string,
  key: EntryKey,
  isFolder: boolean,
  { reverse = false }: KvRangeOptions,
): KeyRange {
  const at = letter + key;
  return reverse ? { from, to: earlierKey(to, at) } : { from: laterKey(from, isFolder ? endOf(at) : `${at}\0`), to };
}

function laterKey(a: StorageKey, b: StorageKey): StorageKey {
  return a > b ? a : b;
}

function earlierKey(a: StorageKey, b: StorageKey): StorageKey {
  return a < b ? a : b;
}

/** Maps a key to its folder, including the prefix and the separator; undefined for a key that is in no folder. */
function foldersBy({ prefix = "", separator = "" }: KvRangeOptions): (key: EntryKey) => EntryKey | undefined {
  const from = keyToBytes(prefix).length;
  const marks = (typeof separator === "string" ? [separator] : separator).filter((mark) => mark !== "").map(keyToBytes);
  return (key) => {
    let end = Infinity;
    for (const mark of marks) {
      const at = key.indexOf(mark, from);
      if (at >= 0) end = Math.min(end, at + mark.length);
    }
    return end === Infinity ? undefined : key.slice(0, end);
  };
}

function read(storage: RangeReader, { from, to }: KeyRange, limit: number, { reverse = false }: KvRangeOptions): StoragePage {
  if (from >= to) return { rows: [], more: false };
  if (!reverse) return storage.range(from, to, limit);
  if (storage.rangeBack === undefined) throw new ConcordError("invalid", "this node's storage does not support listing in reverse");
  return storage.rangeBack(from, to, limit);
}

/**
 * Lists the keys that have a conflict. The store keeps an index row for each key that may have one, so other keys are not scanned. Those
 * whose values merge or are equal are examined and omitted, so a page can be short or empty.
 */
export function listConflicts(
  storage: RangeReader,
  showOptions: ShowOptions,
  options: KvListOptions,
  readerOf: (key: EntryKey) => RangeReader = () => storage,
): KvListing {
  const { prefix = "", after: cursor, bytesMax = Infinity } = options;
  const start = severalAt(keyToBytes(prefix));
  const from = cursor === undefined ? start : [start, `${severalAt(keyToBytes(cursor))}\0`].sort().pop()!;
  const end = start === SEVERAL ? prefixEnd(SEVERAL) : endOf(start);
  const { rows, more } = storage.range(from, end, Math.max(1, Math.min(options.limit, LIST_MAX)));
  const entries: { key: string; value: KvValue }[] = [];
  let bytesLeft = bytesMax;
  for (let i = 0; i < rows.length; i++) {
    const key = rows[i]!.key.slice(SEVERAL.length);
    const record = readerOf(key).get(entryAt(key));
    const value = show(showOptions, key, siblingsIn(record));
    const isRepeated = rows[i]!.key === rows[i - 1]?.key;
    if (value !== undefined && value.siblings > 1 && !isRepeated) entries.push({ key: keyFromBytes(key), value });
    bytesLeft -= record?.length ?? 0;
    const isLast = !more && i === rows.length - 1;
    if ((bytesLeft <= 0 || i === rows.length - 1) && !isLast) return { entries, cursor: keyFromBytes(key) };
  }
  return { entries, cursor: undefined };
}
