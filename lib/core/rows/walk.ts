/**
 * Range reads that continue past a damaged row. The storage rejects a whole page if one row is damaged, so the rows before that row are
 * read again, and the next read starts after it.
 */
import { prefixEnd } from "../data/layout.ts";
import { DamagedRecordError } from "./damaged.ts";
import { assert, ConcordError } from "../errors.ts";
import type { Storage, StorageKey, StoragePage, StorageReader } from "../ports.ts";

export type Row = StoragePage["rows"][number];
export type RowOrDamage = Row | DamagedRecordError;
export type Ranges = Pick<Storage, "range" | "rangeBack">;

const STEP_ROWS_MAX = 1_024;

export interface ReadRows {
  readonly rows: readonly { readonly key: StorageKey; readonly value: Uint8Array }[];
  /** The key of a damaged row that follows `rows`. */
  readonly damaged: StorageKey | undefined;
  /** Where to continue; undefined at the end. */
  readonly next: StorageKey | undefined;
}

/** Reads up to `limit` rows, and stops at a damaged one. */
export function readPastDamage(reader: StorageReader, from: StorageKey, to: StorageKey, limit: number): ReadRows {
  try {
    return readRows(reader, from, to, limit);
  } catch (error) {
    if (!(error instanceof DamagedRecordError)) throw error;
    const { key } = error;
    // If rows come in the wrong order, the storage itself is broken.
    if (key < from) throw outOfOrder(error);
    if (key >= to) return readRows(reader, from, to, limit);
    const before = readRows(reader, from, key, limit);
    if (before.next !== undefined) return before;
    const next = key + "\0";
    // A newer value may be waiting to be written.
    const value = valueAt(reader, key);
    if (value === "damaged") return { rows: before.rows, damaged: key, next };
    return { rows: value === undefined ? before.rows : [...before.rows, { key, value }], damaged: undefined, next };
  }
}

/** A damaged row counts too. */
export function hasRows(reader: StorageReader, from: StorageKey, to = prefixEnd(from)): boolean {
  const { rows, damaged } = readPastDamage(reader, from, to, 1);
  return rows.length > 0 || damaged !== undefined;
}

/** Returns the value, or "damaged". */
export function valueAt(reader: StorageReader, key: StorageKey): Uint8Array | "damaged" | undefined {
  try {
    return reader.get(key);
  } catch (error) {
    if (error instanceof DamagedRecordError) return "damaged";
    throw error;
  }
}

function readRows(reader: StorageReader, from: StorageKey, to: StorageKey, limit: number): ReadRows {
  const { rows, more } = reader.range(from, to, limit);
  return { rows, damaged: undefined, next: more ? rows[rows.length - 1]!.key + "\0" : undefined };
}

/** All rows of a range, including damaged ones. `wanted`: the number of rows still needed. Reads grow larger if the caller skips many. */
export function* rowsIn(
  storage: Ranges,
  from: StorageKey,
  to: StorageKey,
  isBack: boolean,
  wanted: () => number,
): Generator<RowOrDamage, undefined> {
  for (let step = 1; from < to; step = Math.min(2 * step, STEP_ROWS_MAX)) {
    const { rows, more, damage } = rowsUpToDamage(storage, from, to, Math.max(step, wanted()), isBack);
    yield* rows;
    if (damage !== undefined) yield damage;
    if (!more) return undefined;
    const last = damage?.key ?? rows.at(-1)!.key;
    if (isBack) to = last;
    else from = after(last);
  }
  return undefined;
}

/** The first `limit` rows of a walk such as `rowsIn`. Throws if one of them is damaged. */
export function pageOf(walk: (wanted: () => number) => Iterable<RowOrDamage>, limit: number): StoragePage {
  const rows: Row[] = [];
  for (const row of walk(() => limit + 1 - rows.length)) {
    // A damaged row also counts as a further row.
    if (rows.length === limit) return { rows, more: true };
    if (row instanceof DamagedRecordError) throw row;
    rows.push(row);
  }
  return { rows, more: false };
}

export function readPage(storage: Ranges, from: StorageKey, to: StorageKey, limit: number, isBack: boolean): StoragePage {
  if (!isBack) return storage.range(from, to, limit);
  assert(storage.rangeBack !== undefined, "the storage supports rangeBack");
  return storage.rangeBack(from, to, limit);
}

/** The smallest key that is greater than this one. */
export function after(key: StorageKey): StorageKey {
  return `${key}\0`;
}

function rowsUpToDamage(
  storage: Ranges,
  from: StorageKey,
  to: StorageKey,
  limit: number,
  isBack: boolean,
): StoragePage & { readonly damage?: DamagedRecordError } {
  try {
    return readPage(storage, from, to, limit, isBack);
  } catch (damage) {
    if (!(damage instanceof DamagedRecordError)) throw damage;
    // The walk would never end.
    if (isBack ? damage.key >= to : damage.key < from) throw outOfOrder(damage);
    const { rows } = isBack ? readPage(storage, after(damage.key), to, limit, true) : storage.range(from, damage.key, limit);
    return { rows, more: true, damage };
  }
}

function outOfOrder(cause: DamagedRecordError): ConcordError {
  return new ConcordError("damaged", "the stored records are out of order", { cause });
}
