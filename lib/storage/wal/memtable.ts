/**
 * Rows that lie over those of another storage: what the journal holds and the tree does not yet.
 *
 * Some fifty thousand rows, and in a burst of writes (journal-half.ts) a few times as many. A key that is written again takes no more room. Rows whose keys
 * begin with the same character are of one kind; a range of a kind that is not here costs nothing.
 */
import { INDEX } from "../../core/data/layout.ts";
import type { Storage, StorageKey } from "../../core/ports.ts";
import { RowPack } from "../../core/rows/row-pack.ts";
import { NO_ROW, RowTable } from "../../core/rows/row-table.ts";
import { IndexRows, isIndexKey, isIndexRow } from "./index-rows.ts";
import { RowOrder } from "./row-order.ts";

const KINDS = 256;

/** A part for the tree ends with so many bytes, however few rows it has. */
const PART_BYTES = 2 * 1024 * 1024;

export interface KeysWanted {
  /** The last one first. */
  readonly isBack?: boolean;
  /** Otherwise removed keys may be among them or not. */
  readonly withRemoved?: boolean;
}

export class Memtable {
  /** How often a row was removed, those of the index apart. */
  removals = 0;
  /** All rows but those of the index. */
  readonly #table = new RowTable();
  /** Of each key its first row. */
  readonly #order = new RowOrder(this.#table.rows);
  readonly #index = new IndexRows();
  /** By the first byte of a key: whether there is any like it. */
  readonly #kinds = new Uint8Array(KINDS);

  /** How many keys it holds or removes. */
  get size(): number {
    return this.#table.size + this.#index.size;
  }

  /** What they take in memory, about. */
  get bytes(): number {
    return this.#table.rows.end + this.#index.bytes;
  }

  /** Null when the key is removed, undefined when the table does not know of it. */
  get(key: StorageKey): Uint8Array | null | undefined {
    return isIndexKey(key) ? this.#index.get(key) : this.#table.get(key);
  }

  /** Whether it holds the key or removes it. No value is copied for that. */
  knows(key: StorageKey): boolean {
    return isIndexKey(key) ? this.#index.knows(key) : this.#table.find(key) !== NO_ROW;
  }

  apply(batch: RowPack): void {
    const table = this.#table;
    for (let row = 0; row < batch.end; row = batch.after(row)) {
      this.#kinds[batch.kindOf(row)] = 1;
      if (isIndexRow(batch, row)) {
        this.#index.set(batch, row);
        continue;
      }
      const held = table.findRow(batch, row);
      const place = table.setRow(batch, row, held);
      if (held === NO_ROW) this.#order.add(place);
      if (batch.valueBytes(row) < 0) this.removals++;
    }
  }

  /** Begins anew in the same memory. */
  clear(): void {
    for (const part of [this.#table, this.#order, this.#index]) part.clear();
    this.#kinds.fill(0);
    this.removals = 0;
  }

  /** False when it certainly knows of no key from `from` to before `to`. */
  mayKnow(from: StorageKey, to: StorageKey): boolean {
    // A range mostly ends with the first letter of the next kind, of which it holds nothing then.
    const end = to === "" ? 0 : to.charCodeAt(0) + (to.length > 1 ? 1 : 0);
    return this.#kinds.subarray(from === "" ? 0 : from.charCodeAt(0), end).includes(1);
  }

  /** The keys from `from` to before `to`, as lists of which each is in order. To be read before the table changes. */
  keys(from: StorageKey, to: StorageKey, { isBack = false, withRemoved = false }: KeysWanted = {}): Iterator<StorageKey, undefined>[] {
    if (!this.mayKnow(from, to)) return [];
    const others = this.#keys(from, to, isBack);
    return from.charAt(0) <= INDEX && to > INDEX ? [others, this.#index.keys(from, to, isBack, withRemoved)] : [others];
  }

  /**
   * What the tree has to be given, but for one key, in parts of so many rows at the most; the last is returned. First come all other rows in order, then
   * those of the index. Each part is made when the tree has the one before; the table is not to change meanwhile.
   */
  *parts(rowsMax: number, tree: Storage, without: StorageKey | undefined): Generator<RowPack, RowPack> {
    const left = without === undefined ? NO_ROW : this.#table.find(without);
    const firstBytes = Math.min(this.bytes, PART_BYTES);
    let part = new RowPack(firstBytes);
    for (let at = this.#copyTo(part, 0, rowsMax, left); at !== undefined; at = this.#copyTo(part, at, rowsMax, left)) {
      yield part;
      part = new RowPack(firstBytes);
    }
    for (let at = this.#index.copyTo(part, 0, rowsMax, tree); at !== undefined; at = this.#index.copyTo(part, at, rowsMax, tree)) {
      yield part;
      part = new RowPack(part.end);
    }
    return part;
  }

  /** As `IndexRows.copyTo`. `left`: the row that is left out. */
  #copyTo(part: RowPack, from: number, rowsMax: number, left: number): number | undefined {
    const { places } = this.#order;
    for (let at = from; at < places.length; at++) {
      const row = this.#table.latestOf(places[at]!);
      if (row === left) continue;
      if (part.length >= rowsMax || part.end >= PART_BYTES) return at;
      part.addRow(this.#table.rows, row);
    }
    return undefined;
  }

  *#keys(from: StorageKey, to: StorageKey, isBack: boolean): Generator<StorageKey, undefined> {
    const { rows } = this.#table;
    const { places } = this.#order;
    const [first, end] = [this.#order.firstFrom(from), this.#order.firstFrom(to)];
    for (let done = 0; done < end - first; done++) yield rows.keyOf(places[isBack ? end - 1 - done : first + done]!);
    return undefined;
  }
}
