/** The overflow keys that a store holds (overflow.ts), so that a deletion of their origin takes them along. They are rare. */
import { ENTRY, keyToBytes, prefixEnd, type EntryKey } from "../data/layout.ts";
import { DATABASES, inDatabase, nameOfEntry, originNamedBy, OVERFLOW_KEYS, splitDatabase, userKeyOf } from "../data/reserved-keys.ts";
import { slotOf } from "../partitions/hash-slot.ts";
import type { StorageKey, StorageReader } from "../ports.ts";
import { readPastDamage } from "../rows/walk.ts";
import { originOf } from "./overflow.ts";

export class OverflowKeys {
  readonly #reader: StorageReader;
  /** Undefined until they are first needed. */
  #keys: Set<EntryKey> | undefined;

  constructor(reader: StorageReader) {
    this.#reader = reader;
  }

  get all(): ReadonlySet<EntryKey> {
    return (this.#keys ??= new Set(Array.from({ length: DATABASES }, (_, database) => [...this.#storedIn(database)]).flat()));
  }

  /** Those with values of this key's own entry. */
  of(key: EntryKey): EntryKey[] {
    if (this.all.size === 0) return [];
    const origin = originOf(key);
    return [...this.all].filter((name) => originNamedBy(name) === origin && placeOf(name) === placeOf(key));
  }

  onChange(key: EntryKey, exists: boolean): void {
    if (this.#keys === undefined || !key.includes(OVERFLOW_KEYS) || originNamedBy(key) === undefined) return;
    if (exists) this.#keys.add(key);
    else this.#keys.delete(key);
  }

  /** One row at a time, because each may have megabytes. */
  *#storedIn(database: number): Iterable<EntryKey> {
    const prefix = ENTRY + keyToBytes(inDatabase(database, OVERFLOW_KEYS));
    for (let from: StorageKey | undefined = prefix; from !== undefined;) {
      const { rows, next } = readPastDamage(this.#reader, from, prefixEnd(prefix), 1);
      yield* rows.map(({ key }) => key.slice(ENTRY.length)).filter((key) => originNamedBy(key) !== undefined);
      from = next;
    }
  }
}

/** An overflow key has the database and the slot of its origin. */
function placeOf(key: EntryKey): string {
  return `${splitDatabase(nameOfEntry(key)).database} ${slotOf(userKeyOf(key))}`;
}
