/**
 * Keeps the sketch of a store up to date: a table from which two nodes find out what differs between them (sketch.ts).
 *
 * After that each write changes a few cells. A large store must open at once, though, so its table is built afterwards in short slices,
 * while the node already works. Until it is complete, repairs do without.
 */
import { wordsOf } from "../../core/data/chaskey.ts";
import { dotKey, dotOfKey, incarnationLow32 } from "../../core/data/dot.ts";
import { prefixEnd, dotAtEnd, INDEX } from "../../core/data/layout.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { Store } from "../../core/store/store.ts";
import { createSketch, createSketchTables, TABLE_CELLS, type Sketch, type SketchKey, type SketchTables } from "./sketch.ts";

/** Index rows of one slice: a millisecond. A million rows are walked in a second, in slices that follow one another at once. */
const SLICE_ROWS = 1_024;

/** Those of the first slice; each one is twice the one before. Code that has not run yet takes ten times as long. */
const FIRST_SLICE_ROWS = 128;

/** A store of up to this many siblings is walked when it is opened. */
const AT_ONCE_MAX = 20_000;

export class Sketches {
  readonly key: SketchKey;
  readonly #store: Store;
  #tables: SketchTables;
  /** All index rows before this one are in; undefined when all are. */
  #next: string | undefined = INDEX;
  #sliceRows = FIRST_SLICE_ROWS;
  /** The store is being filled. */
  #isHeld = false;
  readonly #stopListening: () => void;

  constructor(store: Store, atOnceMax = AT_ONCE_MAX) {
    this.key = wordsOf(store.options.digestKey);
    this.#store = store;
    this.#tables = createSketchTables({ key: this.key });
    this.#stopListening = store.listen((dot, live) => {
      if (this.#isHeld) return;
      if (this.#next !== undefined && INDEX + dotKey(dot.incarnation, dot.counter) >= this.#next) return;
      if (live) this.#tables.add(incarnationLow32(dot.incarnation), dot.counter);
      else this.#tables.remove(incarnationLow32(dot.incarnation), dot.counter);
    });
    if (store.count <= atOnceMax) this.#walkAll();
  }

  /** A damaged row must not keep the node from starting. The slices go on from there, and report it. */
  #walkAll(): void {
    try {
      while (!this.isReady) this.step();
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
    }
  }

  get isReady(): boolean {
    return this.#next === undefined;
  }

  /** There is something to walk, and it is the time for it. */
  get isWanted(): boolean {
    return !this.isReady && !this.#isHeld;
  }

  /**
   * The store is empty, and is about to be filled: what comes is walked afterwards. To put each dot into tables that are larger than the processor's
   * caches would take a seventh of the time, and nobody needs them until then.
   */
  hold(): void {
    this.#isHeld = true;
    this.#next = INDEX;
  }

  /** It is filled as far as it will be. */
  release(): void {
    this.#isHeld = false;
  }

  /** Walks one slice of what is not in yet. */
  step(): void {
    if (this.#next === undefined) return;
    const { rows, more } = this.#store.reader.range(this.#next, prefixEnd(INDEX), this.#sliceRows);
    this.#sliceRows = Math.min(SLICE_ROWS, 2 * this.#sliceRows);
    for (const row of rows) {
      const { incarnation, counter } = dotOfKey(dotAtEnd(row.key));
      this.#tables.add(incarnationLow32(incarnation), counter);
    }
    this.#next = more ? rows[rows.length - 1]!.key + "\0" : undefined;
  }

  /** Makes the tables once more, in slices. To be called when these are ready. */
  check(): SketchCheck {
    const fresh = new Sketches(this.#store, -1);
    return {
      step: () => {
        fresh.step();
        if (!fresh.isReady) return undefined;
        fresh.#stopListening();
        return this.#agreeWith(fresh);
      },
      stop: () => fresh.#stopListening(),
    };
  }

  /** Takes over the tables of the other if they differ. */
  #agreeWith(fresh: Sketches): boolean {
    // They are being made anew already.
    if (!this.isReady) return true;
    const agree = TABLE_CELLS.every((cells) => Buffer.compare(this.take(cells).encode(), fresh.take(cells).encode()) === 0);
    if (!agree) this.#tables = fresh.#tables;
    return agree;
  }

  /** Whether what `take` gives is the sketch of the index, built directly. Walks all of it at once: for checks of small stores. */
  get isSound(): boolean {
    // Sizes to which the small table folds, and the large one; neither is a power of two.
    return [50, 5000].every((cells) => Buffer.from(this.take(cells).encode()).equals(this.#built(cells).encode()));
  }

  #built(cells: number): Sketch {
    const sketch = createSketch({ key: this.key, cells });
    for (let from = INDEX, more = true; more;) {
      const page = this.#store.reader.range(from, prefixEnd(INDEX), SLICE_ROWS);
      for (const row of page.rows) {
        const { incarnation, counter } = dotOfKey(dotAtEnd(row.key));
        sketch.add(incarnationLow32(incarnation), counter);
        from = row.key + "\0";
      }
      more = page.more;
    }
    return sketch;
  }

  /** The sketch as it is now. Only when `isReady`. */
  take(cells: number): Sketch {
    return this.#tables.take(cells);
  }
}

/**
 * Makes the tables once more, from the index alone and while writes go on, and compares: a table that has drifted from the store would
 * let no repair verify, or cost a full push each time.
 */
export interface SketchCheck {
  /** One slice; at the end whether the tables were right. Those that were not have been replaced. Undefined while there is more to do. */
  step(): boolean | undefined;
  /** Ends it early. */
  stop(): void;
}
