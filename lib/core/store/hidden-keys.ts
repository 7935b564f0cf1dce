/**
 * The keys whose values have all expired, and are still stored. Their removal waits for a proof, so the counts must leave them out.
 *
 * The set describes the durable rows, as the counts do. It is bounded, and further keys count until they are removed.
 */
import { siblingsIn } from "../data/codec.ts";
import { isExpired, type Siblings } from "../data/entry.ts";
import { ENTRY, entryAt, EXPIRY, expiryAfter, keyOfRow, type EntryKey } from "../data/layout.ts";
import { isMemberKey, ownerOf } from "../data/reserved-keys.ts";
import type { StorageKey, StorageReader } from "../ports.ts";
import { readPastDamage, valueAt } from "../rows/walk.ts";
import { SWEEP_FOREIGN_AFTER_MS } from "./expiry.ts";

/** About 25 MB. */
export const HIDDEN_KEYS_MAX = 250_000;

const PAGE_ROWS = 256;

export class HiddenKeys {
  readonly #reader: StorageReader;
  readonly #hasMembers: (key: EntryKey) => boolean;
  readonly #max: number;
  readonly #keys = new Set<EntryKey>();
  /** Whether keys are hidden after the pending batch, and after the one in flight. */
  #pending = new Map<EntryKey, boolean>();
  #written = new Map<EntryKey, boolean>();
  #nowMs = 0;
  /** The first unread row of the expiry index, by the delay with which rows lie in it. */
  readonly #cursors = new Map<number, StorageKey>();

  constructor(reader: StorageReader, hasMembers: (key: EntryKey) => boolean, max: number) {
    this.#reader = reader;
    this.#hasMembers = hasMembers;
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
    return [0, SWEEP_FOREIGN_AFTER_MS].map((delayMs) => this.#readPage(delayMs)).includes(true);
  }

  #readPage(delayMs: number): boolean {
    const end = expiryAfter(this.#nowMs + delayMs);
    const { rows, next } = readPastDamage(this.#reader, this.#cursors.get(delayMs) ?? EXPIRY, end, PAGE_ROWS);
    this.#cursors.set(delayMs, next ?? end);
    for (const key of rows.map(({ value }) => keyOfRow(value))) {
      const record = isMemberKey(key) || this.#keys.size >= this.#max ? undefined : valueAt(this.#reader, entryAt(key));
      if (record !== "damaged" && this.#isHidden(key, siblingsIn(record))) this.#keys.add(key);
    }
    return next !== undefined;
  }

  #isHidden(key: EntryKey, siblings: Siblings): boolean {
    return siblings.length > 0 && siblings.every((sibling) => isExpired(sibling, this.#nowMs)) && !this.#hasMembers(key);
  }

  onChange(entryKey: EntryKey, after: Siblings): void {
    const key = ownerOf(entryKey);
    const isHidden = key === entryKey && this.#isHidden(key, after);
    if (isHidden || this.#keys.has(key) || this.#pending.has(key) || this.#written.has(key)) this.#pending.set(key, isHidden);
  }

  onWritten(): void {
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
