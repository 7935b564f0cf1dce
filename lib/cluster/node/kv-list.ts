/**
 * One page of a list of keys, and the list of keys that hold several values.
 *
 * A page is limited in keys and in bytes, but how large the values are is known only when they are read. So it is read in steps, each as
 * large as the values so far suggest: ten thousand small values take one or two steps, and large ones never fill the memory.
 */
import { decodeSiblings } from "../../core/data/codec.ts";
import type { KvCount, KvCountOptions, KvListing, KvRangeOptions, KvValue, KvListOptions } from "../../core/interface/kv.ts";
import { prefixEnd, ENTRY, keyFromBytes, keyToBytes, MARK, entryAt, SEVERAL, severalAt, type EntryKey } from "../../core/data/layout.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Storage, StorageCount, StorageKey, StoragePage } from "../../core/ports.ts";
import { readPastDamage } from "../../core/rows/walk.ts";
import { show, type ShowOptions } from "./kv-view.ts";

/** The most keys of one page. */
const LIST_MAX = 10_000;

/** So many keys are named whose value is lost. */
const WAITING_MAX = 100;

/** So many rows are read first. Even with the largest values they fit into memory. */
const FIRST_ROWS = 16;

export function listKeys(storage: Storage, showing: ShowOptions, options: KvRangeOptions): KvListing {
  const { bytesMax = Infinity, separator } = options;
  const folderOf = foldersBy(options);
  let stretch = rangeLeft(ENTRY, options);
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
  let told: EntryKey | undefined;
  for (;;) {
    const { rows, more } = read(storage, stretch, Math.max(1, Math.min(step, rowsLeft)), options);
    let passed: EntryKey = "";
    for (let i = 0; i < rows.length; i++) {
      const row = rows[i]!;
      const key = row.key.slice(ENTRY.length);
      passed = key;
      if (told !== undefined && key.startsWith(told)) continue;
      const value = show(showing, key, decodeSiblings(row.value));
      told = value === undefined ? undefined : folderOf(key);
      if (told !== undefined) folders?.push(keyFromBytes(told));
      else if (value !== undefined) entries.push({ key: keyFromBytes(key), value });
      rowsLeft--;
      bytesLeft -= key.length + (told === undefined ? row.value.length : 0);
      const isLast = !more && i === rows.length - 1;
      // A cursor that is a folder's name means that this folder was listed.
      const isUntold = value === undefined && folderOf(key) === key;
      if ((rowsLeft <= 0 || bytesLeft <= 0) && !isLast && !isUntold) return end(told ?? key);
    }
    if (!more) return end(undefined);
    const isInside = told !== undefined && passed.startsWith(told);
    stretch = rangeBehind(stretch, ENTRY, isInside ? told! : passed, isInside, options);
    if (separator !== undefined) step = isInside ? FIRST_ROWS : step * 2;
    // As many rows as will probably fill the rest of the page.
    else step = Math.max(1, Math.min(rowsLeft, Math.ceil((step * bytesLeft) / Math.max(1, bytesMax - bytesLeft))));
  }
}

/** So many keys are passed in one go: some milliseconds where the storage counts by itself. */
const COUNTED_MAX = 20_000;

export function countKeys(storage: Storage, { prefix = "", start }: KvCountOptions): KvCount {
  const { from, to } = rangeLeft(ENTRY, { prefix, start, limit: COUNTED_MAX });
  if (from >= to) return { count: 0, next: undefined };
  const { count, next } = storage.count?.(from, to, COUNTED_MAX) ?? countByReading(storage, from, to);
  return { count, next: next === undefined ? undefined : keyFromBytes(next.slice(ENTRY.length)) };
}

function countByReading(storage: Storage, from: StorageKey, to: StorageKey): StorageCount {
  const { rows, more } = storage.range(from, to, LIST_MAX);
  return { count: rows.length, next: more ? `${rows.at(-1)!.key}\0` : undefined };
}

/** Keys that are missing in the page because the disk has damaged their value. They must not be taken for deleted. */
export function waitingIn(storage: Storage, options: KvRangeOptions, to: string | undefined): string[] | undefined {
  const whole = rangeLeft(MARK, options);
  const left = to === undefined ? undefined : rangeLeft(MARK, { ...options, after: to });
  const page = left === undefined ? whole : options.reverse === true ? { ...whole, from: left.to } : { ...whole, to: left.from };
  if (page.from >= page.to) return undefined;
  const { rows, damaged } = readPastDamage(storage, page.from, page.to, WAITING_MAX);
  const marks = [...rows.map(({ key }) => key), ...(damaged === undefined ? [] : [damaged])];
  return marks.length === 0 ? undefined : marks.map((mark) => keyFromBytes(mark.slice(MARK.length)));
}

/** The first key behind all that begin like this. */
function endOf(start: string): string {
  return prefixEnd(start.replace(/\xff+$/, ""));
}

/** A range of rows, without the last key. */
interface KeyRange {
  readonly from: StorageKey;
  readonly to: StorageKey;
}

/** The range that is left behind the cursor. `letter`: the kind of rows (data/layout.ts). */
function rangeLeft(letter: string, options: KvRangeOptions): KeyRange {
  const { prefix = "", start = "", end, after: cursor } = options;
  const begin = letter + keyToBytes(prefix);
  const last = endOf(begin);
  const stretch = {
    from: laterKey(begin, letter + keyToBytes(start)),
    to: end === undefined ? last : earlierKey(last, letter + keyToBytes(end)),
  };
  if (cursor === undefined) return stretch;
  const key = keyToBytes(cursor);
  return rangeBehind(stretch, letter, key, foldersBy(options)(key) === key, options);
}

/** The range without the keys up to this one, or to the end of this folder. */
function rangeBehind(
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

/** The folder that a key lies in, with the prefix and the separator; undefined for one that lies in none. */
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

function read(storage: Storage, { from, to }: KeyRange, limit: number, { reverse = false }: KvRangeOptions): StoragePage {
  if (from >= to) return { rows: [], more: false };
  if (!reverse) return storage.range(from, to, limit);
  if (storage.rangeBack === undefined) throw new ConcordError("invalid", "this node's storage cannot be listed from its end");
  return storage.rangeBack(from, to, limit);
}

/**
 * The keys that hold several values, since writes at different nodes did not know of each other. The store keeps a row for each such key,
 * so the others are not looked at. What a key shows whose values are equal, or have expired but for one, is no conflict and is left out.
 */
export function listConflicts(storage: Storage, showing: ShowOptions, options: KvListOptions): KvListing {
  const { prefix = "", after: cursor, bytesMax = Infinity } = options;
  const start = severalAt(keyToBytes(prefix));
  const from = cursor === undefined ? start : [start, `${severalAt(keyToBytes(cursor))}\0`].sort().pop()!;
  const end = start === SEVERAL ? prefixEnd(SEVERAL) : endOf(start);
  const { rows, more } = storage.range(from, end, Math.max(1, Math.min(options.limit, LIST_MAX)));
  const entries: { key: string; value: KvValue }[] = [];
  let bytesLeft = bytesMax;
  for (let i = 0; i < rows.length; i++) {
    const key = rows[i]!.key.slice(SEVERAL.length);
    const record = storage.get(entryAt(key));
    const value = record === undefined ? undefined : show(showing, key, decodeSiblings(record));
    if (value !== undefined && value.siblings > 1) entries.push({ key: keyFromBytes(key), value });
    bytesLeft -= record?.length ?? 0;
    const isLast = !more && i === rows.length - 1;
    if ((bytesLeft <= 0 || i === rows.length - 1) && !isLast) return { entries, cursor: keyFromBytes(key) };
  }
  return { entries, cursor: undefined };
}
