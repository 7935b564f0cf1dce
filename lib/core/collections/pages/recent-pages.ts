/**
 * Keeps the last page that a view of a collection has read in each direction. The scripts of one commit share a view, and each of them
 * reads the same end of a queue or a stream.
 *
 * Nothing invalidates a page, because it ends with its view. A view is used before the next write, or else its user validates it (../../transactions/read-set.ts).
 */
import type { StorageKey, StoragePage } from "../../ports.ts";
import type { RowReader } from "../stored-members.ts";

/** All rows of the range [from, to), in the order of the read. */
interface Page {
  readonly from: StorageKey;
  readonly to: StorageKey;
  readonly rows: StoragePage["rows"];
}

/** Together they bound the memory of a process: 4 MiB. */
const PAGE_BYTES_MAX = 32 * 1024;
const VIEWS_MAX = 64;

const ROW_BYTES = 128;

/** The pages of the views that have some, oldest first. */
const kept = new Set<(Page | undefined)[]>();

export function withRecentPages(reader: RowReader): RowReader {
  const pages: (Page | undefined)[] = [];
  const read = (from: StorageKey, to: StorageKey, limit: number, isBack: boolean): StoragePage => {
    const known = partOf(pages[Number(isBack)], from, to, limit, isBack);
    if (known !== undefined) return known;
    const { rows, more } = isBack ? reader.rangeBack!(from, to, limit) : reader.range(from, to, limit);
    if (rows.reduce((sum, { key, value }) => sum + ROW_BYTES + key.length + value.length, 0) > PAGE_BYTES_MAX) return { rows, more };
    const copies = rows.map(({ key, value }) => ({ key, value: Buffer.from(value) }));
    const last = more ? rows.at(-1)!.key : undefined;
    pages[Number(isBack)] = isBack
      ? { from: last ?? from, to, rows: copies }
      : { from, to: last === undefined ? to : `${last}\0`, rows: copies };
    keep(pages);
    return { rows: copies, more };
  };
  return {
    get: (key) => reader.get(key),
    count: reader.count && ((...range) => reader.count!(...range)),
    range: (from, to, limit) => read(from, to, limit, false),
    rangeBack: reader.rangeBack && ((from, to, limit) => read(from, to, limit, true)),
  };
}

/** The rows that the page has for this read. They may be fewer than `limit`, and `more` may be true although no row follows. */
function partOf(page: Page | undefined, from: StorageKey, to: StorageKey, limit: number, isBack: boolean): StoragePage | undefined {
  if (page === undefined || (isBack ? to > page.to : from < page.from)) return undefined;
  const rows = page.rows.filter(({ key }) => from <= key && key < to);
  const isWhole = page.from <= from && to <= page.to;
  return isWhole || rows.length > 0 ? { rows: rows.slice(0, limit), more: !isWhole || rows.length > limit } : undefined;
}

function keep(pages: (Page | undefined)[]): void {
  if (kept.add(pages).size <= VIEWS_MAX) return;
  const [oldest] = kept;
  kept.delete(oldest!);
  oldest!.length = 0;
}
