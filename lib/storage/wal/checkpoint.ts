/**
 * A checkpoint writes the rows of a memtable to LMDB. A large one is split into parts, and clients are served between them. On a nearly
 * full disk the parts are small, so that each needs little free space.
 *
 * Each part covers one key range, so LMDB copies each page once instead of once per part.
 *
 * The checkpoint mark goes with the last part. After a crash, earlier parts are replayed from the WAL, which is harmless. Between two
 * parts, however, LMDB alone is inconsistent: it may hold the context without the entries. The first part therefore deletes the keystone
 * row, and the last part restores it. If the WAL is lost in between, the store is rebuilt from its entries. On a
 * partitioned node, each changed partition has a keystone of its own.
 */
import type { StorageBatch, StorageChange, StorageKey } from "../../core/ports.ts";
import type { KeyedStorage } from "../lmdb/record.ts";
import type { Memtable } from "./memtable.ts";
import { nextRound } from "../next-round.ts";

export interface CheckpointTarget {
  /** The LMDB storage. It has no other writer. */
  readonly below: KeyedStorage;
  /** Whether a batch of this size fits on the disk. Default: always. */
  readonly hasSpace?: (changes: number, valueBytes: number) => boolean;
  /** Whether a new value fits beside the bytes that await a checkpoint, and leaves space for deletions. Default: always. */
  readonly hasSpaceFor?: (valueBytes: number, waitingBytes: number, usesReserve: boolean) => boolean;
  /** The row whose absence makes the store rebuild itself when it opens. */
  readonly keystone?: StorageKey;
  /** Rows per part on a nearly full disk. Default: 64. */
  readonly partRows?: number;
  /** Rows per part otherwise. */
  readonly rangeRows?: number;
}

/** About 10 ms of main thread time, spread over two tasks. */
const RANGE_ROWS = 8_000;

/** The table must not change during the checkpoint. `onWritten` is called for each durable part. Rejects with LMDB's error. */
export async function checkpoint(
  target: CheckpointTarget,
  table: Memtable,
  mark: readonly StorageChange[],
  onWritten?: (part: StorageBatch) => void,
): Promise<void> {
  const { below, hasSpace, keystone, partRows = 64, rangeRows = RANGE_ROWS } = target;
  // Let the last batch be acknowledged first.
  await nextRound();
  const keystones = keystone === undefined ? [] : table.knownInAnyStore(keystone);
  const hasAmpleSpace = hasSpace?.(table.size + mark.length, table.bytes) !== false;
  const parts = table.parts(hasAmpleSpace ? rangeRows : partRows, keystones);
  for (let isFirst = true; ; isFirst = false) {
    const { value: part, done: isLast = false } = parts.next();
    if (isFirst || isLast) for (const key of keystones) part.add(key, isLast ? (table.get(key) ?? undefined) : undefined);
    if (isLast) for (const { key, value } of mark) part.add(key, value);
    await below.write(part);
    onWritten?.(part);
    if (isLast) return;
    await nextRound();
  }
}
