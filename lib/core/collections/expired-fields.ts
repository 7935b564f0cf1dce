/**
 * Counts a hash's expired fields among the pending rows, which the storage cannot count. Each write to the hash needs that number. Many
 * such fields are therefore counted once, and the count then follows the changes of their order rows.
 */
import { BoundedMap } from "../bounded-map.ts";
import type { EntryKey } from "../data/layout.ts";
import type { StorageKey, StorageReader } from "../ports.ts";
import { rowsIn, valueAt } from "../rows/walk.ts";
import { RUN } from "./hidden-runs.ts";

const KEYS_MAX = 1_024;

export class ExpiredFields {
  readonly #reader: StorageReader;
  /** The number of a key's order rows before `to`. */
  readonly #counts = new BoundedMap<EntryKey, { readonly to: StorageKey; count: number }>(KEYS_MAX);

  constructor(reader: StorageReader) {
    this.#reader = reader;
  }

  /** `from`: where the hash's order rows begin. */
  count(key: EntryKey, from: StorageKey, to: StorageKey): number {
    const known = this.#counts.get(key) ?? { to: from, count: 0 };
    if (to < known.to) return to <= from ? 0 : known.count - this.#rowsBetween(to, known.to);
    const count = known.count + this.#rowsBetween(known.to, to);
    if (count >= RUN.rowsMin) this.#counts.renew(key, { to, count });
    else this.#counts.delete(key);
    return count;
  }

  /** Call this before an order row of a hash is set or removed. */
  beforeChange(key: EntryKey, row: StorageKey, willExist: boolean): void {
    const known = this.#counts.get(key);
    if (known !== undefined && row < known.to) known.count += Number(willExist) - Number(valueAt(this.#reader, row) !== undefined);
  }

  clear(): void {
    this.#counts.clear();
  }

  #rowsBetween(from: StorageKey, to: StorageKey): number {
    return rowsIn(this.#reader, from, to, false, () => 1).reduce((count) => count + 1, 0);
  }
}
