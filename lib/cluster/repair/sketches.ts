/**
 * Keeps the sketch of a store (sketch.ts) up to date. Each write changes a few cells.
 *
 * A large store must open quickly, so its sketch is built in the background, in short slices. Repairs cannot use the sketch until it is
 * complete.
 */
import { wordsOf } from "../../core/data/chaskey.ts";
import { dotKey, dotOfKey, incarnationLow32 } from "../../core/data/dot.ts";
import { prefixEnd, dotAtEnd, INDEX } from "../../core/data/layout.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { shareOf } from "../../core/store/budget.ts";
import type { Store } from "../../core/store/store.ts";
import { createSketch, createSketchTables, TABLE_CELLS, type Sketch, type SketchKey, type SketchTables } from "./sketch.ts";

/** Index rows per slice, about 1 ms. Slices run back to back, so a million rows take about a second. */
const SLICE_ROWS = 1_024;

/** Slices start at this size and double, because code is ten times slower before JIT warm-up. */
const FIRST_SLICE_ROWS = 128;

/** A store with up to this many siblings is scanned synchronously when it opens. */
const AT_ONCE_MAX = 20_000;

export class Sketches {
  readonly key: SketchKey;
  readonly #store: Store;
  /** The largest sketch that is kept up to date. A partition keeps less, and builds a larger one from its index when a repair needs it. */
  readonly #cellsMax: number;
  #tables: SketchTables;
  /** The scan position: all index rows before it are in the sketch. Undefined when the scan is complete. */
  #next: string | undefined = INDEX;
  #sliceRows = FIRST_SLICE_ROWS;
  /** Updates are suspended while an empty store is being filled. */
  #isHeld = false;
  readonly #stopListening: () => void;

  constructor(store: Store, atOnceMax = shareOf(store.options.budget, AT_ONCE_MAX)) {
    this.key = wordsOf(store.options.digestKey);
    this.#store = store;
    this.#cellsMax = shareOf(store.options.budget, TABLE_CELLS[1], TABLE_CELLS[0]);
    this.#tables = createSketchTables({ key: this.key, cellsMax: this.#cellsMax });
    this.#stopListening = store.listen((dot, live) => {
      if (this.#isHeld) return;
      if (this.#next !== undefined && INDEX + dotKey(dot.incarnation, dot.counter) >= this.#next) return;
      if (live) this.#tables.add(incarnationLow32(dot.incarnation), dot.counter);
      else this.#tables.remove(incarnationLow32(dot.incarnation), dot.counter);
    });
    if (store.count <= atOnceMax) this.#scanAll();
  }

  /** A damaged row must not prevent startup. The background scan resumes at that row and reports it. */
  #scanAll(): void {
    try {
      while (!this.isReady) this.step();
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
    }
  }

  get isReady(): boolean {
    return this.#next === undefined;
  }

  /** The scan is incomplete and not suspended. */
  get isWanted(): boolean {
    return !this.isReady && !this.#isHeld;
  }

  /**
   * Suspends updates while an empty store is filled, and scans the store afterwards. The tables are larger than the CPU caches, so updating
   * them would take a seventh of the fill time, and they are not needed until then.
   */
  hold(): void {
    this.#isHeld = true;
    this.#next = INDEX;
  }

  /** Ends `hold`. */
  release(): void {
    this.#isHeld = false;
  }

  /** Scans the next slice of the index. */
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

  /** Starts rebuilding the tables for comparison. Requires `isReady`. */
  check(): SketchCheck {
    const fresh = new Sketches(this.#store, -1);
    return {
      step: () => {
        fresh.step();
        if (!fresh.isReady) return undefined;
        fresh.#stopListening();
        return this.#reconcileWith(fresh);
      },
      stop: () => fresh.#stopListening(),
    };
  }

  /** Returns whether the tables match. If not, adopts the fresh ones. */
  #reconcileWith(fresh: Sketches): boolean {
    // The tables are already being rebuilt.
    if (!this.isReady) return true;
    const agree = [TABLE_CELLS[0], this.#cellsMax].every(
      (cells) => Buffer.compare(this.take(cells).encode(), fresh.take(cells).encode()) === 0,
    );
    if (!agree) this.#tables = fresh.#tables;
    return agree;
  }

  /** Whether `take` matches a sketch built directly from the index. Scans synchronously, so use it only to check small stores. */
  get isSound(): boolean {
    // One size is folded from the small table and one from the large table. Neither is a power of two.
    return [50, 5000].every((cells) => Buffer.from(this.take(cells).encode()).equals(this.#buildFromIndex(cells).encode()));
  }

  #buildFromIndex(cells: number): Sketch {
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

  /** A snapshot of the sketch. Requires `isReady`. */
  take(cells: number): Sketch {
    return cells <= this.#cellsMax ? this.#tables.take(cells) : this.#buildFromIndex(cells);
  }
}

/**
 * Rebuilds the tables from the index while writes continue, and compares them with the live ones. A table that has drifted from the store
 * would make every repair that uses it fail verification or fall back to a full repair.
 */
export interface SketchCheck {
  /** Runs one slice. Returns undefined while there is more to do, then whether the tables were correct. Wrong tables are replaced. */
  step(): boolean | undefined;
  /** Cancels the check. */
  stop(): void;
}
