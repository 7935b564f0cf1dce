/**
 * How the tree is given the journal's rows: in one batch if they are few, and otherwise in parts. To hand over a part takes this thread some milliseconds, and
 * between two of them clients are served. On a disk that is nearly full the parts are small, because each needs less room then.
 *
 * The tree writes each page anew in which a row has changed. So a part has the rows of one range of keys: the same page is then written for all of its
 * rows once, and not with every part.
 *
 * With the last part goes the mark, from which on the journal is not needed for them. What has come without it is given once more after a crash,
 * which makes no difference. But between two parts the tree alone holds rows that contradict each other: the store's context, for instance, and not
 * yet the entries that it has seen. So its keystone is taken out with the first part and put back with the last. Should the journal be lost in
 * between, the store is not believed, but made anew from its entries.
 */
import type { Storage, StorageChange, StorageKey } from "../core/ports.ts";
import { packedBytes, RowPack } from "../core/rows/row-pack.ts";
import { NO_ROW, type RowTable } from "../core/rows/row-table.ts";
import { nextRound } from "./next-round.ts";

export interface Tree {
  /** Nobody else writes to it. */
  readonly below: Storage;
  /** Whether it has room for a batch of so many changes and bytes of values. Without it, it always has. */
  readonly hasRoom?: (changes: number, valueBytes: number) => boolean;
  /** Whether a value may come, so large, beside the bytes that the tree is still to take, and leave room for deletions. Without it, always. */
  readonly hasRoomFor?: (valueBytes: number, waitingBytes: number) => boolean;
  /** The row without which nobody believes what the others say together. */
  readonly keystone?: StorageKey;
  /** Rows of a part on a disk that is nearly full. Sixty-four, unless told otherwise, rewrite a quarter of a megabyte at the most. */
  readonly partRows?: number;
  /** Rows of a part where there is room; about as many, because the ranges are estimated. */
  readonly rangeRows?: number;
}

/** To hand them over takes this thread ten milliseconds, in two turns. */
const RANGE_ROWS = 8_000;

/** The table is not to change meanwhile. Rejects with what the tree rejects with. */
export async function handOver(tree: Tree, table: RowTable, mark: readonly StorageChange[]): Promise<void> {
  const { below, hasRoom, keystone, partRows = 64, rangeRows = RANGE_ROWS } = tree;
  const { rows } = table;
  // Whoever waits for the last batch is answered first.
  await nextRound();
  const stone = keystone === undefined ? NO_ROW : table.find(keystone);
  const others: Places = [];
  for (let row = 0; row < rows.end; row = rows.after(row)) if (row !== stone && table.counts(row)) others.push(row);
  const isRoomy = hasRoom?.(table.size + mark.length, rows.contentBytes) !== false;
  const parts = isRoomy ? await inRanges(rows, others, rangeRows) : inTurn(others, partRows);
  const last = parts.pop() ?? [];
  const withoutStone = stone === NO_ROW ? [] : [{ key: keystone!, value: undefined }];
  for (const part of parts) await below.write(batchOf(rows, part, withoutStone));
  await below.write(batchOf(rows, stone === NO_ROW ? last : [...last, stone], mark));
}

/** Rows, by their places in a pack. */
type Places = number[];

function batchOf(rows: RowPack, places: Places, more: readonly StorageChange[]): RowPack {
  const batch = new RowPack(places.reduce((bytes, row) => bytes + rows.after(row) - row, packedBytes(more)));
  for (const row of places) batch.addRow(rows, row);
  for (const { key, value } of more) batch.add(key, value);
  return batch;
}

function inTurn(places: Places, partRows: number): Places[] {
  const parts: Places[] = [];
  for (let at = 0; at < places.length; at += partRows) parts.push(places.slice(at, at + partRows));
  return parts;
}

/** Of each part so many keys are looked at to find out where the ranges end. */
const SAMPLES = 32;

/** To sort all keys would take several times as long. */
async function inRanges(rows: RowPack, places: Places, rangeRows: number): Promise<Places[]> {
  const count = Math.ceil(places.length / rangeRows);
  if (count <= 1) return [places];
  const sample: Places = [];
  for (let i = 0; i < count * SAMPLES; i++) sample.push(places[Math.floor((i * places.length) / (count * SAMPLES))]!);
  sample.sort((one, other) => rows.compare(one, other));
  const ends = sample.filter((_, i) => (i + 1) % SAMPLES === 0 && i + 1 < sample.length);
  const parts: Places[] = Array.from({ length: count }, () => []);
  for (const some of inTurn(places, 2 * RANGE_ROWS)) {
    some.forEach((row) => parts[rangeOf(rows, ends, row)]!.push(row));
    await nextRound();
  }
  return parts.filter((part) => part.length > 0);
}

/** The first range that does not end before the row. */
function rangeOf(rows: RowPack, ends: Places, row: number): number {
  let low = 0;
  let high = ends.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (rows.compare(ends[middle]!, row) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
