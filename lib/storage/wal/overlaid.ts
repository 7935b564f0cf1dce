/**
 * Pages and counts of a range, as it is when tables of newer rows (memtable.ts) lie over a storage. A page looks at little beyond its last row.
 *
 * A damaged row that another has taken the place of is passed over: to write anew is how it is healed.
 */
import { assert } from "../../core/errors.ts";
import type { Storage, StorageCount, StorageKey, StoragePage } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { KeysWanted, Memtable } from "./memtable.ts";

type Row = StoragePage["rows"][number];

/** For each key above, the storage is asked whether it has it. So many take some milliseconds. */
const COUNTED_ABOVE_MAX = 2_000;

const STEP_ROWS_MAX = 1_024;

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
    for (const row of this.#rows(from, to, isBack, () => limit + 1 - rows.length)) {
      // A damaged row is a row.
      if (rows.length === limit) return { rows, more: true };
      if (row instanceof DamagedRecordError) throw row;
      rows.push(row);
    }
    return { rows, more: false };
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

  /** Both sides go on in step, so that neither is searched beyond the end of the page. `wanted`: how many rows are still asked for. */
  *#rows(from: StorageKey, to: StorageKey, isBack: boolean, wanted: () => number): Generator<Row | DamagedRecordError, undefined> {
    const above = this.#keysAbove(from, to, { isBack });
    const under = this.#rowsBelow(from, to, isBack, wanted);
    for (let high = above.next().value, low = under.next().value; high !== undefined || low !== undefined;) {
      if (low === undefined || (high !== undefined && (isBack ? high >= low.key : high <= low.key))) {
        const value = this.#valueAbove(high!);
        if (value !== undefined) yield { key: high!, value };
        high = above.next().value;
      } else {
        if (!this.#isAbove(low.key)) yield low;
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

  /** What the storage holds, damaged rows too. The more of them turn out to be removed above, the more are read at once. */
  *#rowsBelow(from: StorageKey, to: StorageKey, isBack: boolean, wanted: () => number): Generator<Row | DamagedRecordError, undefined> {
    for (let step = 1; ; step = Math.min(2 * step, STEP_ROWS_MAX)) {
      const { rows, more, damage } = this.#partBelow(from, to, Math.max(step, wanted()), isBack);
      yield* rows;
      if (damage !== undefined) yield damage;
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

/** The first key behind this one. */
function after(key: StorageKey): StorageKey {
  return `${key}\0`;
}
