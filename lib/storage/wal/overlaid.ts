/**
 * Range reads and counts over memtables layered on a storage. A page reads little beyond its last row.
 *
 * A damaged row that a newer row replaces is skipped, because overwriting is how damage is repaired.
 */
import type { StorageCount, StorageKey, StoragePage } from "../../core/ports.ts";
import { after, pageOf, readPage, rowsIn, type Ranges, type RowOrDamage } from "../../core/rows/walk.ts";
import type { KeyedStorage } from "../lmdb/record.ts";
import type { KeysWanted, Memtable } from "./memtable.ts";

/** Passing fewer rows than this is not worth remembering. */
const SHADOWED_ROWS_MIN = 8;
const SHADOWED_RUNS_MAX = 1_024;

/**
 * Runs of stored rows that the memtables replace or remove. Without them, each pop from a queue would read all elements that were popped
 * since the last checkpoint. Writes only shadow more rows, so the runs stay valid until a memtable is emptied.
 */
export class ShadowedRuns {
  /** From the bound at which a read starts to the bound at which its run ends. */
  readonly #forward = new Map<StorageKey, StorageKey>();
  readonly #back = new Map<StorageKey, StorageKey>();

  /** The range without its first run. */
  narrow(from: StorageKey, to: StorageKey, isBack: boolean): [from: StorageKey, to: StorageKey] {
    return isBack ? [from, this.#back.get(to) ?? to] : [this.#forward.get(from) ?? from, to];
  }

  /** All stored rows from the start of the range up to and including `last` are shadowed. */
  extend(from: StorageKey, to: StorageKey, isBack: boolean, last: StorageKey): void {
    if (this.#forward.size + this.#back.size >= SHADOWED_RUNS_MAX) this.clear();
    if (isBack) this.#back.set(to, last);
    else this.#forward.set(from, after(last));
  }

  clear(): void {
    this.#forward.clear();
    this.#back.clear();
  }
}

export class Overlaid {
  readonly #below: KeyedStorage;
  readonly #tables: readonly Memtable[];
  readonly #hidden: readonly StorageKey[];
  readonly #shadowed: ShadowedRuns;

  /** `tables`: newest first. `hidden`: storage keys that no range includes. */
  constructor(below: KeyedStorage, tables: readonly Memtable[], hidden: readonly StorageKey[], shadowed = new ShadowedRuns()) {
    this.#below = below;
    this.#tables = tables;
    this.#hidden = hidden;
    this.#shadowed = shadowed;
  }

  /** If `isBack` is true, returns the last rows of the range, in descending order. */
  page(from: StorageKey, to: StorageKey, limit: number, isBack: boolean): StoragePage {
    if (!this.#tables.some((table) => table.mayKnow(from, to)) && !this.#hidden.some((key) => from <= key && key < to))
      return readPage(this.#below, from, to, limit, isBack);
    return pageOf((wanted) => this.#rows(this.#below, from, to, isBack, wanted), limit);
  }

  /** Counts exactly `limit` rows, unless the range has fewer. The storage counts by itself up to the first key that the memtables know. */
  count(from: StorageKey, to: StorageKey, limit: number): StorageCount {
    const below = this.#below;
    const mustMerge = below.count === undefined || this.#hidden.some((key) => from <= key && key < to);
    const cut = mustMerge ? from : (this.#keysAbove(from, to, { withRemoved: true }).next().value ?? to);
    const before = cut === from ? { count: 0, next: undefined } : below.count!(from, cut, limit, limit);
    if (before.next !== undefined || cut === to) return before;
    let { count } = before;
    const keys = below.keys === undefined ? below : { range: below.keys.bind(below) };
    for (const { key } of this.#rows(keys, cut, to, false, () => limit + 1 - count)) {
      if (count === limit) return { count, next: key };
      count++;
    }
    return { count, next: undefined };
  }

  /** Yields each key once. */
  *#keysAbove(from: StorageKey, to: StorageKey, wanted: KeysWanted): Generator<StorageKey, undefined> {
    const lists = this.#tables.flatMap((table) => table.keys(from, to, wanted)).map((keys) => ({ keys, head: keys.next().value }));
    for (;;) {
      let next: StorageKey | undefined;
      for (const { head } of lists) if (head !== undefined && (next === undefined || head > next === (wanted.isBack === true))) next = head;
      if (next === undefined) return undefined;
      for (const list of lists) if (list.head === next) list.head = list.keys.next().value;
      yield next;
    }
  }

  /** Merges both sources in step, so that neither is read beyond the page. `wanted`: the number of rows still needed. */
  *#rows(below: Ranges, from: StorageKey, to: StorageKey, isBack: boolean, wanted: () => number): Generator<RowOrDamage, undefined> {
    const above = this.#keysAbove(from, to, { isBack });
    const under = rowsIn(below, ...this.#shadowed.narrow(from, to, isBack), isBack, wanted);
    let isFirstRun = true;
    let passed = 0;
    for (let high = above.next().value, low = under.next().value; high !== undefined || low !== undefined;) {
      if (low === undefined || (high !== undefined && (isBack ? high >= low.key : high <= low.key))) {
        const value = this.#valueAbove(high!);
        if (value !== undefined) yield { key: high!, value };
        high = above.next().value;
      } else {
        if (!this.#isAbove(low.key)) {
          isFirstRun = false;
          yield low;
        } else if (isFirstRun && !this.#hidden.includes(low.key) && ++passed >= SHADOWED_ROWS_MIN)
          this.#shadowed.extend(from, to, isBack, low.key);
        low = under.next().value;
      }
    }
    return undefined;
  }

  #valueAbove(key: StorageKey): Uint8Array | undefined {
    if (this.#hidden.includes(key)) return undefined;
    for (const table of this.#tables) {
      const value = table.get(key);
      if (value !== undefined) return value ?? undefined;
    }
    return undefined;
  }

  #isAbove(key: StorageKey): boolean {
    for (const table of this.#tables) if (table.knows(key)) return true;
    return this.#hidden.includes(key);
  }
}
