/**
 * The peeling decoder of the invertible Bloom lookup table: recovers the differing dots from the difference of two tables. sketch.ts
 * explains the algorithm.
 *
 * The table may come from a peer, so it is untrusted and all work is bounded. In a valid table, each peeled dot empties one cell for good.
 * Decoding therefore fails if a cell is peeled twice or a dot appears twice. At most one dot per cell is decoded, each costs at most
 * DEGREE_MAX cell updates, and all memory is allocated up front in proportion to the table.
 *
 * Peeling 50,000 dots takes about 20 ms, so callers that must not block use `Peeling` to work in steps.
 */
import { Folding, type SketchMapping } from "./sketch-mapping.ts";

/** Words per cell: the XOR of the dots' low halves, the XOR of their high halves, and the sum of their checksums. */
export const CELL_WORDS = 3;

export type Peeled =
  | {
      readonly ok: true;
      /** Dots that are only in the first table, as pairs (low, high). No dot appears twice, within or across the lists. */
      readonly mine: Uint32Array;
      /** Dots that are only in the second table. */
      readonly theirs: Uint32Array;
    }
  | {
      readonly ok: false;
      /** `undecodable`: too few cells, different hash keys, or invalid data. `too-many`: more than `dotsMax` dots. */
      readonly cause: "undecodable" | "too-many";
    };

/** Consumes `words`, the cells of the difference. */
export function peel(words: Int32Array, mapping: SketchMapping, dotsMax: number): Peeled {
  return new Peeling(words, mapping, dotsMax).step(Infinity)!;
}

/** An incremental decode. */
export class Peeling {
  readonly #peeler: Peeler;
  /** The next cell to start from. The scan runs backwards, because the last cells hold the fewest dots. */
  #cell: number;

  /** Consumes `words`. */
  constructor(words: Int32Array, mapping: SketchMapping, dotsMax: number) {
    const cells = words.length / CELL_WORDS;
    this.#peeler = new Peeler(words, mapping, Math.min(dotsMax, cells));
    this.#cell = cells - 1;
  }

  /** Examines about `cells` cells. Returns undefined while there is more to do. */
  step(cells: number): Peeled | undefined {
    const peeler = this.#peeler;
    peeler.cellsLeft = cells;
    while (peeler.cellsLeft > 0) {
      const cause = peeler.run();
      if (cause !== undefined) return { ok: false, cause };
      if (peeler.cellsLeft <= 0) return undefined;
      if (this.#cell < 0) return peeler.finish();
      peeler.push(this.#cell--);
    }
    return undefined;
  }
}

class Peeler {
  readonly #words: Int32Array;
  readonly #mapping: SketchMapping;
  readonly #folding: Folding;
  /** Cells to examine. The WAITING mark keeps each cell in it at most once, so it never outgrows the table. */
  readonly #stack: Int32Array;
  readonly #marks: Uint8Array;
  readonly #dots: Uint32Array;
  /** Signs of the dots: 1 is mine, -1 theirs. */
  readonly #signs: Int8Array;
  /** The remaining budget of this step. */
  cellsLeft = 0;
  #stacked = 0;
  #count = 0;

  constructor(words: Int32Array, mapping: SketchMapping, dotsMax: number) {
    const cells = words.length / CELL_WORDS;
    this.#words = words;
    this.#mapping = mapping;
    this.#folding = new Folding(cells);
    this.#stack = new Int32Array(cells);
    this.#marks = new Uint8Array(cells);
    this.#dots = new Uint32Array(2 * dotsMax);
    this.#signs = new Int8Array(dotsMax);
  }

  /** Peels the cells on the stack, and any cells that become peelable as a result. */
  run(): "undecodable" | "too-many" | undefined {
    while (this.#stacked > 0 && this.cellsLeft > 0) {
      this.cellsLeft--;
      const cell = this.#stack[--this.#stacked]!;
      this.#marks[cell]! &= ~WAITING;
      const sign = this.#signOf(cell);
      if (sign === 0) continue;
      if ((this.#marks[cell]! & PEELED) !== 0) return "undecodable";
      if (this.#count === this.#signs.length) return this.#count === this.#marks.length ? "undecodable" : "too-many";
      this.#marks[cell]! |= PEELED;
      this.#extract(cell, sign);
    }
    return undefined;
  }

  finish(): Peeled {
    for (const word of this.#words) if (word !== 0) return { ok: false, cause: "undecodable" };
    if (hasDuplicates(this.#dots, this.#count)) return { ok: false, cause: "undecodable" };
    return { ok: true, mine: this.#collect(1), theirs: this.#collect(-1) };
  }

  /** 1 or -1 if the cell holds exactly one dot (of the first or second table), otherwise 0. Leaves that dot's positions in the mapping. */
  #signOf(cell: number): number {
    const words = this.#words;
    const mapping = this.#mapping;
    const at = CELL_WORDS * cell;
    const sum = words[at + 2]!;
    if ((sum & 1) === 0) return 0;
    mapping.place(words[at]!, words[at + 1]!);
    const { checksum } = mapping;
    if (sum !== checksum && sum !== -checksum) return 0;
    let times = 0;
    for (let i = 0; i < mapping.degree; i++) if (this.#folding.cellOf(mapping.positions[i]!) === cell) times++;
    if (times !== 1) return 0;
    return sum === checksum ? 1 : -1;
  }

  /** Records the dot that `#signOf` found, and removes it from all its cells. */
  #extract(cell: number, sign: number): void {
    const words = this.#words;
    const { positions, degree, checksum } = this.#mapping;
    const low = words[CELL_WORDS * cell]!;
    const high = words[CELL_WORDS * cell + 1]!;
    this.#dots[2 * this.#count] = low;
    this.#dots[2 * this.#count + 1] = high;
    this.#signs[this.#count++] = sign;
    for (let i = 0; i < degree; i++) {
      const other = this.#folding.cellOf(positions[i]!);
      const at = CELL_WORDS * other;
      words[at]! ^= low;
      words[at + 1]! ^= high;
      words[at + 2]! -= sign * checksum;
      if ((words[at + 2]! & 1) === 1) this.push(other);
    }
  }

  push(cell: number): void {
    if ((this.#marks[cell]! & WAITING) !== 0) return;
    this.#marks[cell]! |= WAITING;
    this.#stack[this.#stacked++] = cell;
  }

  #collect(sign: number): Uint32Array {
    const dots = new Uint32Array(2 * this.#count);
    let length = 0;
    for (let i = 0; i < this.#count; i++) {
      if (this.#signs[i] !== sign) continue;
      dots[length++] = this.#dots[2 * i]!;
      dots[length++] = this.#dots[2 * i + 1]!;
    }
    return dots.slice(0, length);
  }
}

const WAITING = 1;
const PEELED = 2;

/**
 * Whether a dot appears twice. Uses an open-addressing hash table that is at most half full (1.5 probes per dot on average). A probe limit
 * defeats hash flooding: too many collisions are reported as a duplicate.
 */
function hasDuplicates(dots: Uint32Array, count: number): boolean {
  const bits = 33 - Math.clz32(count);
  const slots = new Int32Array(2 ** bits);
  const mask = slots.length - 1;
  let probesLeft = 64 + 16 * count;
  for (let i = 0; i < count; i++) {
    const low = dots[2 * i]!;
    const high = dots[2 * i + 1]!;
    let slot = Math.imul(low ^ Math.imul(high, 0x85ebca6b), 0x9e3779b1) >>> (32 - bits);
    for (let other = slots[slot]!; other !== 0; other = slots[slot]!) {
      if (dots[2 * other - 2] === low && dots[2 * other - 1] === high) return true;
      if (probesLeft-- === 0) return true;
      slot = (slot + 1) & mask;
    }
    slots[slot] = i + 1;
  }
  return false;
}
