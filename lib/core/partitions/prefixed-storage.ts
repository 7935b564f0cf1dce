/** One partition's rows as a storage of their own. A store that runs on it is unaware of the prefix. */
import { putChars } from "../data/bytes.ts";
import type { Partition } from "../data/placement.ts";
import type { Storage, StorageBatch, StorageCount, StorageKey, StoragePage } from "../ports.ts";
import { DamagedRecordError } from "../rows/damaged.ts";
import { hasDiskSpace } from "../rows/disk-space.ts";
import { ROW_HEAD_BYTES, RowPack } from "../rows/row-pack.ts";
import { PREFIX_BYTES, prefixOf } from "./partition-rows.ts";

/** A damaged row of a partition. `key` has no prefix. */
class DamagedPartitionError extends DamagedRecordError {
  readonly partition: Partition;

  constructor(partition: Partition, key: StorageKey) {
    super(key);
    this.partition = partition;
  }
}

export class PrefixedStorage implements Storage {
  readonly partition: Partition;
  readonly rangeBack?: (from: StorageKey, to: StorageKey, limit: number) => StoragePage;
  readonly count?: (from: StorageKey, to: StorageKey, limit: number, max?: number) => StorageCount;
  readonly #below: Storage;
  readonly #prefix: string;

  constructor(below: Storage, partition: Partition) {
    const prefix = prefixOf(partition);
    this.partition = partition;
    this.#below = below;
    this.#prefix = prefix;
    if (below.rangeBack !== undefined)
      this.rangeBack = (from, to, limit) => this.#page(() => below.rangeBack!(prefix + from, prefix + to, limit));
    if (below.count !== undefined)
      this.count = (from, to, limit, max) => {
        const { count, next } = below.count!(prefix + from, prefix + to, limit, max);
        return { count, next: next?.slice(PREFIX_BYTES) };
      };
  }

  get(key: StorageKey): Uint8Array | undefined {
    try {
      return this.#below.get(this.#prefix + key);
    } catch (error) {
      throw this.#withoutPrefix(error);
    }
  }

  range(from: StorageKey, to: StorageKey, limit: number): StoragePage {
    return this.#page(() => this.#below.range(this.#prefix + from, this.#prefix + to, limit));
  }

  hasSpace(valueBytes: number, pendingBytes?: number, usesReserve?: boolean): boolean {
    return hasDiskSpace(this.#below, valueBytes, pendingBytes, usesReserve);
  }

  write(batch: StorageBatch): Promise<void> {
    const pack = new RowPack();
    addPrefixed(pack, this.partition, batch);
    return this.#below.write(pack);
  }

  /** Does nothing: the storage below is shared. */
  close(): Promise<void> {
    return Promise.resolve();
  }

  #page(read: () => StoragePage): StoragePage {
    try {
      const { rows, more } = read();
      return { rows: rows.map(({ key, value }) => ({ key: key.slice(PREFIX_BYTES), value })), more };
    } catch (error) {
      throw this.#withoutPrefix(error);
    }
  }

  #withoutPrefix(error: unknown): unknown {
    if (!(error instanceof DamagedRecordError)) return error;
    const { key } = error;
    // A key outside the partition keeps its order relative to the range, which is how callers detect rows that are out of order.
    const inside = key.startsWith(this.#prefix) ? key.slice(PREFIX_BYTES) : key < this.#prefix ? "" : "\xff\xff";
    return new DamagedPartitionError(this.partition, inside);
  }
}

/** Appends a store's batch to a batch for the shared storage. Packed rows are copied as bytes, without creating strings. */
export function addPrefixed(pack: RowPack, partition: Partition, batch: StorageBatch): void {
  const prefix = prefixOf(partition);
  if (!(batch instanceof RowPack)) {
    for (const { key, value } of batch) pack.add(prefix + key, value);
    return;
  }
  for (let row = 0; row < batch.end; row = batch.after(row)) {
    const added = pack.begin(PREFIX_BYTES + batch.keyBytes(row), batch.valueBytes(row));
    const keyAt = putChars(pack.memory.bytes, prefix, added + ROW_HEAD_BYTES);
    pack.memory.put(keyAt, batch.memory, row + ROW_HEAD_BYTES, pack.end - keyAt);
  }
}
