/**
 * Keys whose value the disk has damaged, until the value is here again.
 *
 * The damaged record is removed, and the node forgets that it has ever seen the lost writes. Then the next repair brings them back from a
 * peer, like anything that is new. If the node remembered them, they would look deleted, and the peers would delete their own copies.
 *
 * Until then the key must not look empty. A mark in the storage says that its value is missing, and clients who ask for it are refused.
 * The mark goes when the key holds something again, or when the peers tell that the value was deleted meanwhile.
 *
 * A client may write such a key. The new value then stands beside the lost one, which the client cannot have seen. A deletion, in
 * contrast, is meant for the lost value, and names it.
 *
 * The node also takes a new identity, so that it never uses the name of a lost write again.
 */
import type { ScrubFix } from "./change.ts";
import type { Context } from "../data/context.ts";
import type { Dot, Incarnation } from "../data/dot.ts";
import { ConcordError } from "../errors.ts";
import { prefixEnd, entryAt, MARK, markAt, keyFromBytes, type EntryKey } from "../data/layout.ts";
import { decodeMark, encodeMark, joinMarks, readMark, type Mark } from "../rows/mark.ts";
import type { Overlay } from "../rows/overlay.ts";
import type { StorageKey, StorageReader } from "../ports.ts";
import { readPastDamage, valueAt } from "../rows/walk.ts";

/** So many marks are checked at a time, which takes less than a millisecond. */
const SOME = 128;

/** So many keys are named in the status. */
const NAMED_MAX = 20;

const PAGE_ROWS = 1024;

export class Quarantine {
  readonly #overlay: Overlay;
  readonly #context: Context;
  readonly #onMarksGone: () => void;
  /** How many keys wait for their value. */
  #size: number;
  /** How many have got it back, or turned out to be deleted, since the store was opened. */
  #healed = 0;
  /** There are marks, or there were some since the store was opened. */
  #isUsed: boolean;
  /** Keys whose lost value turned out to be deleted. */
  #deleted: EntryKey[] = [];
  /** Where the next check goes on. */
  #next: StorageKey = MARK;

  /** `onMarksGone`: called when marks were removed without a write, so that this is stored too. */
  constructor(overlay: Overlay, context: Context, onMarksGone: () => void) {
    this.#overlay = overlay;
    this.#context = context;
    this.#onMarksGone = onMarksGone;
    this.#size = countMarks(overlay);
    this.#isUsed = this.#size > 0;
  }

  get size(): number {
    return this.#size;
  }

  get healed(): number {
    return this.#healed;
  }

  get isUsed(): boolean {
    return this.#isUsed;
  }

  /** The writes that the key has lost. Empty if there are none, or if nobody can tell which. */
  lostDots(key: EntryKey): readonly Dot[] {
    const mark = this.#size === 0 ? undefined : readMark(this.#overlay, markAt(key));
    return mark?.isCertain === true ? mark.dots : [];
  }

  /** Whether the key waits for its lost value. */
  isWaiting(key: EntryKey): boolean {
    return this.#size > 0 && valueAt(this.#overlay, markAt(key)) !== undefined && this.#overlay.get(entryAt(key)) === undefined;
  }

  /** Throws `damaged` if the key waits: its value has to be known for this. */
  checkKnown(key: EntryKey): void {
    if (!this.isWaiting(key)) return;
    throw new ConcordError("damaged", `${waiting(key)}; ask another node, or write it anew without a condition`);
  }

  /** Throws `damaged` for a deletion if nobody can tell which value was lost. */
  checkRemove(key: EntryKey): void {
    if (!this.isWaiting(key) || this.lostDots(key).length > 0) return;
    throw new ConcordError("damaged", `${waiting(key)}; nobody can tell which value to delete: write it anew, then delete it`);
  }

  /** Puts right what a scrub has found. Returns the writers of lost writes, whose part of the context has changed. */
  applyFix({ rows, lost, marks }: ScrubFix): ReadonlySet<Incarnation> {
    for (const { key, value } of rows) this.#overlay.set(key, value);
    const changed = new Set<Incarnation>();
    for (const { dot } of lost) if (this.#context.remove(dot)) changed.add(dot.incarnation);
    for (const [key, mark] of marks) this.#add(key, mark);
    return changed;
  }

  #add(key: EntryKey, mark: Mark): void {
    const known = readMark(this.#overlay, markAt(key));
    this.#overlay.set(markAt(key), encodeMark(joinMarks(known, mark)));
    if (known === undefined) this.#size++;
    this.#isUsed = true;
  }

  /** The key was written, merged or deleted. */
  onChange(key: EntryKey, holdsSomething: boolean): void {
    if (this.#size === 0) return;
    const mark = readMark(this.#overlay, markAt(key));
    if (mark !== undefined && (holdsSomething || this.#areSeen(mark))) this.#remove(key, holdsSomething);
  }

  /** Checks some of the marks. A key does not wait any more if it holds something, or if its lost writes count as seen again. */
  reviewSome(): void {
    if (this.#size === 0) return;
    const before = this.#size;
    const { rows, next } = readPastDamage(this.#overlay, this.#next, prefixEnd(MARK), SOME);
    for (const { key, value } of rows) {
      const of = key.slice(MARK.length);
      const holdsSomething = valueAt(this.#overlay, entryAt(of)) !== undefined;
      if (holdsSomething || this.#areSeen(decodeMark(value))) this.#remove(of, holdsSomething);
    }
    this.#next = next ?? MARK;
    if (this.#size < before) this.#onMarksGone();
  }

  /** Returns keys whose lost value turned out to be deleted since the last call. */
  takeDeleted(): EntryKey[] {
    const deleted = this.#deleted;
    this.#deleted = [];
    return deleted.filter((key) => valueAt(this.#overlay, entryAt(key)) === undefined);
  }

  /** Some of the keys that wait, for the status. */
  someKeys(): string[] {
    if (this.#size === 0) return [];
    const { rows } = readPastDamage(this.#overlay, MARK, prefixEnd(MARK), NAMED_MAX);
    return rows.map(({ key }) => keyFromBytes(key.slice(MARK.length)));
  }

  #areSeen({ dots }: Mark): boolean {
    return dots.length > 0 && dots.every((dot) => this.#context.has(dot));
  }

  #remove(key: EntryKey, holdsSomething: boolean): void {
    this.#overlay.set(markAt(key), undefined);
    if (!holdsSomething) this.#deleted.push(key);
    this.#size--;
    this.#healed++;
  }
}

/** Throws `damaged` if the key waits. Looks at what is safely stored, as all readers do. */
export function refuseIfWaiting(storage: StorageReader, key: EntryKey): void {
  if (valueAt(storage, markAt(key)) !== undefined) {
    throw new ConcordError("damaged", `${waiting(key)}; ask another node, or write it anew`);
  }
}

function waiting(key: EntryKey): string {
  return `the value of ${JSON.stringify(keyFromBytes(key))} was damaged on this node's disk and waits for a peer that has it`;
}

function countMarks(reader: StorageReader): number {
  let count = 0;
  for (let from: StorageKey | undefined = MARK; from !== undefined;) {
    const { rows, damaged, next } = readPastDamage(reader, from, prefixEnd(MARK), PAGE_ROWS);
    count += rows.length + (damaged === undefined ? 0 : 1);
    from = next;
  }
  return count;
}
