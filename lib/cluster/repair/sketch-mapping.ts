/**
 * The hash functions of the sketch (sketch.ts): they map a dot to its cells and to its checksum.
 *
 * A dot's degree is the number of cells it occupies. Peeling needs few dots per cell, but also needs that no two dots share all their
 * cells. A uniform degree serves neither goal well: degree 4 needs at least 1.30 cells per difference. So degrees are mixed. Most dots
 * occupy 3 cells, which quickly yields cells with a single dot. A few dots occupy many cells, which connects the last unsolved cells to
 * solved ones (Rink 2013, "Mixed hypergraphs"; Luby's irregular codes use the same idea).
 *
 * The mixture needs about 1.3, 1.2 and 1.15 cells per difference at 100, 1,000 and 10,000 differences, which
 * test/cluster/repair/gate/sketch.test.ts checks. A write touches about five cells.
 *
 *     light dots, 6 in 7:  three cells, in three of the four residues modulo 4, so that they never coincide;
 *                          and one of the first 8 cells, whatever the size of the table.
 *     heavy dots, 1 in 7:  twelve cells, three in each residue modulo 4.
 *
 * The first 8 cells are the "sink". Two light dots that share their three cells cannot be peeled: without a sink, 1 % of 96-cell tables
 * fail at only 30 differences. In 7 of 8 cases the two dots have different sink cells, which cuts failures to 0.1 %. The sink is solved
 * last, when nearly all other dots are removed. It costs at most 8 cells, whereas an unrestricted fourth cell would cost a tenth of the
 * table. A 16-cell sink would halve the failures again, but needs 1.34 cells per difference at 100 differences.
 *
 * The hash is one block of Chaskey, keyed per cluster, so that an outsider cannot choose colliding dots. One word of the output is the
 * checksum and three select the cells. It uses no floating point, so all machines get the same result.
 */
import { permute } from "../../core/data/chaskey.ts";
import { assert } from "../../core/errors.ts";

/** 128 secret bits in four words, the same on all nodes of a cluster. */
export type SketchKey = Uint32Array;

/** A table has at most this many cells: positions have 16 bits. */
export const SKETCH_CELLS_MAX = 65_536;

/** The most cells that one dot touches. */
export const DEGREE_MAX = 12;

/** Size of the sink, which holds the fourth cell of every light dot. */
const SINK_CELLS = 8;

/** Heavy dots per 256. Cells per difference at 10,000 differences: 1.155 for 51, 1.165 for 31, 1.18 for 26. At 100: 1.34 for 51. */
const HEAVY_OF_256 = 38;

/** Rounds of the Chaskey permutation. Its authors specify eight. */
const ROUNDS = 8;

/** An odd multiplier with well-mixed bits, used to derive more positions for heavy dots from the same words. */
const SPREAD = 0x2c1b3c6d;

/**
 * The mapping for one hash key. `place` runs on every write and must not allocate, so it returns its result in the fields. Read them before
 * the next call.
 */
export class SketchMapping {
  /** The dot's cells in a table of SKETCH_CELLS_MAX cells. Only the first `degree` are valid. Smaller tables fold them. */
  readonly positions = new Uint16Array(DEGREE_MAX);
  degree = 0;
  /** A signed 32-bit integer. Always odd, so that a sum of checksums is odd exactly when it has an odd number of terms. */
  checksum = 0;
  readonly #state = new Uint32Array(4);
  readonly #key0: number;
  readonly #key1: number;
  readonly #key2: number;
  readonly #key3: number;

  constructor(key: SketchKey) {
    assert(key.length === 4, "a sketch key has four words");
    this.#key0 = key[0]! | 0;
    this.#key1 = key[1]! | 0;
    this.#key2 = key[2]! | 0;
    this.#key3 = key[3]! | 0;
  }

  place(low: number, high: number): void {
    const state = this.#state;
    state[0] = low ^ this.#key0;
    state[1] = high ^ this.#key1;
    state[2] = this.#key2;
    state[3] = this.#key3;
    permute(state, ROUNDS);
    this.checksum = (state[0] ^ this.#key0) | 1;
    const a = state[1] ^ this.#key1;
    const b = state[2] ^ this.#key2;
    const c = state[3] ^ this.#key3;
    if (((a >>> 2) & 0xff) < HEAVY_OF_256) this.#placeHeavy(a, b, c);
    else this.#placeLight(a, b, c);
  }

  /** A position is the 14 high bits of a word, followed by the two bits of the residue. */
  #placeLight(a: number, b: number, c: number): void {
    const { positions } = this;
    positions[0] = ((a >>> 18) << 2) | (a & 3);
    positions[1] = ((b >>> 18) << 2) | ((a + 1) & 3);
    positions[2] = ((c >>> 18) << 2) | ((a + 2) & 3);
    positions[3] = b & (SINK_CELLS - 1);
    this.degree = 4;
  }

  #placeHeavy(a: number, b: number, c: number): void {
    const { positions } = this;
    for (let residue = 0; residue < 4; residue++) {
      positions[residue] = ((a >>> 18) << 2) | residue;
      positions[residue + 4] = ((b >>> 18) << 2) | residue;
      positions[residue + 8] = ((c >>> 18) << 2) | residue;
      a = Math.imul(a ^ (a >>> 15), SPREAD);
      b = Math.imul(b ^ (b >>> 15), SPREAD);
      c = Math.imul(c ^ (c >>> 15), SPREAD);
    }
    this.degree = DEGREE_MAX;
  }
}

/**
 * Folds positions into a table of any size. A size that is not a power of two is treated as the next power of two, with the excess cells
 * folded onto the lower half. Position 13 of 16 is cell 13 in a table of 14 cells, and cell 5 in a table of 13 or 8.
 */
export class Folding {
  readonly cells: number;
  readonly #mask: number;
  readonly #half: number;

  constructor(cells: number) {
    const bits = 32 - Math.clz32(cells - 1);
    this.cells = cells;
    this.#mask = (1 << bits) - 1;
    this.#half = (1 << bits) >> 1;
  }

  cellOf(position: number): number {
    const cell = position & this.#mask;
    return cell < this.cells ? cell : cell - this.#half;
  }
}
