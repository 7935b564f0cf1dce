/**
 * Set reconciliation: two nodes find the dots in which they differ by exchanging about 15 bytes per difference, regardless of how many dots
 * they share.
 *
 * A sketch is an invertible Bloom lookup table (IBLT; Goodrich and Mitzenmacher 2011). A hash assigns each dot to a few cells. A cell
 * stores only the XOR of its dots and the sum of their checksums. Both operations are reversible, so the table keeps its size however many
 * writes it records. When two nodes subtract their tables, every shared dot cancels out. In this example, A holds 5, 9, 12 and B holds 5,
 * 9, 10:
 *
 *       dot  into cells  checksum               cell 0     cell 1     cell 2     cell 3     cell 4     cell 5
 *         5   0, 2, 4       31         A         5, 31     5, 124     0, 155    12, 77      5, 31      9, 47
 *         9   1, 2, 5       47         B        15, 44     9, 47     12, 78     10, 13      5, 31      3, 60
 *        10   0, 3, 5       13         A − B    10, −13   12, 77     12, 77      6, 64      0, 0      10, −13
 *        12   1, 2, 3       77
 *
 * 5 and 9 have cancelled out. Decoding ("peeling") looks for a pure cell, which holds exactly one dot: its sum equals the checksum of its
 * XOR. Cell 1 holds 12, and 77 is the checksum of 12, so only A has 12. Removing 12 from cells 1, 2 and 3 makes cell 3 pure: 10, −13 is the
 * dot 10 with the sign of B. Removing 10 leaves the table empty, which shows that no difference was missed. A table of n cells decodes
 * about n / 1.2 differences. With more, peeling runs out of pure cells and reports failure.
 *
 * - A cell takes 12 bytes: 64 bits for dots and 32 bits for checksums. Checksums are odd, so the lowest bit of the sum is the parity of the
 *   dot count, and many impure cells are skipped without hashing. The sum also provides the sign, which an XOR lacks.
 * - Tables fold. Adding the last cell onto its parent (the same index without the highest bit) gives exactly the table with one cell less.
 *   So one table of 65,536 cells, updated on each write, yields every smaller table. A table of 4,096 cells is kept too, because folding it
 *   takes 0.03 ms instead of 0.4 ms.
 * - Tables are rateless. A frame stores each cell with the value it had when it was the last cell, so the frame of 96 cells is a prefix of
 *   the frame of 500, provided that the set is unchanged. A receiver that cannot decode could request just the cells from 96 on and append
 *   them. This hierarchy comes from GitHub's HRIBLT (2026).
 * - Tables are linear: the sketch of a union of disjoint sets, such as partitions, is the sum of their sketches.
 *
 * A wrong decode requires an impure cell that looks pure: 30 checksum bits and the cell's position must match by chance, and the table must
 * still end up empty. The caller verifies every decode against dotRoot anyway. See sketch-mapping.ts for the hash functions and
 * measurements, and sketch-peel.ts for the limits on untrusted input.
 */
import { assert, ConcordError } from "../../core/errors.ts";
import { Folding, SKETCH_CELLS_MAX, SketchMapping, type SketchKey } from "./sketch-mapping.ts";
import { CELL_WORDS, peel, Peeling, type Peeled } from "./sketch-peel.ts";

export { SKETCH_CELLS_MAX, type SketchKey } from "./sketch-mapping.ts";
export type { Peeled } from "./sketch-peel.ts";

export const CELL_BYTES = 4 * CELL_WORDS;

/** Most requested sizes are below this, and a table of this size folds ten times faster than the large one. */
const SMALL_CELLS = 4096;

export interface SketchOptions {
  readonly key: SketchKey;
  /** 1 to SKETCH_CELLS_MAX. */
  readonly cells: number;
}

/** An empty sketch. */
export function createSketch({ key, cells }: SketchOptions): Sketch {
  assertCells(cells);
  return new Sketch(new SketchMapping(key), new Int32Array(CELL_WORDS * cells));
}

/** On a little-endian machine, a table has the same layout in memory and in a frame. */
const IS_LITTLE_ENDIAN = new Uint8Array(Uint16Array.of(1).buffer)[0] === 1;

/**
 * Parses a frame produced by `encode`, or several consecutive parts concatenated. Only the length is validated: bad contents show up when
 * decoding fails. Throws `malformed` before allocating anything.
 */
export function readSketch(frame: Uint8Array, { key, cellsMax }: { readonly key: SketchKey; readonly cellsMax: number }): Sketch {
  const cells = frame.length / CELL_BYTES;
  if (!Number.isInteger(cells) || cells === 0) throw new ConcordError("malformed", `a sketch of ${frame.length} bytes`);
  const most = Math.min(cellsMax, SKETCH_CELLS_MAX);
  if (cells > most) throw new ConcordError("malformed", `a sketch of ${cells} cells exceeds the limit of ${most}`);
  const words = new Int32Array(CELL_WORDS * cells);
  const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
  for (let i = 0; i < words.length; i++) words[i] = view.getInt32(4 * i, true);
  unfoldWords(words);
  return new Sketch(new SketchMapping(key), words);
}

/**
 * The number of cells needed for up to `dots` differences, with a failure rate of about 1 % or less (its test checks this). A result
 * above SKETCH_CELLS_MAX means that no sketch is large enough.
 */
export function cellsFor(dots: number): number {
  return Math.ceil(1.15 * dots + 3 * Math.sqrt(dots) + 16);
}

export class Sketch {
  readonly cells: number;
  readonly #mapping: SketchMapping;
  readonly #folding: Folding;
  readonly #words: Int32Array;

  /** Takes ownership of `words`. Use createSketch or readSketch instead. */
  constructor(mapping: SketchMapping, words: Int32Array) {
    this.cells = words.length / CELL_WORDS;
    this.#mapping = mapping;
    this.#folding = new Folding(this.cells);
    this.#words = words;
  }

  /** Adds a dot, which must not be in the set. Each half is a signed or unsigned 32-bit integer. */
  add(low: number, high: number): void {
    this.#mapping.place(low, high);
    this.put(this.#mapping, low, high, 1);
  }

  /** Removes a dot, which must be in the set. */
  remove(low: number, high: number): void {
    this.#mapping.place(low, high);
    this.put(this.#mapping, low, high, -1);
  }

  /** Adds or removes the dot that `mapping` has just placed, so that several tables can share one hash computation. */
  put(mapping: SketchMapping, low: number, high: number, sign: 1 | -1): void {
    const words = this.#words;
    const folding = this.#folding;
    const { positions, degree } = mapping;
    const checksum = sign * mapping.checksum;
    for (let i = 0; i < degree; i++) {
      const at = CELL_WORDS * folding.cellOf(positions[i]!);
      words[at]! ^= low;
      words[at + 1]! ^= high;
      words[at + 2]! += checksum;
    }
  }

  /** Returns the sketch of the same set with `cells` cells, which must not exceed the current size. Always a copy. */
  fold(cells: number): Sketch {
    assertCells(cells);
    assert(cells <= this.cells, "a sketch folds to fewer cells");
    const words = this.#words.slice();
    foldWords(words, cells);
    return new Sketch(this.#mapping, words.slice(0, CELL_WORDS * cells));
  }

  /** The sketch of the difference: shared dots cancel, and dots only in `other` count as negative. Key and size must match. */
  subtract(other: Sketch): Sketch {
    return this.#combine(other, -1);
  }

  /** The sketch of the union of two disjoint sets. */
  plus(other: Sketch): Sketch {
    return this.#combine(other, 1);
  }

  /**
   * Decodes `a.subtract(b)`, completely or not at all. `mine` are the dots only in `a`, and `theirs` the dots only in `b`. Finds at most
   * `dotsMax` dots, and at most one per cell.
   */
  decode({ dotsMax }: { readonly dotsMax: number }): Peeled {
    return peel(this.#words.slice(), this.#mapping, dotsMax);
  }

  /** Like `decode`, but incremental. */
  decoding({ dotsMax }: { readonly dotsMax: number }): Peeling {
    return new Peeling(this.#words.slice(), this.#mapping, dotsMax);
  }

  /**
   * Serialises the cells from index `from` on, as CELL_BYTES little-endian bytes each. For every n, `encode(0)` equals `fold(n).encode(0)`
   * followed by `encode(n)`.
   */
  encode(from = 0): Uint8Array {
    assert(from >= 0 && from < this.cells, "a sketch is encoded from one of its cells");
    const words = this.#words.slice();
    foldWords(words, Math.max(1, from));
    const frame = new Uint8Array(words.buffer.slice(CELL_BYTES * from));
    if (IS_LITTLE_ENDIAN) return frame;
    const view = new DataView(frame.buffer);
    for (let at = 0; at < frame.length; at += 4) view.setInt32(at, words[CELL_WORDS * from + at / 4]!, true);
    return frame;
  }

  #combine(other: Sketch, sign: 1 | -1): Sketch {
    assert(this.cells === other.cells, "sketches of the same number of cells combine");
    const words = this.#words.slice();
    const others = other.#words;
    for (let at = 0; at < words.length; at += CELL_WORDS) {
      words[at]! ^= others[at]!;
      words[at + 1]! ^= others[at + 1]!;
      words[at + 2]! += sign * others[at + 2]!;
    }
    return new Sketch(this.#mapping, words);
  }
}

/** The sizes of the tables that a store keeps. */
export const TABLE_CELLS = [SMALL_CELLS, SKETCH_CELLS_MAX] as const;

/** The sketches that a store keeps up to date with every write. */
export interface SketchTables {
  add(low: number, high: number): void;
  remove(low: number, high: number): void;
  /** A snapshot of the sketch, folded to `cells` cells. Later writes do not change it. */
  take(cells: number): Sketch;
}

/** Updates are buffered and applied in batches of this size (1 ms). Applied one by one, each cell would be a CPU cache miss. */
const BUFFERED_DOTS = 4_096;

/** `cellsMax`: the size of the large table, at least the first of TABLE_CELLS. */
export function createSketchTables({
  key,
  cellsMax = SKETCH_CELLS_MAX,
}: {
  readonly key: SketchKey;
  readonly cellsMax?: number;
}): SketchTables {
  const mapping = new SketchMapping(key);
  const buffered = new Int32Array(3 * BUFFERED_DOTS);
  let end = 0;
  /** Takes nearly a megabyte, so it is allocated lazily. */
  let large: Sketch | undefined;
  /** Dropped when the buffer fills between two reads, because folding it again is then cheaper than updating it. */
  let small: Sketch | undefined;
  const flushBuffer = (): Sketch => {
    large ??= createSketch({ key, cells: cellsMax });
    for (let at = 0; at < end; at += 3) {
      const low = buffered[at]!;
      const high = buffered[at + 1]!;
      const sign = buffered[at + 2] as 1 | -1;
      mapping.place(low, high);
      small?.put(mapping, low, high, sign);
      large.put(mapping, low, high, sign);
    }
    end = 0;
    return large;
  };
  const append = (low: number, high: number, sign: 1 | -1): void => {
    buffered[end] = low;
    buffered[end + 1] = high;
    buffered[end + 2] = sign;
    if ((end += 3) < buffered.length) return;
    small = undefined;
    flushBuffer();
  };
  return {
    add: (low, high) => append(low, high, 1),
    remove: (low, high) => append(low, high, -1),
    take(cells) {
      if (large === undefined) small = createSketch({ key, cells: SMALL_CELLS });
      const whole = flushBuffer();
      return (cells <= SMALL_CELLS ? (small ??= whole.fold(SMALL_CELLS)) : whole).fold(cells);
    },
  };
}

function assertCells(cells: number): void {
  assert(Number.isInteger(cells) && cells >= 1 && cells <= SKETCH_CELLS_MAX, `a sketch of 1 to ${SKETCH_CELLS_MAX} cells`);
}

/**
 * Folds in place: each cell from the last down to `cells` is added onto its parent, the same index without the highest bit. Cells with the
 * same highest bit form a block. No parent lies within its child's block, so the order within a block does not matter.
 */
function foldWords(words: Int32Array, cells: number): void {
  for (let end = words.length / CELL_WORDS; end > cells;) {
    const half = highestBit(end - 1);
    const begin = Math.max(half, cells);
    combineCells(words, begin, end, half, 1);
    end = begin;
  }
}

/** Undoes `foldWords(words, 1)`. */
function unfoldWords(words: Int32Array): void {
  const cells = words.length / CELL_WORDS;
  for (let half = 1; half < cells; half *= 2) combineCells(words, half, Math.min(2 * half, cells), half, -1);
}

function combineCells(words: Int32Array, begin: number, end: number, half: number, sign: 1 | -1): void {
  const shift = CELL_WORDS * half;
  for (let at = CELL_WORDS * begin; at < CELL_WORDS * end; at += CELL_WORDS) {
    words[at - shift]! ^= words[at]!;
    words[at - shift + 1]! ^= words[at + 1]!;
    words[at - shift + 2]! += sign * words[at + 2]!;
  }
}

/** `number` must not be 0. */
function highestBit(number: number): number {
  return 1 << (31 - Math.clz32(number));
}
