/**
 * Walks the deadlines of a store in an order that is the same on every node. A node sorts the rows of other writers an hour later than its
 * own (../store/expiry.ts), so both expiry indexes are read at both places, and merged.
 */
import { scoreChars, scoreIn, SCORE_BYTES } from "../collections/ids.ts";
import { decodeSummary, DUE, SUMMARY } from "../collections/rows.ts";
import { siblingsIn } from "../data/codec.ts";
import { dotAtEnd, entryAt, EXPIRY, expiryAt, keyOfRow, msOfExpiry, prefixEnd, type EntryKey } from "../data/layout.ts";
import { withoutTerms } from "../data/lives.ts";
import type { StorageKey, StorageReader } from "../ports.ts";
import type { Row } from "../rows/walk.ts";
import { SWEEP_FOREIGN_AFTER_MS } from "../store/expiry.ts";

/** A walk begins at the first row from this time and this rest of a row's key on. */
export interface DeadlineCursor {
  readonly ms: number;
  readonly from: string;
}

export interface DeadlineRow extends DeadlineCursor {
  readonly key: EntryKey;
  /** False if the row stands for a deadline an hour earlier or later. */
  readonly isReal: () => boolean;
}

interface Index {
  readonly prefix: StorageKey;
  rowAt(ms: number, from: string): StorageKey;
  read(row: Row): DeadlineCursor & { readonly key: EntryKey };
  hasDeadline(reader: StorageReader, key: EntryKey, ms: number): boolean;
}

const VALUES: Index = {
  prefix: EXPIRY,
  rowAt: expiryAt,
  read: ({ key, value }) => ({ ms: msOfExpiry(key), from: dotAtEnd(key), key: keyOfRow(value) }),
  hasDeadline: (reader, key, ms) => withoutTerms(siblingsIn(reader.get(entryAt(key)))).some(({ expiresAtMs }) => expiresAtMs === ms),
};

const COLLECTIONS: Index = {
  prefix: DUE,
  rowAt: (ms, from) => DUE + scoreChars(ms) + from,
  read(row) {
    const key = row.key.slice(DUE.length + SCORE_BYTES);
    return { ms: scoreIn(row.key.slice(DUE.length)), from: key, key };
  },
  hasDeadline(reader, key, ms) {
    const summary = reader.get(SUMMARY + key);
    return summary !== undefined && decodeSummary(summary, key, reader).deadline?.expiresAtMs === ms;
  },
};

const PLACES = [VALUES, COLLECTIONS].flatMap((index) => [0, SWEEP_FOREIGN_AFTER_MS].map((delayMs) => ({ index, delayMs })));

const STEP_ROWS_MAX = 256;

/** The cursor behind all deadlines up to this time. */
export function cursorAfter(ms: number): DeadlineCursor {
  return { ms: ms + 1, from: "" };
}

/** Most walks end at their first row, so the steps begin small. */
export function* deadlinesFrom(reader: StorageReader, start: DeadlineCursor): Generator<DeadlineRow, void> {
  let cursor = start;
  for (let step = 1; ; step = Math.min(4 * step, STEP_ROWS_MAX)) {
    const pages = PLACES.map((place) => readAt(reader, place, cursor, step));
    const [end] = pages.flatMap(({ rows, more }) => (more ? rows.at(-1)! : [])).sort(compare);
    const rows = pages.flatMap((page) => page.rows).sort(compare);
    yield* end === undefined ? rows : rows.filter((row) => compare(row, end) <= 0);
    if (end === undefined) return;
    cursor = { ms: end.ms, from: `${end.from}\0` };
  }
}

function readAt(reader: StorageReader, { index, delayMs }: (typeof PLACES)[number], cursor: DeadlineCursor, limit: number) {
  const { rows, more } = reader.range(index.rowAt(cursor.ms + delayMs, cursor.from), prefixEnd(index.prefix), limit);
  const deadlineOf = (row: Row): DeadlineRow => {
    const { ms: placedMs, from, key } = index.read(row);
    const ms = placedMs - delayMs;
    return { ms, from, key, isReal: () => index.hasDeadline(reader, key, ms) };
  };
  return { rows: rows.map(deadlineOf), more };
}

function compare(a: DeadlineCursor, b: DeadlineCursor): number {
  return a.ms - b.ms || (a.from < b.from ? -1 : Number(a.from > b.from));
}
