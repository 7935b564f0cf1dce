/**
 * Verifies that a search has missed nothing.
 *
 * Checksums cover only what a search finds. A damaged key, in a leaf or in a branch, hides its own record, misleads the search for intact
 * ones, and ends a range early. Such a search always ends at the damage, so the two keys on each side reveal it.
 *
 * That costs two more cursors per search. The checks therefore run only while a store is opened or scrubbed, and the scrub itself
 * applies them to every row.
 */
import type { StorageKey } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { Row } from "../../core/rows/walk.ts";
import { CORRUPTED } from "../failure.ts";
import { valueIn } from "./record.ts";

export const SMALLEST_KEY: StorageKey = "\0";

/** Unchecked reads of one snapshot. */
export interface RawReader {
  get(key: StorageKey): Uint8Array | undefined;
  /** From `start` inclusive, or from the end of the file. */
  keys(start: StorageKey | undefined, isBack: boolean, limit: number): Iterable<StorageKey>;
}

/** Throws unless the key, which was not found, is really absent. */
export function checkMiss(reader: RawReader, key: StorageKey): void {
  for (const next of [true, false].map((isBack) => keyBeyond(reader, key, { isBack, isStored: false }))) {
    if (next === undefined || !differInOneByte(key, next)) continue;
    const record = reader.get(next);
    // A damaged key at the edge of a leaf may still be in order, while the branch leads its search to the next leaf.
    if (record === undefined) throw outOfOrder();
    // A record whose key is damaged still has the checksum of its true key.
    if (valueIn(key, record) !== undefined) throw new DamagedRecordError(key);
  }
}

/** Throws unless `rows` are the first rows after `start`, and each can be found by its key. `isCut`: the range has more rows. */
export function checkRange(reader: RawReader, bound: StorageKey, isBack: boolean, rows: readonly Row[], isCut: boolean): void {
  const start = bound || SMALLEST_KEY;
  const isStored = reader.get(start) !== undefined;
  keyBeyond(reader, start, { isBack: !isBack, isStored });
  if (!rows.every(({ key }) => (isBack ? key < start : key >= start) && reader.get(key) !== undefined)) throw outOfOrder();
  if (!isCut) keyBeyond(reader, rows.at(-1)?.key ?? start, { isBack, isStored: rows.length > 0 || isStored });
}

/** The next key in one direction. Throws if the keys there are out of order, or contradict `isStored`. */
function keyBeyond(
  reader: RawReader,
  start: StorageKey,
  { isBack, isStored }: Readonly<Record<"isBack" | "isStored", boolean>>,
): StorageKey | undefined {
  const isBeyond = (key: StorageKey, other: StorageKey): boolean => (isBack ? key < other : key > other);
  const found = [...reader.keys(start, isBack, isStored ? 3 : 2)];
  const keys = isStored ? found : [start, ...found];
  if (keys[0] !== start || keys.some((key, i) => i > 0 && !isBeyond(key, keys[i - 1]!))) throw outOfOrder();
  if (keys.length === 3) return keys[1];
  // lmdb takes a zeroed record for the end of the file, so the end is also read from the other side.
  const [end] = reader.keys(undefined, !isBack, 1);
  const isAtEnd = end !== undefined && (found.length > 0 ? end === found.at(-1) : isBeyond(start, end));
  if (!isAtEnd && (end !== undefined || hasKeys(reader, isBack))) throw outOfOrder();
  return keys[1];
}

function hasKeys(reader: RawReader, isBack: boolean): boolean {
  return [...reader.keys(undefined, isBack, 1)].length > 0;
}

function outOfOrder(): Error {
  return Object.assign(new Error("its keys are out of order"), { code: CORRUPTED });
}

/** Spares most misses the reading of a neighbour's value, which may be large. */
function differInOneByte(one: StorageKey, other: StorageKey): boolean {
  if (one.length !== other.length) return false;
  let differing = 0;
  for (let i = 0; i < one.length; i++) if (one.charCodeAt(i) !== other.charCodeAt(i)) differing++;
  return differing === 1;
}
