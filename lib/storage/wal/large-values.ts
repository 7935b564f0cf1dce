/**
 * The large values that were read last, as their readers got them. Without it, each GETBIT would copy a whole bitmap out of the memtable,
 * or copy it out of LMDB and verify it.
 *
 * It stands in front of the memtables, so a checkpoint does not concern it, and only a write to a key removes that key's value.
 */
import type { StorageBatch, StorageKey } from "../../core/ports.ts";
import { RowPack } from "../../core/rows/row-pack.ts";
import { NO_ROW, RowTable } from "../../core/rows/row-table.ts";
import { VALUE_BYTES_MAX } from "../lmdb/value-cache.ts";

const BYTES_MAX = 8 * 1024 * 1024;

/** More than twice as many as can have a value. */
const KEYS_MAX = 2_048;

export class LargeValues {
  /** The oldest first. */
  readonly #values = new Map<StorageKey, Uint8Array>();
  /** Those keys, and earlier ones. A packed row is looked up here without making a string of its key. */
  readonly #keys = new RowTable();
  #bytes = 0;

  get(key: StorageKey): Uint8Array | undefined {
    return this.#values.size === 0 ? undefined : this.#values.get(key);
  }

  /** Takes the result of a read for which `get` had nothing. */
  keep(key: StorageKey, value: Uint8Array | undefined): void {
    if (value === undefined || value.length <= VALUE_BYTES_MAX) return;
    if (this.#keys.size >= KEYS_MAX) this.#dropEarlierKeys();
    this.#keys.set(key, undefined);
    this.#values.set(key, value);
    this.#bytes += value.length;
    while (this.#bytes > BYTES_MAX) this.forget(this.#values.keys().next().value!);
  }

  /** Call this when the batch has become readable. */
  change(batch: StorageBatch): void {
    if (this.#values.size === 0) return;
    if (!(batch instanceof RowPack)) {
      for (const { key } of batch) this.forget(key);
      return;
    }
    for (let row = 0; row < batch.end; row = batch.after(row)) if (this.#keys.findRow(batch, row) !== NO_ROW) this.forget(batch.keyOf(row));
  }

  forget(key: StorageKey): void {
    this.#bytes -= this.#values.get(key)?.length ?? 0;
    this.#values.delete(key);
  }

  #dropEarlierKeys(): void {
    this.#keys.clear();
    for (const key of this.#values.keys()) this.#keys.set(key, undefined);
  }
}
