/**
 * The memtable: rows that are in the WAL but not yet in LMDB.
 *
 * It holds about 50,000 rows, and several times as many during a burst (wal-segment.ts). Overwriting a key reuses its space. The first byte
 * of a key, behind any partition prefix, is its kind; a range over a kind that is absent costs nothing.
 */
import { INDEX } from "../../core/data/layout.ts";
import { kindsIn, PARTITIONED_CODE, PREFIX_BYTES, prefixBytesOf, prefixOf } from "../../core/partitions/partition-rows.ts";
import { allPartitions, PARTITIONS_MAX } from "../../core/partitions/slots.ts";
import type { StorageKey } from "../../core/ports.ts";
import { RowPack } from "../../core/rows/row-pack.ts";
import { NO_ROW, RowTable } from "../../core/rows/row-table.ts";
import { isIndexKey, isIndexRow } from "../row-format/index-block.ts";
import { IndexRows } from "./index-rows.ts";
import { RowOrder } from "./row-order.ts";

const KINDS = 256;
const INDEX_CODE = INDEX.charCodeAt(0);

/** The byte limit of one part of a checkpoint. */
const PART_BYTES = 2 * 1024 * 1024;

/** One in this many removed keys is listed anyway, so that a reader whose page is full need not wait for the next live key. */
const SKIPPED_MAX = 256;

export interface KeysWanted {
  /** Descending order. */
  readonly isBack?: boolean;
  /** Guarantees that removed keys are included. Otherwise they may be skipped. */
  readonly withRemoved?: boolean;
}

export class Memtable {
  /** The number of removals, not counting index rows. */
  removals = 0;
  /** All rows except index rows. */
  readonly #table = new RowTable();
  /** Refers to the first row of each key. */
  readonly #order = new RowOrder(this.#table.rows);
  readonly #index = new IndexRows();
  /** For each first byte, whether any key starts with it. */
  readonly #kinds = new Uint8Array(KINDS);
  /** The same two for the rows of partitions. */
  readonly #prefixedIndex = new IndexRows(PREFIX_BYTES);
  readonly #prefixedKinds = new Uint8Array(KINDS);

  /** The number of keys that are set or removed. */
  get size(): number {
    return this.#table.size + this.#index.size + this.#prefixedIndex.size;
  }

  /** Approximate memory use. */
  get bytes(): number {
    return this.#table.rows.end + this.#index.bytes + this.#prefixedIndex.bytes;
  }

  /** Null if the key is removed, undefined if it is not in this table. */
  get(key: StorageKey): Uint8Array | null | undefined {
    return isIndexKey(key) ? this.#indexOf(key).get(key) : this.#table.get(key);
  }

  /** Whether the key is set or removed. Does not copy the value. */
  knows(key: StorageKey): boolean {
    return isIndexKey(key) ? this.#indexOf(key).knows(key) : this.#table.find(key) !== NO_ROW;
  }

  /** `beforeRow` sees the table with all earlier rows of the batch. */
  apply(batch: RowPack, beforeRow?: (batch: RowPack, row: number) => void): void {
    const table = this.#table;
    for (let row = 0; row < batch.end; row = batch.after(row)) {
      beforeRow?.(batch, row);
      const isPrefixed = batch.prefixBytes(row) > 0;
      this.#kinds[isPrefixed ? PARTITIONED_CODE : batch.kindOf(row)] = 1;
      if (isPrefixed) this.#prefixedKinds[batch.kindOf(row)] = 1;
      if (isIndexRow(batch, row)) {
        (isPrefixed ? this.#prefixedIndex : this.#index).set(batch, row);
        continue;
      }
      const held = table.findRow(batch, row);
      const place = table.setRow(batch, row, held);
      if (held === NO_ROW) this.#order.add(place);
      if (batch.valueBytes(row) < 0) this.removals++;
    }
  }

  /** Empties the table and keeps its memory. */
  clear(): void {
    for (const part of [this.#table, this.#order, this.#index, this.#prefixedIndex]) part.clear();
    this.#kinds.fill(0);
    this.#prefixedKinds.fill(0);
    this.removals = 0;
  }

  /** False if the table certainly has no key in [from, to). */
  mayKnow(from: StorageKey, to: StorageKey): boolean {
    const [first, end, isPrefixed] = kindsIn(from, to);
    return (isPrefixed ? this.#prefixedKinds : this.#kinds).subarray(first, end).includes(1);
  }

  /** The keys in [from, to), as several sorted iterators. Read them before the table changes. */
  keys(from: StorageKey, to: StorageKey, { isBack = false, withRemoved = false }: KeysWanted = {}): Iterator<StorageKey, undefined>[] {
    if (!this.mayKnow(from, to)) return [];
    const [first, end, isPrefixed] = kindsIn(from, to);
    const includes = (kind: number): boolean => first <= kind && kind < end;
    const lists = [this.#keys(from, to, isBack, withRemoved)];
    if (!isPrefixed && includes(INDEX_CODE)) lists.push(this.#index.keys(from, to, isBack, withRemoved));
    if (includes(isPrefixed ? INDEX_CODE : PARTITIONED_CODE)) lists.push(this.#prefixedIndex.keys(from, to, isBack, withRemoved));
    return lists;
  }

  /** Those of this key and its counterparts in the partitions that are set or removed. */
  knownInAnyStore(key: StorageKey): StorageKey[] {
    const partitions = this.#kinds[PARTITIONED_CODE] === 0 ? [] : allPartitions(PARTITIONS_MAX);
    return [key, ...partitions.map((partition) => prefixOf(partition) + key)].filter((one) => this.knows(one));
  }

  /**
   * The parts of a checkpoint, without the keys `without`; the last part is the return value. Index rows come last. Request each part only
   * after the previous one is written, and do not change the table meanwhile.
   */
  *parts(rowsMax: number, without: readonly StorageKey[]): Generator<RowPack, RowPack> {
    const left = new Set(without.map((key) => this.#table.find(key)));
    const firstBytes = Math.min(this.bytes, PART_BYTES);
    let part = new RowPack(firstBytes);
    for (let at = this.#copyTo(part, 0, rowsMax, left); at !== undefined; at = this.#copyTo(part, at, rowsMax, left)) {
      yield part;
      part = new RowPack(firstBytes);
    }
    for (const index of [this.#prefixedIndex, this.#index]) {
      for (let at = index.copyTo(part, 0, rowsMax); at !== undefined; at = index.copyTo(part, at, rowsMax)) {
        yield part;
        part = new RowPack(part.end);
      }
    }
    return part;
  }

  #indexOf(key: StorageKey): IndexRows {
    return prefixBytesOf(key) === 0 ? this.#index : this.#prefixedIndex;
  }

  /** Like `IndexRows.copyTo`. `left`: the rows to leave out. */
  #copyTo(part: RowPack, from: number, rowsMax: number, left: ReadonlySet<number>): number | undefined {
    const { places } = this.#order;
    for (let at = from; at < places.length; at++) {
      const row = this.#table.latestOf(places[at]!);
      if (left.has(row)) continue;
      if (part.length >= rowsMax || part.end >= PART_BYTES) return at;
      part.addRow(this.#table.rows, row);
    }
    return undefined;
  }

  *#keys(from: StorageKey, to: StorageKey, isBack: boolean, withRemoved: boolean): Generator<StorageKey, undefined> {
    const { rows } = this.#table;
    const { places } = this.#order;
    const first = this.#order.firstFrom(from);
    const end = this.#order.firstFrom(to);
    for (let done = 0; done < end - first; done++) {
      const place = places[isBack ? end - 1 - done : first + done]!;
      const maySkip = !withRemoved && this.removals > 0 && (done + 1) % SKIPPED_MAX !== 0;
      if (!maySkip || rows.valueBytes(this.#table.latestOf(place)) >= 0) yield rows.keyOf(place);
    }
    return undefined;
  }
}
