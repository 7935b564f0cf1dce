/** Pages that begin at the end, over the same tables and the storage below them (memtable.ts). */
import { firstAtOrAfter } from "../core/data/bytes.ts";
import { DamagedRecordError } from "../core/rows/damaged.ts";
import { assert } from "../core/errors.ts";
import type { Storage, StorageKey, StoragePage } from "../core/ports.ts";
import type { Memtable } from "./memtable.ts";

type Row = StoragePage["rows"][number];

/** The last rows of the range, the very last one first, as it is when the tables lie over the storage; `hidden` keys are in none. */
export function overlaidPageBack(
  below: Storage,
  tables: readonly Memtable[],
  hidden: readonly StorageKey[],
  from: StorageKey,
  to: StorageKey,
  limit: number,
): StoragePage {
  const above = rowsAbove(tables, hidden, from, to);
  const isAbove = (key: StorageKey): boolean => hidden.includes(key) || tables.some((table) => table.knows(key));
  const under = rowsBelow(below, isAbove, from, to, Math.max(1, limit));
  const rows: Row[] = [];
  let [high, low] = [above.next().value, limit === 0 ? undefined : under.next().value];
  while (rows.length < limit && (high !== undefined || low !== undefined)) {
    if (low === undefined || (high !== undefined && high.key > low.key)) {
      rows.push(high!);
      high = above.next().value;
    } else {
      rows.push(low);
      // The row behind the page is only asked for when there is none above: it may be a damaged one.
      low = rows.length < limit ? under.next().value : undefined;
    }
  }
  return { rows, more: high !== undefined || low !== undefined || hasMore(under) };
}

/** What the tables hold, without what they remove. */
function* rowsAbove(
  tables: readonly Memtable[],
  hidden: readonly StorageKey[],
  from: StorageKey,
  to: StorageKey,
): Generator<Row, undefined> {
  const lists = tables.map((table) => {
    const keys = table.keys(from, to);
    return { keys, at: firstAtOrAfter(keys, to) - 1 };
  });
  for (;;) {
    let last: StorageKey | undefined;
    for (const { keys, at } of lists) if (at >= 0 && (last === undefined || keys[at]! > last)) last = keys[at]!;
    if (last === undefined || last < from) return undefined;
    for (const list of lists) if (list.keys[list.at] === last) list.at--;
    const value = tables.map((table) => table.get(last)).find((found) => found !== undefined);
    if (value !== undefined && value !== null && !hidden.includes(last)) yield { key: last, value };
  }
}

/** What the storage holds and no table has taken the place of. */
function* rowsBelow(
  below: Storage,
  isAbove: (key: StorageKey) => boolean,
  from: StorageKey,
  to: StorageKey,
  step: number,
): Generator<Row, undefined> {
  assert(below.rangeBack !== undefined, "the storage under a journal can be read from its end");
  let end = to;
  for (;;) {
    const { rows, rest } = partBelow(below.rangeBack.bind(below), isAbove, from, end, step);
    for (const row of rows) if (!isAbove(row.key)) yield row;
    if (rest === undefined) return undefined;
    end = rest;
  }
}

/** A damaged row that another has taken the place of is passed over: to write anew is how it is healed. */
function partBelow(
  read: NonNullable<Storage["rangeBack"]>,
  isAbove: (key: StorageKey) => boolean,
  from: StorageKey,
  to: StorageKey,
  limit: number,
): { readonly rows: readonly Row[]; readonly rest: StorageKey | undefined } {
  try {
    const { rows, more } = read(from, to, limit);
    return { rows, rest: more ? rows.at(-1)?.key : undefined };
  } catch (error) {
    if (!(error instanceof DamagedRecordError) || !isAbove(error.key)) throw error;
    return { rows: read(`${error.key}\0`, to, limit).rows, rest: error.key };
  }
}

/** A damaged row is a row. */
function hasMore(rows: Generator<Row, undefined>): boolean {
  try {
    return rows.next().value !== undefined;
  } catch (error) {
    if (error instanceof DamagedRecordError) return true;
    throw error;
  }
}
