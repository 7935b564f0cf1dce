/**
 * Changes that are not durable yet, layered over the storage. The replica must see its own changes at once, but no other reader may see
 * them before they are durable.
 *
 * There are two layers: pending changes, and changes being written. `take` turns the pending layer into a batch. `markDurable` clears the
 * written layer once the storage has it.
 */
import { firstAtOrAfter } from "../data/bytes.ts";
import { assert } from "../errors.ts";
import { hasDiskSpace } from "./disk-space.ts";
import type { StorageBatch, StorageKey, StoragePage, StorageReader } from "../ports.ts";
import type { RowValue } from "./row-pack.ts";
import { RowTable } from "./row-table.ts";

export class Overlay implements StorageReader {
  readonly #below: StorageReader;
  #pending: Layer;
  /** The changes that are being written. */
  #writing: Layer;
  /**
   * All changed keys, from the first range read on: in sorted runs of which each is under half as long as the one before, and those added
   * since the last read. With one sorted list, a batch that deletes many collections would take quadratic time.
   */
  #runs: StorageKey[][] | undefined;
  #added: StorageKey[] = [];

  /** `keptBytes`: a layer that has grown beyond this size is not reused. */
  constructor(below: StorageReader, keptBytes = KEPT_BYTES) {
    this.#below = below;
    this.#pending = new Layer(keptBytes);
    this.#writing = new Layer(keptBytes);
  }

  /** The number of rows in the next batch so far. */
  get pendingRows(): number {
    return this.#pending.size;
  }

  get pendingBytes(): number {
    return this.#pending.bytes;
  }

  /** Whether this many bytes fit on disk in addition to the pending changes. */
  hasSpace(valueBytes: number, pendingBytes = 0, usesReserve = false): boolean {
    return hasDiskSpace(this.#below, valueBytes, this.#pending.bytes + pendingBytes, usesReserve);
  }

  get(key: StorageKey): Uint8Array | undefined {
    const changed = this.#changed(key);
    return changed === undefined ? this.#below.get(key) : (changed ?? undefined);
  }

  set(key: StorageKey, value: RowValue): void {
    if (this.#runs !== undefined && this.#changed(key) === undefined) this.#added.push(key);
    this.#pending.set(key, value);
  }

  range(from: StorageKey, to: StorageKey, limit: number): StoragePage {
    const changed = this.changedWithin(from, to);
    if (changed.length === 0) return this.#below.range(from, to, limit);
    const rows: { key: StorageKey; value: Uint8Array }[] = [];
    // Read one extra row to learn whether more follow. Deletions may hide stored rows, so repeat until the page is full.
    for (let next = from, passed = 0; ;) {
      const below = this.#below.range(next, to, limit + 1 - rows.length);
      const last = below.more ? below.rows[below.rows.length - 1]!.key : undefined;
      let at = 0;
      for (; rows.length <= limit && passed < changed.length; passed++) {
        const key = changed[passed]!;
        if (last !== undefined && key > last) break;
        while (at < below.rows.length && below.rows[at]!.key < key) rows.push(below.rows[at++]!);
        if (below.rows[at]?.key === key) at++;
        const value = this.#changed(key);
        if (value !== undefined && value !== null) rows.push({ key, value });
      }
      for (; rows.length <= limit && at < below.rows.length; at++) rows.push(below.rows[at]!);
      if (rows.length > limit || last === undefined) return { rows: rows.slice(0, limit), more: rows.length > limit };
      next = last + "\0";
    }
  }

  /** Returns the pending changes as a batch. The previous batch must be durable. */
  take(): StorageBatch {
    assert(this.#writing.size === 0, "only one batch may be in flight");
    [this.#writing, this.#pending] = [this.#pending, this.#writing];
    return this.#writing.changes();
  }

  markDurable(): void {
    this.#writing.clear();
    this.#runs = undefined;
    this.#added = [];
  }

  #changed(key: StorageKey): Uint8Array | null | undefined {
    const pending = this.#pending.get(key);
    if (pending !== undefined) return pending;
    return this.#writing.size === 0 ? undefined : this.#writing.get(key);
  }

  /** The rows whose changes are not durable yet, in order. */
  changedWithin(from: StorageKey, to: StorageKey): StorageKey[] {
    if (this.#pending.size === 0 && this.#writing.size === 0) return [];
    if (this.#runs === undefined) this.#added = [...new Set([...this.#pending.keys(), ...this.#writing.keys()])];
    const runs = (this.#runs ??= []);
    let run = this.#added;
    if (run.length > 0) {
      // The sort finds the runs, and only merges them.
      while (runs.length > 0 && runs.at(-1)!.length <= 2 * run.length) run = runs.pop()!.concat(run);
      runs.push(run.sort());
      this.#added = [];
    }
    return runs.flatMap((keys) => keys.slice(firstAtOrAfter(keys, from), firstAtOrAfter(keys, to))).sort();
  }
}

/** Values of at least this size are not copied into the table. Each multiple of it counts as one extra row. */
const LARGE_BYTES = 8_192;

export const KEPT_BYTES = 2 * 1024 * 1024;

/** One layer of changes. */
class Layer {
  #table = new RowTable();
  /** Large values, by reference. The table lists their keys as removed. */
  #large = new Map<StorageKey, Uint8Array>();
  /** The extra rows that large values count as. */
  #largeRows = 0;
  /** The size of all keys and values. */
  bytes = 0;
  readonly #keptBytes: number;

  constructor(keptBytes: number) {
    this.#keptBytes = keptBytes;
  }

  /** The number of rows. A large value counts as several. */
  get size(): number {
    return this.#table.size + this.#largeRows;
  }

  /** Null for a removed key, undefined for an unchanged one. */
  get(key: StorageKey): Uint8Array | null | undefined {
    const value = this.#table.get(key);
    return value === null ? (this.#large.get(key) ?? null) : value;
  }

  set(key: StorageKey, value: RowValue): void {
    this.bytes += key.length + (value?.length ?? 0);
    const isLarge = typeof value === "object" && value.length >= LARGE_BYTES;
    this.#table.set(key, isLarge ? undefined : value);
    if (isLarge) {
      this.#largeRows += Math.floor(value.length / LARGE_BYTES);
      this.#large.set(key, value);
    } else if (this.#largeRows > 0) this.#large.delete(key);
  }

  keys(): StorageKey[] {
    return this.#table.keys();
  }

  /** One change per key. */
  changes(): StorageBatch {
    const pack = this.#table.toPack();
    return this.#large.size === 0 ? pack : Array.from(pack, ({ key, value }) => ({ key, value: value ?? this.#large.get(key) }));
  }

  clear(): void {
    if (this.#table.rows.end > this.#keptBytes) this.#table = new RowTable();
    else this.#table.clear();
    // A cleared Map keeps its old values until a full garbage collection.
    if (this.#largeRows > 0) this.#large = new Map();
    this.#largeRows = this.bytes = 0;
  }
}
