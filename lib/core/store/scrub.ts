/**
 * A scrub reads all stored data, recomputes the store's totals, and finds records that the disk has damaged or lost.
 *
 * It runs in slices while clients keep writing, and reads keys in order. A change to a key that was already read corrects the totals
 * immediately; a change to a later key is seen when the scrub reaches it. The final totals are therefore consistent without a snapshot.
 *
 * The scrub then reads the index, which has one row for each live dot. If the index does not match the entries, each row is looked up: a
 * row without an entry identifies a lost write. scrub-findings.ts evaluates the result.
 */
import { decodeSiblings } from "../data/codec.ts";
import { contentHash, Digest, DotHasher } from "../data/digest.ts";
import { dotKey, dotOfKey, includesDot, type Dot, type DotKey } from "../data/dot.ts";
import { dotsOf, type Sibling, type Siblings } from "../data/entry.ts";
import { hasExpiryRow, storedSweepAt, sweepAt } from "./expiry.ts";
import {
  prefixEnd,
  CONTEXT,
  dotAtEnd,
  ENTRY,
  entryAt,
  EXPIRY,
  INDEX,
  indexAt,
  keyFromBytes,
  keyOfRow,
  MARK,
  META,
  SEVERAL,
  severalAt,
  type EntryKey,
} from "../data/layout.ts";
import { mayConflict } from "../policy/stored.ts";
import { holdsSeveral, concludeScrub, type ScrubEvidence, type ScrubFinding } from "./scrub-findings.ts";
import { Slice } from "../pace.ts";
import type { StorageKey, StorageReader } from "../ports.ts";
import type { Store } from "./store.ts";
import { Tally } from "../data/tally.ts";
import { readPastDamage, valueAt } from "../rows/walk.ts";

/** Rows per slice. The first slice is short, because the code is not yet JIT-compiled. */
const FIRST_ROWS = 32;
const SLICE_ROWS = 512;

/** Approximate number of bytes to read at once. */
const PAGE_BYTES = 256 * 1024;
const PAGE_ROWS_MAX = 128;

export type ScrubStep = { readonly done: false } | { readonly done: true; readonly finding: ScrubFinding };

/** A key range of the storage, with handlers for its rows. */
interface Segment {
  readonly from: StorageKey;
  readonly to: StorageKey;
  row(key: StorageKey, value: Uint8Array): void;
  damaged(key: StorageKey): void;
}

export class Scrub {
  /** What has been read so far. */
  records = 0;
  bytes = 0;
  /** Whether a row of the expiry index lies where another name of this node has put it. That is no damage. */
  hasMisplacedRows = false;
  readonly #store: Store;
  #movesRows: boolean;
  readonly #evidence: ScrubEvidence;
  readonly #hasher: DotHasher;
  readonly #segments: Segment[];
  readonly #entries: Segment;
  readonly #index: Segment;
  #at = 0;
  /** Where to continue in the current segment. */
  #next: StorageKey = ENTRY;
  #pageRows = 16;
  /** The key count before a change to a key that was already read. The store updates its count just after notifying listeners. */
  #keysBefore: number | undefined;
  readonly #stopListening: () => void;

  /** `movesRows`: misplaced rows are moved, so the caller must write the store's changes between the steps. */
  constructor(store: Store, { movesRows = false } = {}) {
    this.#store = store;
    this.#movesRows = movesRows;
    const { digestKey } = store.options;
    this.#hasher = new DotHasher(digestKey);
    this.#evidence = {
      store,
      ...{ tally: new Tally(digestKey), indexRoot: new Digest(), indexCount: 0 },
      ...{ damaged: 0, damagedEntries: new Set(), unindexed: new Map(), unswept: new Map() },
      ...{ damagedIndex: new Map(), orphans: new Map(), rows: new Map(), several: new Set(), problem: undefined },
      ...{ damagedContexts: new Set(), damagedMarks: new Set() },
    };
    this.#entries = this.#segment(
      ENTRY,
      (key, value) => this.#visitEntry(key.slice(ENTRY.length), decodeSiblings(value)),
      (key) => this.#evidence.damagedEntries.add(key.slice(ENTRY.length)),
    );
    this.#index = this.#segment(
      INDEX,
      (key) => this.#countIndex(dotOfKey(dotAtEnd(key)), 1),
      (key) => this.#onDamagedIndex(key),
    );
    this.#segments = [this.#entries, this.#index, ...this.#others()];
    this.#stopListening = store.listenToSiblings((dot, live, key, read) => this.#onChange(dot, live, key, read));
  }

  /** Runs the whole scrub synchronously. */
  runToEnd(): ScrubFinding {
    return this.runWithin(Infinity)!;
  }

  /** Like `runToEnd`, but gives up after about this many bytes. */
  runWithin(bytesMax: number): ScrubFinding | undefined {
    while (this.bytes <= bytesMax) {
      const step = this.step();
      if (step.done) return step.finding;
    }
    this.stop();
    return undefined;
  }

  stop(): void {
    this.#stopListening();
  }

  step(): ScrubStep {
    this.#countKeys();
    let rowsLeft = Math.min(FIRST_ROWS + this.records, SLICE_ROWS);
    const slice = new Slice(this.#store.options.stopwatch);
    while (rowsLeft > 0 && !slice.isOver && this.#evidence.problem === undefined) {
      const segment = this.#segments[this.#at];
      if (segment === undefined) break;
      const { rows, damaged, next } = readPastDamage(this.#store.reader, this.#next, segment.to, Math.min(this.#pageRows, rowsLeft));
      const bytes = rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      if (bytes > 0) this.#pageRows = Math.max(1, Math.min(PAGE_ROWS_MAX, Math.floor((PAGE_BYTES * rows.length) / bytes)));
      const taken = slice.take(rows, ({ key, value }) => {
        segment.row(key, value);
        this.records++;
        this.bytes += key.length + value.length;
      });
      if (taken < rows.length) {
        this.#next = rows[taken]!.key;
        break;
      }
      if (damaged !== undefined) this.#onDamaged(segment, damaged);
      rowsLeft -= rows.length + 1;
      if (next === undefined) this.#begin(this.#at + 1);
      else this.#next = next;
    }
    if (this.#at < this.#segments.length && this.#evidence.problem === undefined) return { done: false };
    this.stop();
    return { done: true, finding: concludeScrub(this.#evidence) };
  }

  #begin(at: number): void {
    if (this.#segments[this.#at] === this.#index && this.#isOrphaned) this.#segments.splice(at, 0, this.#locate());
    this.#at = at;
    this.#next = this.#segments[at]?.from ?? "";
  }

  #segment(prefix: string, row: Segment["row"], damaged: Segment["damaged"], to = prefixEnd(prefix)): Segment {
    return { from: prefix, to, row, damaged };
  }

  #onDamaged(segment: Segment, key: StorageKey): void {
    // The index is read twice, and its damaged rows are counted the first time.
    if (this.#segments.indexOf(segment) !== this.#segments.findIndex(({ from }) => from === segment.from)) return;
    this.#evidence.damaged++;
    segment.damaged(key);
  }

  #visitEntry(key: EntryKey, siblings: Siblings): void {
    const { digestKey } = this.#store.options;
    if (siblings.some((sibling) => contentHash(digestKey, key, sibling.contentType, sibling.value) !== sibling.digest)) {
      this.#evidence.damaged++;
      this.#evidence.damagedEntries.add(key);
      return;
    }
    if (mayConflict(siblings) && !isRow(this.#store.reader, severalAt(key))) this.#evidence.several.add(key);
    this.#evidence.tally.keyCount++;
    for (const sibling of siblings) this.#visitSibling(key, sibling);
  }

  #visitSibling(key: EntryKey, sibling: Sibling): void {
    const { store, unindexed, tally } = this.#evidence;
    const { incarnation, counter } = sibling.dot;
    if (!store.context.has(sibling.dot)) this.#evidence.problem ??= `the context does not know a live dot of "${keyFromBytes(key)}"`;
    const row = valueAt(store.reader, indexAt(incarnation, counter));
    if (row === undefined || row === "damaged" || keyOfRow(row) !== key)
      unindexed.set(dotKey(incarnation, counter), { dot: sibling.dot, key });
    if (hasExpiryRow(sibling)) this.#visitExpiry(key, sibling);
    tally.add(sibling.dot, sibling.digest);
  }

  #visitExpiry(key: EntryKey, sibling: Sibling): void {
    const { store, unswept } = this.#evidence;
    const expected = sweepAt(sibling, store.options.name);
    if (isRow(store.reader, expected)) return;
    const at = storedSweepAt(store.reader, sibling, store.options.name);
    if (!isRow(store.reader, at)) {
      unswept.set(dotKey(sibling.dot.incarnation, sibling.dot.counter), { at, key });
      return;
    }
    this.hasMisplacedRows = true;
    // Where it lies, the value would be removed an hour early or late.
    this.#movesRows &&= store.moveExpiryRow(key, at, expected);
  }

  #countIndex(dot: Dot, sign: 1 | -1): void {
    this.#hasher.hash(dot.incarnation, dot.counter);
    if (sign === 1) this.#evidence.indexRoot.addDot(this.#hasher);
    else this.#evidence.indexRoot.subtractDot(this.#hasher);
    this.#evidence.indexCount += sign;
  }

  #onDamagedIndex(at: StorageKey): void {
    const dot = dotAtEnd(at);
    if (at.length === INDEX.length + 12 && !this.#evidence.unindexed.has(dot)) this.#evidence.damagedIndex.set(dot, dotOfKey(dot));
    if (!this.#evidence.unindexed.has(dot)) this.#evidence.rows.set(at, undefined);
  }

  /** Whether some rows of the index have no entry. */
  get #isOrphaned(): boolean {
    const { damagedEntries, tally, unindexed, indexRoot, indexCount } = this.#evidence;
    if (damagedEntries.size > 0 || tally.count !== indexCount + unindexed.size) return true;
    const expected = tally.dotRoot.clone();
    for (const { dot } of unindexed.values()) {
      this.#hasher.hash(dot.incarnation, dot.counter);
      expected.subtractDot(this.#hasher);
    }
    return !expected.equals(indexRoot);
  }

  /** A second pass over the index, which looks up the entry of each row. */
  #locate(): Segment {
    const { damagedEntries, orphans, store } = this.#evidence;
    return this.#segment(
      INDEX,
      (at, value) => {
        const key = keyOfRow(value);
        const dot = dotOfKey(dotAtEnd(at));
        const record = damagedEntries.has(key) ? undefined : valueAt(store.reader, entryAt(key));
        // The record is stored under a damaged key. Its true key reads as damaged until the fix removes both.
        if (record === "damaged") damagedEntries.add(key);
        if (record !== undefined && record !== "damaged" && includesDot(dotsOf(decodeSiblings(record)), dot)) return;
        orphans.set(dotAtEnd(at), { dot, key });
      },
      () => undefined,
    );
  }

  /** The segments other than the entries and the index. */
  #others(): Segment[] {
    const { rows, damagedMarks, damagedContexts, orphans, damagedIndex } = this.#evidence;
    const ignore = (): void => undefined;
    const remove = (key: StorageKey): void => {
      rows.set(key, undefined);
    };
    const isLost = (dot: DotKey): boolean => orphans.has(dot) || damagedIndex.has(dot);
    return [
      this.#segment(EXPIRY, (key) => isLost(dotAtEnd(key)) && remove(key), remove),
      this.#segment(
        SEVERAL,
        (at) => this.#visitSeveral(at),
        (at) => {
          this.#evidence.several.add(at.slice(SEVERAL.length));
        },
      ),
      this.#segment(CONTEXT, ignore, (key) => {
        damagedContexts.add(key);
      }),
      this.#segment(MARK, ignore, (key) => {
        damagedMarks.add(key.slice(MARK.length));
      }),
      this.#segment(META, ignore, ignore, META + "\0"),
      // A row whose key is damaged can be in any range.
      ...GAPS.map(([from, to]) => this.#segment(from, ignore, remove, to)),
    ];
  }

  #visitSeveral(at: StorageKey): void {
    const key = at.slice(SEVERAL.length);
    if (this.#evidence.damagedEntries.has(key) || !holdsSeveral(this.#store.reader, key)) this.#evidence.several.add(key);
  }

  #onChange(dot: Dot, live: boolean, key: EntryKey, read: (() => Sibling) | undefined): void {
    this.#countKeys();
    const { unindexed, unswept, tally } = this.#evidence;
    const id = dotKey(dot.incarnation, dot.counter);
    if (!live) {
      unindexed.delete(id);
      unswept.delete(id);
    }
    if (read === undefined) return;
    if (this.#isPast(this.#entries, entryAt(key))) {
      this.#keysBefore = this.#store.keyCount;
      if (live) tally.add(dot, read().digest);
      else tally.subtract(dot, read().digest);
    }
    if (this.#isPast(this.#index, INDEX + id)) this.#countIndex(dot, live ? 1 : -1);
  }

  #isPast(segment: Segment, key: StorageKey): boolean {
    const at = this.#segments.indexOf(segment);
    return at < this.#at || (at === this.#at && key < this.#next);
  }

  /** The store updates its key count after notifying listeners, so the difference is applied afterwards. */
  #countKeys(): void {
    if (this.#keysBefore !== undefined) this.#evidence.tally.keyCount += this.#store.keyCount - this.#keysBefore;
    this.#keysBefore = undefined;
  }
}

function isRow(reader: StorageReader, at: StorageKey): boolean {
  const value = valueAt(reader, at);
  return value !== undefined && value !== "damaged";
}

/** The ranges between the known prefixes. */
const GAPS = [
  ["\0", CONTEXT],
  [prefixEnd(CONTEXT), ENTRY],
  [prefixEnd(ENTRY), INDEX],
  [prefixEnd(INDEX), META],
  [`${META}\0`, MARK],
  [prefixEnd(MARK), SEVERAL],
  [prefixEnd(SEVERAL), EXPIRY],
  [prefixEnd(EXPIRY), "\xff\xff"],
] as const;
