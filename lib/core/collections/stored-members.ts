/** Reads the members of one type from a key's entries, in pages that grow as the caller keeps reading. */
import { siblingsIn } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import type { Sibling, Siblings } from "../data/entry.ts";
import { ENTRY, keyFromBytes, keyToBytes, prefixEnd, type EntryKey } from "../data/layout.ts";
import { GROUP_MARK } from "../data/reserved-keys.ts";
import { ConcordError } from "../errors.ts";
import type { CollectionType } from "../interface/collections.ts";
import type { Storage, StorageCount, StorageKey, StoragePage, StorageReader } from "../ports.ts";
import { unlessCleared } from "./derived.ts";
import { memberIn, memberKey } from "./entries.ts";
import { sectionOfTally, talliesOf } from "./groups/members.ts";
import { afterScore, END, SCORE_BYTES, type Ends } from "./ids.ts";
import { CLEARING, decodeClearing, decodeTally, orderPrefix, tallyAt, valueCount, type Summary } from "./rows.ts";
import { ALL_BY_NAME, type Held, type MemberSource, type Span } from "./source.ts";

export type RowReader = StorageReader & { readonly [Name in "rangeBack" | "count"]?: Storage[Name] | undefined };

const PAGE_ROWS_MAX = 512;
const PAGE_BYTES = 1024 * 1024;
/** A collection of this size is read in one page. */
export const SMALL_ROWS = 16;
const SMALL_BYTES = 16 * 1024;
const COUNTED_ROWS = 50_000;

export class StoredMembers implements MemberSource {
  readonly type: CollectionType;
  readonly ends: Ends;
  readonly #reader: RowReader;
  readonly #key: EntryKey;
  readonly #summary: Summary;
  readonly #nowMs: number;
  readonly #prefix: StorageKey;
  readonly #cleared: Context | undefined;
  readonly #hasExpired: ((value: Sibling) => boolean) | undefined;
  #expired: number | undefined;
  #laterCount: number | undefined;

  /** `hasExpired`: set if a deadline has passed that may not cover all values. */
  constructor(
    reader: RowReader,
    key: EntryKey,
    type: CollectionType,
    summary: Summary,
    nowMs: number,
    hasExpired?: (value: Sibling) => boolean,
  ) {
    this.#hasExpired = hasExpired;
    this.type = type;
    this.ends = summary.ends;
    this.#reader = reader;
    this.#key = key;
    this.#summary = summary;
    this.#nowMs = nowMs;
    this.#prefix = ENTRY + memberKey(key, type, "");
    const clearing = summary.isClearing ? reader.get(CLEARING + key) : undefined;
    this.#cleared = clearing && decodeClearing(clearing).seen;
  }

  get count(): number {
    if (this.#hasExpired !== undefined) return (this.#laterCount ??= [...this.walk(ALL_BY_NAME)].length);
    return this.#summary.counts[this.type] - this.expired;
  }

  /** The number of fields that have expired and are still stored. */
  get expired(): number {
    if (this.type !== "hash" || this.#summary.expiring === 0) return 0;
    if (this.#expired !== undefined) return this.#expired;
    const prefix = orderPrefix(this.#key, "hash");
    let expired = 0;
    for (const { key } of rowsIn(this.#reader, prefix, prefix + afterScore(this.#nowMs), false))
      if (this.#cleared === undefined || this.siblingsOf(key.slice(prefix.length + SCORE_BYTES)).length > 0) expired++;
    return (this.#expired = expired);
  }

  siblingsOf(id: string): Siblings {
    return unlessCleared(siblingsIn(this.#reader.get(this.#prefix + keyToBytes(id))), this.#cleared);
  }

  get(id: string): Held | undefined {
    return this.memberOf(id, this.siblingsOf(id));
  }

  memberOf(id: string, siblings: Siblings): Held | undefined {
    const hasExpired = this.#hasExpired;
    return memberIn(this.type, id, hasExpired === undefined ? siblings : siblings.filter((value) => !hasExpired(value)), this.#nowMs);
  }

  *walk(span: Span): Iterable<Held> {
    if (this.#summary.counts[this.type] === 0) return;
    for (const [id, siblings] of this.entries(span)) {
      const member = this.memberOf(id, siblings);
      if (member !== undefined) yield member;
    }
  }

  /** Includes removal marks and expired fields. */
  *entries(span: Span): Iterable<readonly [id: string, siblings: Siblings]> {
    const { prefix, from, to } = this.#rangeOf(span);
    for (const { key, value } of rowsIn(this.#reader, from, to, span.reverse, firstPageRows(this.#summary))) {
      const id = span.by === "name" ? keyFromBytes(key.slice(prefix.length)) : key.slice(prefix.length + SCORE_BYTES);
      const siblings = span.by === "name" ? unlessCleared(siblingsIn(value), this.#cleared) : this.siblingsOf(id);
      if (siblings.length > 0) yield [id, siblings];
    }
  }

  /** Only in a sorted set is every row a member. */
  countIn(span: Span): number | undefined {
    if (this.type !== "zset" || (this.#cleared ?? this.#hasExpired) !== undefined) return undefined;
    const { from, to } = this.#rangeOf(span);
    let total = 0;
    for (let at: StorageKey | undefined = from; at !== undefined && at < to;) {
      const { count, next }: StorageCount = this.#reader.count?.(at, to, COUNTED_ROWS) ?? countByReading(this.#reader, at, to);
      total += count;
      at = next;
    }
    return total;
  }

  /** The rows also count members that are deleted or expired, and still stored. */
  tally(name: string): number {
    if (this.#summary.grouped === 0) return 0;
    if (this.#hasExpired === undefined) {
      if (name === GROUP_MARK) return this.#summary.grouped;
      if (this.#cleared === undefined) return decodeTally(this.#reader.get(tallyAt(this.#key, name)));
    }
    const from = sectionOfTally(name);
    let count = 0;
    for (const member of this.walk({ by: "name", from, to: `${from}\x7f`, reverse: false }))
      if (name === GROUP_MARK || talliesOf(member).includes(name)) count++;
    return count;
  }

  #rangeOf({ by, from, to }: Span): { readonly prefix: StorageKey; readonly from: StorageKey; readonly to: StorageKey } {
    const prefix = by === "name" ? this.#prefix : orderPrefix(this.#key, this.type);
    const rowOf = (bound: string): StorageKey => (bound === END ? prefixEnd(prefix) : prefix + (by === "name" ? keyToBytes(bound) : bound));
    return { prefix, from: rowOf(from), to: rowOf(to) };
  }
}

/** Most walks of a large collection want a member at one end. */
export function firstPageRows(summary: Summary | undefined): number {
  return summary !== undefined && valueCount(summary) <= SMALL_ROWS && summary.bytes <= SMALL_BYTES ? SMALL_ROWS : 1;
}

function countByReading(reader: RowReader, from: StorageKey, to: StorageKey): StorageCount {
  const { rows, more } = reader.range(from, to, PAGE_ROWS_MAX);
  return { count: rows.length, next: more ? `${rows.at(-1)!.key}\0` : undefined };
}

export function* rowsIn(
  reader: RowReader,
  start: StorageKey,
  end: StorageKey,
  reverse: boolean,
  firstRows = 1,
): Iterable<StoragePage["rows"][number]> {
  if (reverse && reader.rangeBack === undefined)
    throw new ConcordError("invalid", "this node's storage does not support reading in reverse");
  for (let from = start, to = end, limit = firstRows; from < to;) {
    const { rows, more } = reverse ? reader.rangeBack!(from, to, limit) : reader.range(from, to, limit);
    // A page's memory may be reused, and members outlive it.
    yield* rows.map(({ key, value }) => ({ key, value: Buffer.from(value) }));
    if (!more) return;
    if (reverse) to = rows.at(-1)!.key;
    else from = `${rows.at(-1)!.key}\0`;
    const bytes = rows.reduce((sum, { value }) => sum + value.length, 1);
    limit = Math.max(1, Math.min(8 * limit, PAGE_ROWS_MAX, Math.floor((PAGE_BYTES * rows.length) / bytes)));
  }
}
