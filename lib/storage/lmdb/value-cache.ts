/**
 * A cache of recently used LMDB values. Without it, a GET takes about a quarter more CPU time on three nodes, and a SET a tenth more.
 *
 * It mirrors LMDB only; the memtables take precedence over it.
 *
 * Two generations bound its memory. When the young one is full, the old one is dropped. A hit in the old generation copies the value to the
 * young one. Both are dropped when the node is nearly idle.
 */
import { kindOfKey } from "../../core/partitions/partition-rows.ts";
import type { StorageBatch, StorageKey } from "../../core/ports.ts";
import { RowPack } from "../../core/rows/row-pack.ts";
import { NO_ROW, RowTable } from "../../core/rows/row-table.ts";
import { cacheBytes } from "../../runtime/memory.ts";

/** The size of one generation, including hash table slots. */
const GENERATION_BYTES = cacheBytes(32 * 1024 * 1024);
const SLOT_BYTES = 32;

/** A larger value costs more to copy than it saves. wal/large-values.ts keeps those without copying. */
export const VALUE_BYTES_MAX = 16 * 1024;

/** With fewer than a hundred lookups per second, the cache saves no CPU time worth its memory. */
const IDLE_MS = 15_000;
const IDLE_LOOKUPS = 1_500;

export class ValueCache {
  readonly #generationBytes: number;
  #young = new RowTable();
  #old = new RowTable();
  /** For each kind of row, whether such a key was ever cached. Most written rows are of kinds that are never looked up. */
  readonly #isCachedKind = new Uint8Array(256);
  readonly #idleMs: number;
  /** Runs while the cache holds anything. */
  #idleCheck: NodeJS.Timeout | undefined;
  /** Since the last check. */
  #lookups = 0;

  constructor(generationBytes = GENERATION_BYTES, idleMs = IDLE_MS) {
    this.#generationBytes = generationBytes;
    this.#idleMs = idleMs;
  }

  /** Null if the key is known to be missing, undefined on a cache miss. */
  get(key: StorageKey): Uint8Array | null | undefined {
    this.#lookups++;
    const young = this.#young.get(key);
    if (young !== undefined) return young;
    const old = this.#old.get(key);
    if (old !== undefined) this.keep(key, old ?? undefined);
    return old;
  }

  /** Caches the result of a read. */
  keep(key: StorageKey, value: Uint8Array | undefined): void {
    if (value !== undefined && value.length > VALUE_BYTES_MAX) return;
    this.#isCachedKind[kindOfKey(key)] = 1;
    this.#young.set(key, value);
    this.#limitMemory();
  }

  /** Applies a written batch. Rows of a pack are cached if their kind is `kept`, or if the young generation has their key. Other rows are evicted. */
  change(batch: StorageBatch, kept?: string): void {
    if (!(batch instanceof RowPack)) {
      for (const { key } of batch) this.forget(key);
      return;
    }
    const keptKind = kept?.charCodeAt(0);
    if (keptKind !== undefined) this.#isCachedKind[keptKind] = 1;
    for (let row = 0; row < batch.end; row = batch.after(row)) {
      if (this.#isCachedKind[batch.kindOf(row)] === 0) continue;
      const held = this.#young.findRow(batch, row);
      if ((held !== NO_ROW || batch.kindOf(row) === keptKind) && batch.valueBytes(row) <= VALUE_BYTES_MAX) {
        this.#young.setRow(batch, row, held);
        this.#limitMemory();
      } else {
        this.#young.forget(held);
        this.#old.forget(this.#old.findRow(batch, row));
      }
    }
  }

  forget(key: StorageKey): void {
    for (const half of [this.#young, this.#old]) half.forget(half.find(key));
  }

  #dropIfIdle(): void {
    if (this.#lookups < IDLE_LOOKUPS) {
      this.#young = new RowTable();
      this.#old = new RowTable();
      this.#idleCheck = undefined;
    } else this.#idleCheck!.refresh();
    this.#lookups = 0;
  }

  #limitMemory(): void {
    this.#idleCheck ??= setTimeout(() => this.#dropIfIdle(), this.#idleMs).unref();
    const { end, length } = this.#young.rows;
    if (end + SLOT_BYTES * length <= this.#generationBytes) return;
    [this.#young, this.#old] = [this.#old, this.#young];
    this.#young.clear();
  }
}
