/**
 * In-memory storage, for tests, the simulator, and nodes that refill from their peers after a restart.
 *
 * It follows the storage contract as strictly as the disk does, so that tests on it are meaningful. A batch is validated as a whole and
 * applied one microtask later, just before its promise resolves.
 *
 * Values have no checksums, and are copied only if they are views of a larger buffer. `records` presents them as checksummed records, so
 * the same contract tests, including damage, run on both storages.
 */
import { getHeapStatistics } from "node:v8";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { keptCopyOf } from "../../core/data/bytes.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Storage, StorageBatch, StorageKey, StoragePage } from "../../core/ports.ts";
import { createKeyOrder, type KeyPage } from "./key-order.ts";
import { checkKey, checkLimit, checkRows, seal, unseal } from "../lmdb/record.ts";
import { ShardedMap } from "./sharded-map.ts";

export interface MemoryStorageOptions {
  /** The capacity in bytes of keys and records, beyond which writes fail with `disk-full`. Default: unlimited. */
  readonly bytesMax?: number;
}

export interface MemoryStorage extends Storage {
  /** The records as a disk would hold them. Tests change them to simulate damage. */
  readonly records: SealedRecords;
}

export interface SealedRecords {
  readonly size: number;
  get(key: StorageKey): ByteString | undefined;
  set(key: StorageKey, record: ByteString): void;
}

/** One character per byte. */
export type ByteString = string;

/** Placeholder for a value whose record is damaged. */
const DAMAGED = new Uint8Array(0);

export function createMemoryStorage({ bytesMax = Number.POSITIVE_INFINITY }: MemoryStorageOptions = {}): MemoryStorage {
  const values = new ShardedMap<Uint8Array>();
  const order = createKeyOrder();
  let bytes = 0;
  let failure: ConcordError | undefined;
  let closed = false;

  const checkOpen = (): void => {
    if (closed) throw new ConcordError("stopping", "the memory storage is closed");
  };

  const apply = (key: StorageKey, value: Uint8Array | undefined): void => {
    if (value === undefined) {
      if (values.delete(key)) order.remove(key);
      return;
    }
    if (values.set(key, aloneInMemory(value))) order.add(key);
  };

  const pageOf = ({ keys, more }: KeyPage): StoragePage => ({
    rows: keys.map((key) => ({ key, value: wholeValue(key, values.get(key)) ?? DAMAGED })),
    more,
  });

  return {
    records: sealedRecords(values),

    get(key) {
      checkOpen();
      checkKey(key);
      return wholeValue(key, values.get(key));
    },

    range(from, to, limit) {
      checkOpen();
      checkLimit(limit);
      return pageOf(order.page(from, to, limit));
    },

    rangeBack(from, to, limit) {
      checkOpen();
      checkLimit(limit);
      return pageOf(order.pageBack(from, to, limit));
    },

    count(from, to, limit, max = Infinity) {
      checkOpen();
      checkLimit(limit);
      return order.count(from, to, max);
    },

    async write(batch) {
      checkOpen();
      checkRows(batch);
      await Promise.resolve();
      if (failure !== undefined) throw failure;
      if (bytesMax < Number.POSITIVE_INFINITY) {
        bytes += growthOf(batch, values);
        if (bytes > bytesMax) {
          failure = new ConcordError("disk-full", `the memory storage is full: its limit is ${bytesMax} bytes`);
          throw failure;
        }
      }
      for (const { key, value } of batch) apply(key, value);
    },

    async close() {
      closed = true;
      await Promise.resolve();
    },
  };
}

/** Small values share slabs only with each other. In Node's pool, each could keep 64 KiB of requests alive. */
const SLAB_BYTES = 8_192;
let slabRest = Buffer.alloc(0);

/** Copies a value that is a small view of a large buffer, which it would otherwise keep alive. */
function aloneInMemory(value: Uint8Array): Uint8Array {
  if (value.buffer.byteLength <= 2 * value.length) return value;
  if (value.length > SLAB_BYTES / 8) return keptCopyOf(value);
  if (slabRest.length < value.length) slabRest = Buffer.allocUnsafeSlow(SLAB_BYTES);
  const copy = slabRest.subarray(0, value.length);
  slabRest = slabRest.subarray(value.length);
  copy.set(value);
  return copy;
}

function wholeValue(key: StorageKey, value: Uint8Array | undefined): Uint8Array | undefined {
  if (value === DAMAGED) throw new DamagedRecordError(key);
  return value;
}

function sealedRecords(values: ShardedMap<Uint8Array>): SealedRecords {
  return {
    get size() {
      return values.size;
    },
    get(key) {
      const value = values.get(key);
      return value === undefined ? undefined : seal(key, value).toString("latin1");
    },
    set(key, record) {
      values.set(key, valueIn(key, record));
    },
  };
}

function valueIn(key: StorageKey, record: ByteString): Uint8Array {
  try {
    return unseal(key, Buffer.from(record, "latin1"));
  } catch (error) {
    if (error instanceof DamagedRecordError) return DAMAGED;
    throw error;
  }
}

/** The bytes that a batch adds. If it names a key twice, the last change counts. */
function growthOf(batch: StorageBatch, values: ShardedMap<Uint8Array>): number {
  let growth = 0;
  for (const [key, value] of new Map(Array.from(batch, (change) => [change.key, change.value]))) {
    const before = values.get(key);
    if (before !== undefined) growth -= key.length + before.length;
    if (value !== undefined) growth += key.length + value.length;
  }
  return growth;
}

/** Whether less than a quarter of the heap is left, or less than a quarter of what the process takes is left of the machine or container. */
export function isShortOfMemory(): boolean {
  const { used_heap_size: used, heap_size_limit: limit } = getHeapStatistics();
  return used > 0.75 * limit || process.availableMemory() < process.memoryUsage.rss() / 4;
}
