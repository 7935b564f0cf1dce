/**
 * Range reads and counts over memtables layered on a storage. A page reads little beyond its last row.
 *
 * A damaged row that a newer row replaces is skipped, because overwriting is how damage is repaired.
 */
import type { Storage, StorageCount, StorageKey, StoragePage } from "../../core/ports.ts";
import { after, pageOf, readPage, rowsIn, type RowOrDamage } from "../../core/rows/walk.ts";
import type { KeysWanted, Memtable } from "./memtable.ts";

/** Each memtable key costs one lookup in the storage; this many take a few milliseconds. */
const COUNTED_ABOVE_MAX = 2_000;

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
  readonly #below: Storage;
  readonly #tables: readonly Memtable[];
  readonly #hidden: readonly StorageKey[];
  readonly #shadowed: ShadowedRuns;

  /** `tables`: newest first. `hidden`: storage keys that no range includes. */
  constructor(below: Storage, tables: readonly Memtable[], hidden: readonly StorageKey[], shadowed = new ShadowedRuns()) {
    this.#below = below;
    this.#tables = tables;
    this.#hidden = hidden;
    this.#shadowed = shadowed;
  }

  /** If `isBack` is true, returns the last rows of the range, in descending order. */
  page(from: StorageKey, to: StorageKey, limit: number, isBack: boolean): StoragePage {
    if (!this.#tables.some((table) => table.mayKnow(from, to)) && !this.#hidden.some((key) => from <= key && key < to))
      return readPage(this.#below, from, to, limit, isBack);
    return pageOf((wanted) => this.#rows(from, to, isBack, wanted), limit);
  }

  /** The storage's own count, corrected by the additions and removals in the memtables. */
  count(from: StorageKey, to: StorageKey, limit: number): StorageCount {
    const above: StorageKey[] = [];
    for (const key of this.#keysAbove(from, to, { withRemoved: true })) if (above.push(key) > COUNTED_ABOVE_MAX) break;
    // With too many memtable keys, this part ends before the first key that is left out.
    const cut = above[COUNTED_ABOVE_MAX] ?? to;
    const counted = this.#below.count!(from, cut, limit);
    const end = counted.next ?? cut;
    let { count } = counted;
    for (const key of new Set([...this.#hidden, ...above])) {
      if (key < from || key >= end) continue;
      count += (this.#valueAbove(key) === undefined ? 0 : 1) - this.#below.count!(key, after(key), 1).count;
    }
    return { count, next: end === to ? undefined : end };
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
  *#rows(from: StorageKey, to: StorageKey, isBack: boolean, wanted: () => number): Generator<RowOrDamage, undefined> {
    const above = this.#keysAbove(from, to, { isBack });
    const under = rowsIn(this.#below, ...this.#shadowed.narrow(from, to, isBack), isBack, wanted);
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
