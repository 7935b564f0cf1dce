/**
 * Pages and counts of a range, as it is when tables of newer rows (memtable.ts) lie over a storage. A page looks at no more rows of the tables than it is long.
 *
 * A damaged row that another has taken the place of is passed over: to write anew is how it is healed.
 */
import { assert } from "../core/errors.ts";
import type { Storage, StorageCount, StorageKey, StoragePage } from "../core/ports.ts";
import { DamagedRecordError } from "../core/rows/damaged.ts";
import type { KeysWanted, Memtable } from "./memtable.ts";

type Row = StoragePage["rows"][number];

/** For each key above, the storage is asked whether it has it. So many take some milliseconds. */
const COUNTED_ABOVE_MAX = 2_000;

/** Rows below that are read at once, where all before them were replaced. */
const PASSED_MAX = 1_024;

export class Overlaid {
  readonly #below: Storage;
  readonly #tables: readonly Memtable[];
  readonly #hidden: readonly StorageKey[];

  /** `tables`: the first lies above the second, and so on. `hidden` keys of the storage are in no range. */
  constructor(below: Storage, tables: readonly Memtable[], hidden: readonly StorageKey[]) {
    this.#below = below;
    this.#tables = tables;
    this.#hidden = hidden;
  }

  /** `isBack`: the last rows of the range, the very last one first. */
  page(from: StorageKey, to: StorageKey, limit: number, isBack: boolean): StoragePage {
    if (!this.#tables.some((table) => table.mayKnow(from, to)) && !this.#hidden.some((key) => from <= key && key < to))
      return this.#read(from, to, limit, isBack);
    const rows: Row[] = [];
    const above = this.#rowsAbove(from, to, isBack);
    const under = this.#rowsBelow(from, to, isBack, () => limit - rows.length);
    let [high, low] = [above.next().value, limit === 0 ? undefined : under.next().value];
    while (rows.length < limit && (high !== undefined || low !== undefined)) {
      if (low === undefined || (high !== undefined && high.key > low.key === isBack)) {
        rows.push(high!);
        high = above.next().value;
      } else {
        rows.push(low);
        // The row behind the page is only asked for when there is none above: it may be a damaged one.
        low = rows.length < limit ? under.next().value : undefined;
      }
    }
    return { rows, more: high !== undefined || low !== undefined || hasMore(under) };
  }

  /** The count of the storage, which counts by itself, and what the rows above add and take away. */
  count(from: StorageKey, to: StorageKey, limit: number): StorageCount {
    const above: StorageKey[] = [];
    for (const key of this.#keysAbove(from, to, { withRemoved: true })) if (above.push(key) > COUNTED_ABOVE_MAX) break;
    // Where there are too many, the part ends before the first of them that is left out.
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

  /** Each key once. */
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

  /** What the tables hold, without what they remove. */
  *#rowsAbove(from: StorageKey, to: StorageKey, isBack: boolean): Generator<Row, undefined> {
    for (const key of this.#keysAbove(from, to, { isBack })) {
      const value = this.#valueAbove(key);
      if (value !== undefined) yield { key, value };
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

  /** What the storage holds and no table has taken the place of. Throws at a damaged row, when all before it are taken. `wanted`: how many the page lacks. */
  *#rowsBelow(from: StorageKey, to: StorageKey, isBack: boolean, wanted: () => number): Generator<Row, undefined> {
    for (let passed = 0; ;) {
      const { rows, more, damage } = this.#partBelow(from, to, Math.max(1, wanted(), Math.min(passed, PASSED_MAX)), isBack);
      for (const row of rows) {
        if (this.#isAbove(row.key)) passed++;
        else yield row;
      }
      if (damage !== undefined && !this.#isAbove(damage.key)) throw damage;
      if (!more) return undefined;
      const last = damage?.key ?? rows.at(-1)!.key;
      if (isBack) to = last;
      else from = after(last);
    }
  }

  /** Some rows of the range; when one of them is damaged, those before it. */
  #partBelow(from: StorageKey, to: StorageKey, limit: number, isBack: boolean): StoragePage & { readonly damage?: DamagedRecordError } {
    try {
      return this.#read(from, to, limit, isBack);
    } catch (damage) {
      if (!(damage instanceof DamagedRecordError)) throw damage;
      const { rows } = isBack ? this.#read(after(damage.key), to, limit, true) : this.#read(from, damage.key, limit, false);
      return { rows, more: true, damage };
    }
  }

  #read(from: StorageKey, to: StorageKey, limit: number, isBack: boolean): StoragePage {
    if (!isBack) return this.#below.range(from, to, limit);
    assert(this.#below.rangeBack !== undefined, "the storage under a journal can be read from its end");
    return this.#below.rangeBack(from, to, limit);
  }
}

/** A damaged row is a row. */
function hasMore(rows: Generator<Row, undefined>): boolean {
  try {
    return rows.next().value !== undefined;
  } catch (error) {
    if (error instanceof DamagedRecordError) return true;
    throw error;
  }
}

/** The first key behind this one. */
function after(key: StorageKey): StorageKey {
  return `${key}\0`;
}
