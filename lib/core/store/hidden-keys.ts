/**
 * The keys whose values or members have all expired, and are still stored. Their removal waits for a proof, so the counts must leave them out.
 *
 * The set describes the durable rows, as the counts do. It is bounded, and further keys count until they are removed.
 */
import type { DerivedRows } from "../collections/derived.ts";
import { SCORE_BYTES, scoreChars } from "../collections/ids.ts";
import { DUE, LISTED, type Summary } from "../collections/rows.ts";
import type { KeyState } from "../collections/state.ts";
import { isExpired, type Siblings } from "../data/entry.ts";
import { ENTRY, EXPIRY, expiryAfter, keyOfRow, type EntryKey } from "../data/layout.ts";
import { isMemberKey, ownerOf } from "../data/reserved-keys.ts";
import type { StorageKey, StorageReader } from "../ports.ts";
import { DamagedRecordError } from "../rows/damaged.ts";
import { readPastDamage, type Row } from "../rows/walk.ts";
import { SWEEP_FOREIGN_AFTER_MS } from "./expiry.ts";

/** About 25 MB. */
export const HIDDEN_KEYS_MAX = 250_000;

const PAGE_ROWS = 256;

/** An index of deadlines: where its rows after a time begin, and which key a row is about. */
interface DeadlineIndex {
  readonly start: StorageKey;
  readonly after: (ms: number) => StorageKey;
  readonly keyOf: (row: Row) => EntryKey;
}

const INDEXES: readonly DeadlineIndex[] = [
  { start: EXPIRY, after: expiryAfter, keyOf: ({ value }) => ownerOf(keyOfRow(value)) },
  { start: DUE, after: (ms) => DUE + scoreChars(ms + 1), keyOf: ({ key }) => key.slice(DUE.length + SCORE_BYTES) },
];

/** What this class reads of the store. */
interface Keys {
  readonly reader: StorageReader;
  readonly collections: DerivedRows;
  read(key: EntryKey): Siblings;
  stateOf(key: EntryKey, nowMs: number): KeyState;
}

export class HiddenKeys {
  readonly #store: Keys;
  readonly #max: number;
  readonly #keys = new Set<EntryKey>();
  /** Whether keys are hidden after the pending batch, and after the one in flight. */
  #pending = new Map<EntryKey, boolean>();
  #written = new Map<EntryKey, boolean>();
  /** Collections that may have become hidden or visible in the pending batch. A batch changes one many times, so they are examined last. */
  readonly #unexamined = new Set<EntryKey>();
  #nowMs = 0;
  /** The first unread row, by the index and the delay with which rows lie in it. */
  readonly #cursors = new Map<string, StorageKey>();

  constructor(store: Keys, max: number) {
    this.#store = store;
    this.#max = max;
  }

  get size(): number {
    return this.#keys.size;
  }

  /** Within this range of entry rows. */
  countWithin(from: StorageKey, to: StorageKey, isCounted: (key: EntryKey) => boolean): number {
    const [first, end] = [from.slice(ENTRY.length), to.startsWith(ENTRY) ? to.slice(ENTRY.length) : undefined];
    let count = 0;
    for (const key of this.#keys) if (key >= first && (end === undefined || key < end) && isCounted(key)) count++;
    return count;
  }

  /** Reads a page of the deadlines that have passed since the last call. Returns true if more are left. */
  advance(nowMs: number): boolean {
    // A later time had hidden keys that show again.
    if (nowMs < this.#nowMs - 1_000) this.clear();
    this.#nowMs = Math.max(nowMs, this.#nowMs);
    return INDEXES.flatMap((index) => [0, SWEEP_FOREIGN_AFTER_MS].map((delayMs) => this.#readPage(index, delayMs))).includes(true);
  }

  #readPage({ start, after, keyOf }: DeadlineIndex, delayMs: number): boolean {
    const { reader, collections } = this.#store;
    if (start === DUE && !collections.isUsed) return false;
    const end = after(this.#nowMs + delayMs);
    const { rows, next } = readPastDamage(reader, this.#cursors.get(start + delayMs) ?? start, end, PAGE_ROWS);
    this.#cursors.set(start + delayMs, next ?? end);
    for (const key of new Set(rows.map(keyOf))) if (this.#keys.size < this.#max && this.#isHidden(key)) this.#keys.add(key);
    return next !== undefined;
  }

  /** Damage is left to the scrub. */
  #isHidden(key: EntryKey): boolean {
    const store = this.#store;
    try {
      if (!store.collections.has(key)) return this.#haveAllExpired(store.read(key));
      const state = store.stateOf(key, this.#nowMs);
      const isCounted = state.own.length > 0 || store.reader.get(LISTED + key) !== undefined;
      return isCounted && !state.exists;
    } catch (error) {
      if (error instanceof DamagedRecordError) return false;
      throw error;
    }
  }

  #haveAllExpired(siblings: Siblings): boolean {
    return siblings.length > 0 && siblings.every((sibling) => isExpired(sibling, this.#nowMs));
  }

  #isTracked(key: EntryKey): boolean {
    return this.#keys.has(key) || this.#pending.has(key) || this.#written.has(key);
  }

  /** A write may come up to a tick after `advance`. Examining its collection at that earlier time would count its expired fields anew. */
  onWrite(nowMs: number): void {
    this.#nowMs = Math.max(nowMs, this.#nowMs);
  }

  onChange(key: EntryKey, after: Siblings): void {
    if (isMemberKey(key)) return;
    const isHidden = this.#haveAllExpired(after);
    if (!isHidden && !this.#isTracked(key)) return;
    if (this.#store.collections.has(key)) this.#unexamined.add(key);
    else this.#pending.set(key, isHidden);
  }

  /** Call this when a collection's summary has changed. */
  onSummary(key: EntryKey, summary: Summary): void {
    const { expiresAtMs = 0 } = summary.deadline ?? {};
    const mayBeHidden = summary.expiring > 0 || (expiresAtMs !== 0 && expiresAtMs <= this.#nowMs);
    if (mayBeHidden || this.#isTracked(key)) this.#unexamined.add(key);
  }

  onWritten(): void {
    for (const key of this.#unexamined) this.#pending.set(key, this.#isHidden(key));
    this.#unexamined.clear();
    this.#written = this.#pending;
    this.#pending = new Map();
  }

  onDurable(): void {
    for (const [key, isHidden] of this.#written)
      if (!isHidden) this.#keys.delete(key);
      else if (this.#keys.size < this.#max) this.#keys.add(key);
    this.#written.clear();
  }

  /** The next calls of `advance` find the keys again. */
  clear(): void {
    this.#keys.clear();
    this.#cursors.clear();
    this.#nowMs = 0;
  }
}
