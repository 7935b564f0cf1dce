/**
 * Rows that lie over those of another storage: what the journal holds and the tree does not yet.
 *
 * Some fifty thousand rows, and more only while the tree is slow. Rows whose keys begin with the same character are of one kind. Keys of a kind are put in
 * order when somebody asks for a range of it, because most writes are followed by another write, and most kinds are never listed; those that come later are
 * merged into that order. A page looks at no more of them than it is long.
 */
import { firstAtOrAfter } from "../core/data/bytes.ts";
import { DamagedRecordError } from "../core/rows/damaged.ts";
import type { StorageKey, StoragePage, StorageReader } from "../core/ports.ts";
import type { RowPack } from "../core/rows/row-pack.ts";
import { NO_ROW, RowTable } from "../core/rows/row-table.ts";

type Row = StoragePage["rows"][number];

/** After so many rows of any kind the new keys are put in order: that takes a millisecond or two. */
const ORDERED_ROWS = 8_000;

const KINDS = 256;

/** The keys of one kind in order, as far as the table had come: up to this place, and so many rows. */
interface Order {
  readonly keys: readonly StorageKey[];
  readonly end: number;
  readonly rows: number;
}

export class Memtable {
  readonly table = new RowTable();
  /** By the first byte of the keys: where in the table the last batch with a row of that kind ends; 0 when there is none. */
  readonly #ends = new Int32Array(KINDS);
  readonly #orders = new Map<number, Order>();

  get size(): number {
    return this.table.size;
  }

  /** Null when the key is removed, undefined when the table does not know of it. */
  get(key: StorageKey): Uint8Array | null | undefined {
    return this.table.get(key);
  }

  /** Whether it holds the key or removes it. No value is copied for that. */
  knows(key: StorageKey): boolean {
    return this.table.find(key) !== NO_ROW;
  }

  apply(batch: RowPack): void {
    this.table.setAll(batch);
    const { end } = this.table.rows;
    for (let row = 0; row < batch.end; row = batch.after(row)) this.#ends[batch.kindOf(row)] = end;
  }

  clear(): void {
    this.table.clear();
    this.#ends.fill(0);
    this.#orders.clear();
  }

  /** So that not all of it is left for the moment when the order is needed again. */
  orderSome(): void {
    for (const [kind, { rows }] of this.#orders) if (this.table.rows.length - rows >= ORDERED_ROWS) this.#keysOf(kind);
  }

  /** All keys from `from` to before `to` in order, removed ones too, and perhaps others of their kinds. */
  keys(from: StorageKey, to: StorageKey): readonly StorageKey[] {
    const lists: (readonly StorageKey[])[] = [];
    // A range mostly ends with the first letter of the next kind, of which it holds nothing then.
    const end = to === "" ? 0 : Math.min(KINDS, to.charCodeAt(0) + (to.length > 1 ? 1 : 0));
    for (let kind = from === "" ? 0 : from.charCodeAt(0); kind < end; kind++) if (this.#ends[kind] !== 0) lists.push(this.#keysOf(kind));
    return lists.length === 1 ? lists[0]! : lists.flat();
  }

  /** In order. What is in order already is only gone through. */
  #keysOf(kind: number): readonly StorageKey[] {
    const { keys: before = [], end = 0 } = this.#orders.get(kind) ?? {};
    if (end >= this.#ends[kind]!) return before;
    const added = this.table.keys(end, kind).sort();
    const keys = added.length === 0 ? before : before.concat(added).sort();
    this.#orders.set(kind, { keys, end: this.table.rows.end, rows: this.table.rows.length });
    return keys;
  }
}

/** A page of the range as it is when the tables, the first above the second and so on, lie over the storage; `hidden` keys are in none. */
export function overlaidPage(
  below: StorageReader,
  tables: readonly Memtable[],
  hidden: readonly StorageKey[],
  from: StorageKey,
  to: StorageKey,
  limit: number,
): StoragePage {
  const above = new KeysInOrder([...tables.map((table) => table.keys(from, to)), hidden], from, to);
  if (above.next === undefined) return below.range(from, to, limit);
  const isAbove = (key: StorageKey): boolean => hidden.includes(key) || tables.some((table) => table.knows(key));
  const valueAbove = (key: StorageKey): Uint8Array | undefined => {
    for (const table of tables) {
      const value = table.get(key);
      if (value !== undefined) return value ?? undefined;
    }
    return undefined;
  };
  const rows: Row[] = [];
  /** The key above that was taken last, or that is removed or hidden. */
  let passed: StorageKey | undefined;
  /** One row more than fits is enough to tell that there are more. */
  const takeUpTo = (last: StorageKey | undefined): void => {
    for (; above.next !== undefined && rows.length <= limit && (last === undefined || above.next <= last); above.advance()) {
      passed = above.next;
      const value = valueAbove(above.next);
      if (value !== undefined) rows.push({ key: above.next, value });
    }
  };
  let part: Part = { rows: [], rest: from };
  while (part.rest !== undefined && rows.length < limit) {
    part = partBelow(below, isAbove, part.rest, to, limit - rows.length);
    for (const row of part.rows) {
      takeUpTo(row.key);
      if (passed !== row.key) rows.push(row);
    }
    if (part.rest === undefined) takeUpTo(undefined);
  }
  if (rows.length > limit) return { rows: rows.slice(0, limit), more: true };
  if (part.rest === undefined) return { rows, more: false };
  for (; above.next !== undefined; above.advance()) if (valueAbove(above.next) !== undefined) return { rows, more: true };
  return { rows, more: hasRowBesides(below, isAbove, part.rest, to) };
}

/** The keys of several lists, each in order, as one list in which each key stands once; of it the part from `from` to before `to`. */
class KeysInOrder {
  /** Undefined behind the last. */
  next: StorageKey | undefined;
  readonly #lists: readonly { readonly keys: readonly StorageKey[]; at: number }[];
  readonly #to: StorageKey;

  constructor(lists: readonly (readonly StorageKey[])[], from: StorageKey, to: StorageKey) {
    this.#lists = lists.map((keys) => ({ keys, at: firstAtOrAfter(keys, from) }));
    this.#to = to;
    this.#find();
  }

  advance(): void {
    for (const list of this.#lists) if (list.keys[list.at] === this.next) list.at++;
    this.#find();
  }

  #find(): void {
    this.next = undefined;
    for (const { keys, at } of this.#lists) {
      const key = keys[at];
      if (key !== undefined && key < this.#to && (this.next === undefined || key < this.next)) this.next = key;
    }
  }
}

interface Part {
  readonly rows: readonly Row[];
  /** From where on the range goes on; undefined at its end. */
  readonly rest: StorageKey | undefined;
}

/** Some rows of the range. A damaged one that another has taken the place of is passed over: to write anew is how it is healed. */
function partBelow(below: StorageReader, isAbove: (key: StorageKey) => boolean, from: StorageKey, to: StorageKey, limit: number): Part {
  try {
    const { rows, more } = below.range(from, to, limit);
    const last = rows.at(-1);
    return { rows, rest: more && last !== undefined ? after(last.key) : undefined };
  } catch (error) {
    if (!(error instanceof DamagedRecordError) || !isAbove(error.key)) throw error;
    // It is the first damaged one of at most as many rows as may be.
    return { rows: below.range(from, error.key, limit).rows, rest: after(error.key) };
  }
}

/** Whether the range holds a row below that no key above takes the place of; a damaged one is a row. */
function hasRowBesides(below: StorageReader, isAbove: (key: StorageKey) => boolean, from: StorageKey, to: StorageKey): boolean {
  try {
    for (let rest: StorageKey | undefined = from; rest !== undefined;) {
      const part: Part = partBelow(below, isAbove, rest, to, 1);
      if (part.rows.some(({ key }) => !isAbove(key))) return true;
      rest = part.rest;
    }
    return false;
  } catch (error) {
    if (error instanceof DamagedRecordError) return true;
    throw error;
  }
}

/** The first key behind this one. */
function after(key: StorageKey): StorageKey {
  return `${key}\0`;
}
