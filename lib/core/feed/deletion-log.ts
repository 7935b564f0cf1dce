/**
 * The stored names of deleted keys, by the dots of their deletions. Only a cluster that has served a feed keeps them.
 *
 *   g <dot>   whether the dot is a deletion's own, and the key
 *   ff        the dots whose deletions may have no row
 *   fo        the dots that are forgotten next
 *   fn        the rows since then, and where the removal of forgotten rows goes on
 *
 * Each time that half of `max` rows have been added, the dots from before the previous such time are forgotten. Later deletions remove their
 * rows. All rows are local, and safe to lose together with `ff`.
 */
import { ByteReader, ByteWriter, charsOfBytes } from "../data/bytes.ts";
import { readStoredContext, writeContext } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import { dotKey, dotOfKey, type Incarnation } from "../data/dot.ts";
import { DELETED, dotAtEnd, FEED, FORGOTTEN, prefixEnd } from "../data/layout.ts";
import type { StorageKey, StorageReader } from "../ports.ts";
import type { Overlay } from "../rows/overlay.ts";
import { readPastDamage, valueAt } from "../rows/walk.ts";
import type { DeletionNames, RecentDeletion, RecentDeletions } from "../store/recent.ts";

const OLDER = `${FEED}o`;
const COUNT = `${FEED}n`;

/** With more gaps among the forgotten dots, the dots in the gaps are forgotten too. */
const GAPS_MAX = 1_024;

/** For each new row, so many are examined for removal. The removal then ends before the next dots are forgotten. */
const EXAMINED_PER_ROW = 4;

const ROW_OVERHEAD_BYTES = 64;

export class DeletionLog implements DeletionNames {
  readonly #rows: Overlay;
  readonly #seen: Context;
  readonly #max: number;
  #forgotten: Context;
  #older: Context;
  #added = 0;
  /** Undefined once the rows of all forgotten dots are removed. */
  #sweepFrom: StorageKey | undefined = DELETED;
  #addedInBatch = 0;
  #areContextsSaved = true;

  /** `seen`: the store's context. */
  constructor(rows: Overlay, seen: Context, max: number) {
    this.#rows = rows;
    this.#seen = seen;
    this.#max = max;
    const [forgotten, older, count] = [FORGOTTEN, OLDER, COUNT].map((at) => readerAt(rows, at));
    this.#forgotten = forgotten === undefined ? seen.upperBound() : readStoredContext(forgotten);
    this.#older = older === undefined ? seen.upperBound() : readStoredContext(older);
    this.#areContextsSaved = forgotten !== undefined && older !== undefined;
    if (count === undefined) return;
    this.#added = count.uint32();
    this.#sweepFrom = count.fixedChars(count.left) || undefined;
  }

  /** Begins with the deletions that the store remembers. */
  adopt(recent: RecentDeletions): void {
    this.#forgotten = recent.forgotten.clone();
    this.#limitGaps();
    for (const deletion of recent) this.add(deletion);
  }

  add({ dot, key, isOwnDot }: RecentDeletion): void {
    // A full disk must still accept deletions.
    if (!this.#rows.hasSpace(ROW_OVERHEAD_BYTES + key.length)) {
      this.#forgotten.addRange(dot.incarnation, 1, dot.counter);
      this.#areContextsSaved = false;
      return;
    }
    this.#rows.set(DELETED + dotKey(dot.incarnation, dot.counter), (isOwnDot ? "\x01" : "\0") + key);
    this.#addedInBatch++;
    if (++this.#added < this.#max / 2) return;
    this.forget(this.#older);
    this.#older = this.#seen.upperBound();
    this.#added = 0;
    this.#sweepFrom ??= DELETED;
  }

  /** Records dots of which it is unknown which were deletions. */
  forget(dots: Context): void {
    this.#forgotten.join(dots);
    this.#limitGaps();
  }

  listsAll(dots: Context): boolean {
    return !dots.overlaps(this.#forgotten);
  }

  within(incarnation: Incarnation, from: number, to: number, limit: number, reader: StorageReader = this.#rows): RecentDeletion[] {
    const { rows } = reader.range(DELETED + dotKey(incarnation, from), `${DELETED}${dotKey(incarnation, to)}\0`, limit);
    return rows.map(({ key, value }) => ({
      dot: dotOfKey(dotAtEnd(key)),
      key: charsOfBytes(value, 1, value.length),
      isOwnDot: value[0] === 1,
    }));
  }

  /** Call at the end of each batch. */
  writeRows(): void {
    if (this.#addedInBatch > 0) {
      this.#sweep(EXAMINED_PER_ROW * this.#addedInBatch);
      const writer = new ByteWriter(24);
      writer.uint32(this.#added);
      writer.fixedChars(this.#sweepFrom ?? "");
      this.#rows.set(COUNT, writer.view());
      this.#addedInBatch = 0;
    }
    if (this.#areContextsSaved) return;
    this.#rows.set(FORGOTTEN, rowOf(this.#forgotten));
    this.#rows.set(OLDER, rowOf(this.#older));
    this.#areContextsSaved = true;
  }

  #limitGaps(): void {
    if (this.#forgotten.exceptionCount > GAPS_MAX) this.#forgotten = this.#forgotten.upperBound();
    this.#areContextsSaved = false;
  }

  #sweep(limit: number): void {
    if (this.#sweepFrom === undefined) return;
    const { rows, next } = readPastDamage(this.#rows, this.#sweepFrom, prefixEnd(DELETED), limit);
    for (const { key } of rows) if (this.#forgotten.has(dotOfKey(dotAtEnd(key)))) this.#rows.set(key, undefined);
    this.#sweepFrom = next;
  }
}

function readerAt(rows: StorageReader, at: StorageKey): ByteReader | undefined {
  const row = valueAt(rows, at);
  return row instanceof Uint8Array ? new ByteReader(row) : undefined;
}

function rowOf(context: Context): Uint8Array {
  const writer = new ByteWriter();
  writeContext(writer, context);
  return writer.view();
}
