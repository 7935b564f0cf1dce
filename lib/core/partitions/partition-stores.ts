/**
 * The stores of a partitioned node: one per copy of a partition, all on one storage (partition-rows.ts).
 *
 * As in a single store, a change takes effect in memory at once, and is written with the next batch. One batch covers all stores, the
 * states of the copies and the layout table, so they commit together.
 */
import { Context } from "../data/context.ts";
import { addDuplicates, Digest, NO_DUPLICATES } from "../data/digest.ts";
import { META, type EntryKey } from "../data/layout.ts";
import type { Partition } from "../data/placement.ts";
import type { Totals } from "../data/tally.ts";
import { assert } from "../errors.ts";
import type { Storage, StorageBatch, StorageKey, StorageReader } from "../ports.ts";
import { hasDiskSpace, type Bounded } from "../rows/disk-space.ts";
import { RowPack } from "../rows/row-pack.ts";
import { readPastDamage } from "../rows/walk.ts";
import { Store, type StoreOptions } from "../store/store.ts";
import {
  copyAt,
  encodeCopy,
  encodeMode,
  NOTE,
  MODE,
  prefixOf,
  ROWS_END,
  TABLE,
  type CopyRecord,
  type CopyState,
  type RingMode,
} from "./partition-rows.ts";
import { addPrefixed, PrefixedStorage } from "./prefixed-storage.ts";
import { allPartitions, partitionOf, PARTITIONS_MAX } from "./slots.ts";

export type { CopyState } from "./partition-rows.ts";

/** Rows removed in one step: about a millisecond. */
const DROP_SLICE_ROWS = 512;

/** Estimates for the size of a batch: a row's head and prefix, and the rows that a store adds at the end. */
const ROW_EXTRA_BYTES = 12;
const STORE_ROWS_BYTES = 128;

/** A copy as it was found at startup. `store` is undefined if the copy is `dropping`. */
export interface OpenedCopy extends CopyRecord {
  readonly partition: Partition;
  readonly store: Store | undefined;
}

/** What the storage held at startup. */
export interface Found {
  readonly mode: RingMode;
  readonly table: Uint8Array | undefined;
  readonly note: Uint8Array | undefined;
  readonly copies: readonly OpenedCopy[];
}

interface Copy {
  readonly partition: Partition;
  store: Store | undefined;
  record: CopyRecord;
  /** The record in the storage; undefined before the copy's first batch. */
  durable: CopyRecord | undefined;
  /** Where dropping continues; undefined when all rows are removed. */
  dropFrom: StorageKey | undefined;
}

export class PartitionStores {
  readonly options: StoreOptions;
  /** The storage that all stores share. */
  readonly storage: Storage;
  /** The durable rows of all partitions, for checking the free space. */
  readonly reader: StorageReader & Bounded;
  /** Counts roughly how often clients have used the copies. Moves yield to them. */
  clientRequests = 0;
  readonly #views: readonly PrefixedStorage[];
  readonly #copies: (Copy | undefined)[];
  readonly #firstCopies: number;
  #partitions: number;
  #table: Uint8Array | undefined;
  #note: Uint8Array | undefined;
  /** The copies whose stores have pending changes. */
  #changed: Copy[] = [];
  /** Pending changes that belong to no store. */
  #rows = new Map<StorageKey, Uint8Array | undefined>();
  /** What to do once the pending batch, or the batch in flight, is durable. */
  #afterPending: (() => void)[] = [];
  #afterWritten: (() => void)[] = [];
  #writtenStores: Store[] = [];

  /** Use openPartitions (open-partitions.ts). */
  constructor(storage: Storage, options: StoreOptions, { mode, table, note, copies }: Found) {
    const { partitions } = mode;
    this.#firstCopies = mode.copies;
    this.options = options;
    this.storage = storage;
    this.reader = {
      get: (key) => storage.get(key),
      range: (from, to, limit) => storage.range(from, to, limit),
      hasSpace: (valueBytes, _, usesReserve) => hasDiskSpace(storage, valueBytes, this.#pendingBytes, usesReserve),
    };
    this.#partitions = partitions;
    this.#table = table;
    this.#note = note;
    this.#views = allPartitions(PARTITIONS_MAX).map((partition) => new PrefixedStorage(storage, partition));
    this.#copies = allPartitions(partitions).map(() => undefined);
    for (const { partition, store, ...record } of copies) this.#add({ partition, store, record, durable: record, dropFrom: "" });
  }

  /** The number of partitions in the cluster. */
  get partitions(): number {
    return this.#partitions;
  }

  /** Adopts the number of partitions of the cluster that this node joins. It must not have any copy yet. */
  repartition(partitions: number): void {
    assert(this.held().length === 0, "the number of partitions changes only on a node without copies");
    this.#partitions = partitions;
    this.#copies.splice(0, Infinity, ...allPartitions(partitions).map(() => undefined));
    this.#rows.set(MODE, encodeMode({ partitions, copies: this.#firstCopies }));
  }

  partitionOf(key: EntryKey): Partition {
    return partitionOf(key, this.partitions);
  }

  /** Undefined if this node has no copy, or is dropping it. */
  get(partition: Partition): Store | undefined {
    return this.#copies[partition]?.store;
  }

  /** The durable rows of a partition. */
  storageOf(partition: Partition): Storage {
    return this.#views[partition]!;
  }

  /** Includes pending changes. Undefined if this node has no copy. A copy stays `dropping` until its removal is durable. */
  stateOf(partition: Partition): CopyState | undefined {
    return this.#copies[partition]?.record.state;
  }

  /** What was stored with the state; empty if nothing was. */
  detailOf(partition: Partition): string {
    return this.#copies[partition]?.record.detail ?? "";
  }

  /** Whether clients may read the durable rows: the copy is `ready`, both in memory and in the storage. */
  isServing(partition: Partition): boolean {
    const copy = this.#copies[partition];
    return copy?.record.state === "ready" && copy.durable?.state === "ready";
  }

  /** The partitions of which this node has a copy in any state, in ascending order. */
  held(): Partition[] {
    return this.#copies.filter((copy) => copy !== undefined).map(({ partition }) => partition);
  }

  /** The partitions for which `isServing` is true, in ascending order. */
  serving(): Partition[] {
    return this.held().filter((partition) => this.isServing(partition));
  }

  /** The encoded layout table, including a pending change. */
  get table(): Uint8Array | undefined {
    return this.#table;
  }

  setTable(encoded: Uint8Array): void {
    this.#table = encoded;
    this.#rows.set(TABLE, encoded);
  }

  /** Bytes that the caller keeps across restarts, including a pending change. Undefined if they were damaged. */
  get note(): Uint8Array | undefined {
    return this.#note;
  }

  setNote(note: Uint8Array | undefined): void {
    this.#note = note;
    this.#rows.set(NOTE, note);
  }

  /** Creates an empty copy. The partition must have none, not even one that is `dropping`. */
  create(partition: Partition, state: "filling" | "ready" = "filling"): Store {
    assert(this.#copies[partition] === undefined, "a copy is created only where there is none");
    const store = new Store(this.storageOf(partition), this.options, undefined, new Context());
    const copy: Copy = { partition, store, record: { state, detail: "" }, durable: undefined, dropFrom: "" };
    this.#add(copy);
    this.#record(copy, copy.record);
    return store;
  }

  setState(partition: Partition, state: Exclude<CopyState, "dropping">, detail = ""): void {
    const copy = this.#copies[partition];
    assert(copy?.store !== undefined, "only an open copy changes its state");
    this.#record(copy, { state, detail });
  }

  /** Gives up a copy, including its pending changes. Its store must not be used again. `dropSlice` removes the rows. */
  drop(partition: Partition): void {
    const copy = this.#copies[partition];
    assert(copy?.store !== undefined, "only an open copy is dropped");
    copy.store = undefined;
    this.#record(copy, { state: "dropping", detail: "" });
    // If the state is ever lost, the remaining rows are rebuilt, and the missing ones are not mistaken for deletions.
    this.#rows.set(prefixOf(partition) + META, undefined);
  }

  /** Whether any copy is `dropping`. */
  get isDropping(): boolean {
    return this.#copies.some((copy) => copy?.record.state === "dropping");
  }

  /**
   * Adds the removal of some rows of a dropped copy to the next batch. Returns false if there was nothing to do. A copy's rows are only
   * removed once its state is durable, so call this again after later batches while `isDropping` is true.
   */
  dropSlice(rowsMax = DROP_SLICE_ROWS): boolean {
    const copy = this.#copies.find((one) => one?.durable?.state === "dropping" && one.dropFrom !== undefined);
    if (copy === undefined) return false;
    const { partition } = copy;
    const { rows, damaged, next } = readPastDamage(this.storageOf(partition), copy.dropFrom!, ROWS_END, rowsMax);
    const prefix = prefixOf(partition);
    for (const { key } of rows) this.#rows.set(prefix + key, undefined);
    if (damaged !== undefined) this.#rows.set(prefix + damaged, undefined);
    copy.dropFrom = next;
    if (next !== undefined) return true;
    this.#rows.set(copyAt(partition), undefined);
    this.#afterPending.push(() => (this.#copies[partition] = undefined));
    return true;
  }

  /** The number of rows in the next batch. */
  get pendingRows(): number {
    let rows = this.#rows.size;
    for (const { store } of this.#changed) rows += store?.pendingRows ?? 0;
    return rows;
  }

  get #pendingBytes(): number {
    let bytes = 0;
    for (const { store } of this.#changed) bytes += store?.pendingBytes ?? 0;
    return bytes;
  }

  /** The sum of the durable totals of these partitions; by default, of all open copies. */
  durableTotals(partitions: readonly Partition[] = this.held()): Totals {
    const sum = { root: new Digest(), count: 0, keyCount: 0, siblingCount: 0, duplicates: NO_DUPLICATES };
    for (const partition of partitions) {
      const totals = this.get(partition)?.durable;
      if (totals === undefined) continue;
      sum.root.add(totals.root.toHash());
      sum.count += totals.count;
      sum.keyCount += totals.keyCount;
      sum.siblingCount += totals.siblingCount;
      sum.duplicates = addDuplicates(sum.duplicates, totals.duplicates);
    }
    return sum;
  }

  /** Returns all changes since the last call as one storage batch. The previous batch must be durable. */
  takeChanges(): StorageBatch {
    if (this.pendingRows === 0) return [];
    // Each store adds its totals and its context. Growing the pack instead would copy it several times in each batch.
    const pack = new RowPack(this.#pendingBytes + ROW_EXTRA_BYTES * this.pendingRows + STORE_ROWS_BYTES * this.#changed.length);
    for (const { partition, store } of this.#changed) {
      if (store === undefined) continue;
      addPrefixed(pack, partition, store.takeChanges());
      this.#writtenStores.push(store);
    }
    this.#changed = [];
    for (const [key, value] of this.#rows) pack.add(key, value);
    if (this.#rows.size > 0) this.#rows = new Map();
    this.#afterWritten = this.#afterPending;
    this.#afterPending = [];
    return pack;
  }

  /** Call this when the batch is durable and visible in the storage. */
  markDurable(): void {
    for (const store of this.#writtenStores) store.markDurable();
    for (const task of this.#afterWritten) task();
    this.#writtenStores = [];
    this.#afterWritten = [];
  }

  #add(copy: Copy): void {
    this.#copies[copy.partition] = copy;
    if (copy.store === undefined) return;
    copy.store.onFirstChange = () => {
      this.#changed.push(copy);
    };
    if (copy.store.pendingRows > 0) this.#changed.push(copy);
  }

  #record(copy: Copy, record: CopyRecord): void {
    copy.record = record;
    this.#rows.set(copyAt(copy.partition), encodeCopy(record));
    this.#afterPending.push(() => (copy.durable = record));
  }
}
