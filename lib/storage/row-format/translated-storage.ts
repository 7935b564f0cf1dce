/**
 * Translates between the rows of a store (core/data/layout.ts) and the shorter rows of the data file. Entries name an origin instead of
 * repeating it (short-entry.ts), and the index is kept in blocks (index-block.ts). The WAL, backups and peers see none of this.
 */
import { ENTRY, INDEX, prefixEnd } from "../../core/data/layout.ts";
import { kindOfKey, kindsIn, PARTITIONED_CODE } from "../../core/partitions/partition-rows.ts";
import type { Storage, StorageBatch, StorageCount, StorageKey, StoragePage } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { RowPack } from "../../core/rows/row-pack.ts";
import { after, pageOf, rowsIn, valueAt, type RowOrDamage } from "../../core/rows/walk.ts";
import { checkLimit, checkRows, type KeyedStorage } from "../lmdb/record.ts";
import {
  areInOneBlock,
  Block,
  blockAround,
  blockAt,
  isBlockKey,
  isIndexKey,
  isIndexRow,
  keyOfSlot,
  slotOf,
  slotOfRow,
  SLOTS,
  type ChangedSlots,
} from "./index-block.ts";
import { addEntry, recordOf } from "./short-entry.ts";
import { isOriginKey, ORIGIN_PREFIXES, Origins } from "./origins.ts";

const ENTRY_CODE = ENTRY.charCodeAt(0);
const INDEX_CODE = INDEX.charCodeAt(0);

export class TranslatedStorage implements Storage {
  readonly #below: KeyedStorage;
  readonly #origins: Origins;
  /** The last write. A block is read before it is changed, so each write waits for the one before it. */
  #writing: Promise<void> | undefined;

  /**
   * `below` must support `rangeBack` and `count`, and have no other writer. `isLoading`: the storage is new, and is filled in key order.
   * LMDB then fills its pages completely, unless a row lies beyond the end, as the second copy of an origin would.
   */
  constructor(below: KeyedStorage, isLoading = false) {
    this.#below = below;
    this.#origins = new Origins(below, isLoading);
  }

  get(key: StorageKey): Uint8Array | undefined {
    if (!isIndexKey(key)) {
      const stored = this.#below.get(key);
      const value = stored !== undefined && kindOfKey(key) === ENTRY_CODE ? recordOf(key, stored, this.#origins) : stored;
      if (value instanceof DamagedRecordError) throw value;
      return value;
    }
    const value = this.#blockAt(blockAt(key)).get(slotOf(key));
    if (value === "damaged") throw new DamagedRecordError(key);
    return value;
  }

  range(from: StorageKey, to: StorageKey, limit: number): StoragePage {
    checkLimit(limit);
    return pageOf((wanted) => this.#rows(from, to, false, wanted), limit);
  }

  rangeBack(from: StorageKey, to: StorageKey, limit: number): StoragePage {
    checkLimit(limit);
    return pageOf((wanted) => this.#rows(from, to, true, wanted), limit);
  }

  count(from: StorageKey, to: StorageKey, limit: number): StorageCount {
    if (hasStoredKeys(from, to)) return this.#below.count!(from, to, limit);
    checkLimit(limit);
    let count = 0;
    for (const { key } of this.#rows(from, to, false, () => limit + 1 - count)) {
      if (count === limit) return { count, next: key };
      count++;
    }
    return { count, next: undefined };
  }

  keys(from: StorageKey, to: StorageKey, limit: number): StoragePage {
    return this.#below.keys !== undefined && hasStoredKeys(from, to) ? this.#below.keys(from, to, limit) : this.range(from, to, limit);
  }

  async write(batch: StorageBatch): Promise<void> {
    checkRows(batch);
    const pack = RowPack.of(batch);
    const write = (): Promise<void> => this.#below.write(this.#translate(pack));
    const writing = (this.#writing = this.#writing?.then(write, write) ?? write());
    try {
      await writing;
    } finally {
      if (this.#writing === writing) this.#writing = undefined;
    }
  }

  /** If no write is under way, `below` closes in this very task, which a compaction relies on. */
  close(): Promise<void> {
    const close = (): Promise<void> => this.#below.close();
    return this.#writing?.then(close, close) ?? close();
  }

  #translate(source: RowPack): RowPack {
    if (source.length === 0) return source;
    // An index row brings its whole block. Without room for that, the pack would be copied into one of up to four times its size.
    const target = new RowPack(source.end + (source.end >> 3) + 512);
    const indexRows: number[] = [];
    for (let row = 0; row < source.end; row = source.after(row)) {
      if (source.kindOf(row) === ENTRY_CODE) addEntry(target, source, row, this.#origins);
      else if (isIndexRow(source, row)) indexRows.push(row);
      else target.addRow(source, row);
    }
    for (const [key, rows] of groupByBlock(source, indexRows)) this.#blockAt(key).addChanged(target, key, source, rows);
    this.#origins.save(target);
    return target;
  }

  #blockAt(key: StorageKey): Block {
    return new Block(valueAt(this.#below, key));
  }

  *#rows(from: StorageKey, to: StorageKey, isBack: boolean, wanted: () => number): Generator<RowOrDamage, undefined> {
    const first = blockAround(from) ?? from;
    const last = blockAround(to);
    const storedFrom = first < from ? first : from;
    const storedTo = last !== undefined && last >= to ? after(last) : to;
    const isInIndex = kindOfKey(from) === INDEX_CODE;
    const wantedStored = isInIndex ? () => Math.ceil(wanted() / SLOTS) : wanted;
    for (const stored of rowsIn(this.#below, storedFrom, storedTo, isBack, wantedStored)) {
      if (isBlockKey(stored.key)) {
        for (const row of rowsOfBlock(stored, isBack)) if (from <= row.key && row.key < to) yield row;
      } else if (from <= stored.key && stored.key < to && !isHidden(stored.key)) yield this.#expand(stored);
    }
    return undefined;
  }

  #expand(stored: RowOrDamage): RowOrDamage {
    if (stored instanceof DamagedRecordError || kindOfKey(stored.key) !== ENTRY_CODE) return stored;
    const value = recordOf(stored.key, stored.value, this.#origins);
    return value instanceof DamagedRecordError ? value : { key: stored.key, value };
  }
}

/** Among blocks, a row with an index key can only be one whose key is damaged. No write could remove it. */
function isHidden(key: StorageKey): boolean {
  return isOriginKey(key) || isIndexKey(key);
}

function groupByBlock(pack: RowPack, indexRows: readonly number[]): Map<StorageKey, ChangedSlots> {
  const blocks = new Map<StorageKey, ChangedSlots>();
  let slots: ChangedSlots = [];
  let last: number | undefined;
  for (const row of indexRows) {
    // Most rows follow their neighbour, and need no key.
    if (last === undefined || !areInOneBlock(pack, row, last)) {
      const key = blockAt(pack.keyOf(row));
      slots = blocks.get(key) ?? new Array<number | undefined>(SLOTS);
      blocks.set(key, slots);
    }
    slots[slotOfRow(pack, row)] = last = row;
  }
  return blocks;
}

function* rowsOfBlock(stored: RowOrDamage, isBack: boolean): Generator<RowOrDamage, undefined> {
  const block = new Block(stored instanceof DamagedRecordError ? "damaged" : stored.value);
  for (let done = 0; done < SLOTS; done++) {
    const slot = isBack ? SLOTS - 1 - done : done;
    const value = block.get(slot);
    if (value === undefined) continue;
    const key = keyOfSlot(stored.key, slot);
    yield value === "damaged" ? new DamagedRecordError(key) : { key, value };
  }
  return undefined;
}

/** Whether the file has the same keys in this range as the store. */
function hasStoredKeys(from: StorageKey, to: StorageKey): boolean {
  return !mayHoldIndex(from, to) && !ORIGIN_PREFIXES.some((prefix) => from < prefixEnd(prefix) && prefix < to);
}

function mayHoldIndex(from: StorageKey, to: StorageKey): boolean {
  const [first, end, isPrefixed] = kindsIn(from, to);
  const includes = (kind: number): boolean => first <= kind && kind < end;
  return includes(INDEX_CODE) || (!isPrefixed && includes(PARTITIONED_CODE));
}
