/** Merges the sorted pages of several sources into one page. */
import { keyToBytes } from "../data/layout.ts";
import type { KvListing, KvRangeOptions, KvValue } from "../interface/kv.ts";

type Order = Pick<KvRangeOptions, "reverse">;

interface Item {
  readonly key: string;
  /** The key as a byte string, because JavaScript orders text by UTF-16 code units. */
  readonly bytes: string;
  /** Undefined for a folder. */
  readonly entry: KvListing["entries"][number] | undefined;
}

function compare(a: string, b: string, { reverse }: Order): number {
  return a === b ? 0 : a < b === (reverse === true) ? 1 : -1;
}

/** The pages must answer the same request. The result ends where the first of them ends, because that source may have more keys. */
export function mergePages(pages: readonly KvListing[], options: KvRangeOptions): KvListing {
  const { limit, bytesMax = Infinity, separator } = options;
  const isAfter = (a: string, b: string): boolean => compare(keyToBytes(a), keyToBytes(b), options) > 0;
  let cursor: string | undefined;
  for (const page of pages) if (page.cursor !== undefined && (cursor === undefined || isAfter(cursor, page.cursor))) cursor = page.cursor;

  const items = itemsOf(pages, options);
  // A source may stop at an expired key inside a folder that another source has listed.
  const folder = items.find(({ key, entry }) => entry === undefined && cursor?.startsWith(key) === true);
  cursor = folder?.key ?? cursor;

  const end = cursor === undefined ? undefined : keyToBytes(cursor);
  const kept: Item[] = [];
  let bytes = 0;
  for (const item of items) {
    if (end !== undefined && compare(item.bytes, end, options) > 0) break;
    if (kept.length > 0 && (kept.length >= limit || bytes >= bytesMax)) {
      cursor = kept.at(-1)!.key;
      break;
    }
    kept.push(item);
    bytes += item.bytes.length + sizeOf(item.entry?.value);
  }

  const last = cursor;
  const waiting = pages.flatMap((page) => page.waiting ?? []).filter((key) => last === undefined || !isAfter(key, last));
  return {
    entries: kept.flatMap(({ entry }) => entry ?? []),
    cursor,
    ...(separator !== undefined && { folders: kept.flatMap(({ key, entry }) => (entry === undefined ? key : [])) }),
    ...(waiting.length > 0 && { waiting }),
  };
}

/** An estimate for a collection, whose JSON is built only if the caller reads it. */
function sizeOf(value: KvValue | undefined): number {
  return value?.collection === undefined ? (value?.value.length ?? 0) : value.collection.count * MEMBER_BYTES;
}

const MEMBER_BYTES = 32;

/** Sorted, and without duplicates: several sources have keys in the same folder. */
function itemsOf(pages: readonly KvListing[], order: Order): Item[] {
  const items = pages.flatMap(({ entries, folders = [] }): Item[] => [
    ...entries.map((entry) => ({ key: entry.key, bytes: keyToBytes(entry.key), entry })),
    ...folders.map((key) => ({ key, bytes: keyToBytes(key), entry: undefined })),
  ]);
  items.sort((a, b) => compare(a.bytes, b.bytes, order));
  return items.filter((item, at) => item.key !== items[at - 1]?.key);
}

/** The rest of an ascending page without folders, once everything up to `after` has been listed. */
export function restOfPage({ entries, cursor, waiting }: KvListing, after: string): KvListing {
  const from = keyToBytes(after);
  const isLater = (key: string): boolean => keyToBytes(key) > from;
  return { entries: entries.filter(({ key }) => isLater(key)), cursor, waiting: waiting?.filter(isLater) };
}
