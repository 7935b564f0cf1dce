/**
 * Finds out from a peer's sketch which writes only one of the two nodes holds, and what to do about each.
 *
 * Both nodes remember all writes that they have ever seen, also those that were replaced or deleted. That decides it:
 *
 *                     the other side has seen it             the other side has not
 *   only we hold it   it was replaced there: we drop it      it is new: they will ask for it
 *   only they do      it was replaced here: they drop it     it is new: we ask for it
 *
 * The work is done in steps, and clients go on writing meanwhile. The result is correct for the store as it is at the end.
 */
import { Context } from "../../core/data/context.ts";
import { dotKey, incarnationLow32, type Dot, type DotKey, type Incarnation } from "../../core/data/dot.ts";
import type { Steps } from "../../core/wire/frame.ts";
import type { Store } from "../../core/store/store.ts";
import { readSketch, SKETCH_CELLS_MAX, type Sketch } from "./sketch.ts";
import type { Sketches } from "./sketches.ts";

/** Cells looked at in one step: a millisecond, and some ten in a process that has not decoded before. What a larger sketch shows is sorted in steps of its own. */
const STEP_CELLS = 4_096;

export interface Decoded {
  /** Only we hold these, and they have seen them. */
  readonly drops: Context;
  /** Only we hold these, and they have not seen them. */
  readonly news: Context;
  /** Only they hold these, and we have seen them. */
  readonly superseded: readonly Dot[];
  /** Only they hold these, and we have not seen them. */
  readonly missing: Context;
}

export class Decoding {
  readonly #theirs: Context;
  /** What we have seen. */
  readonly #ours: Context;
  readonly #steps: Steps<Decoded | "undecodable">;
  /** Dots that they have seen and that came or went here since the beginning: whether they are live now. */
  readonly #changed = new Map<DotKey, { readonly dot: Dot; readonly live: boolean }>();
  readonly #stopListening: () => void;

  /**
   * Throws `malformed` for cells that are none, or are more than `cellsMax`. `isStill`: what it says is to be true of our store as it is now, and
   * not as it is at the end.
   */
  constructor(store: Store, sketches: Sketches, frame: Uint8Array, theirs: Context, cellsMax = SKETCH_CELLS_MAX, isStill = false) {
    const sketch = readSketch(frame, { key: sketches.key, cellsMax });
    this.#theirs = theirs;
    this.#ours = isStill ? store.context.clone() : store.context;
    this.#steps = this.#decode(sketches.take(sketch.cells), sketch);
    this.#stopListening = store.listen((dot, live) => {
      if (!isStill && theirs.has(dot)) this.#changed.set(dotKey(dot.incarnation, dot.counter), { dot, live });
    });
  }

  stop(): void {
    this.#stopListening();
  }

  /** Undefined while there is more to do; "undecodable" when the sketch was too small. */
  step(): Decoded | "undecodable" | undefined {
    const step = this.#steps.next();
    return step.done === true ? step.value : undefined;
  }

  *#decode(ours: Sketch, theirs: Sketch): Steps<Decoded | "undecodable"> {
    const isLong = theirs.cells > STEP_CELLS;
    if (isLong) yield;
    const peeling = ours.subtract(theirs).decoding({ dotsMax: theirs.cells });
    let peeled = peeling.step(STEP_CELLS);
    for (; peeled === undefined; peeled = peeling.step(STEP_CELLS)) yield;
    if (!peeled.ok) {
      this.stop();
      return "undecodable";
    }
    const names = namesOf(this.#ours, this.#theirs);
    if (isLong) yield;
    const onlyOurs = dotsOfPairs(peeled.mine, names);
    if (isLong) yield;
    const onlyTheirs = dotsOfPairs(peeled.theirs, names);
    if (isLong) yield;
    this.stop();
    return this.#classify(onlyOurs, onlyTheirs);
  }

  #classify(onlyOurs: readonly Dot[], onlyTheirs: readonly Dot[]): Decoded {
    const drops = Context.of(onlyOurs.filter((dot) => this.#theirs.has(dot)));
    const news = Context.of(onlyOurs.filter((dot) => !drops.has(dot)));
    const still = onlyTheirs.filter(({ incarnation, counter }) => this.#changed.get(dotKey(incarnation, counter))?.live !== true);
    const superseded = still.filter((dot) => this.#ours.has(dot));
    const known = Context.of(superseded);
    for (const { dot, live } of this.#changed.values()) if (!live && !drops.has(dot) && !known.has(dot)) superseded.push(dot);
    return { drops, news, superseded, missing: Context.of(still.filter((dot) => !this.#ours.has(dot))) };
  }
}

export type Names = ReadonlyMap<number, Incarnation>;

/** Sketches name incarnations by their low halves. */
export function namesOf(...contexts: readonly Context[]): Names {
  const names = new Map<number, Incarnation>();
  for (const context of contexts) for (const incarnation of context.incarnations()) names.set(incarnationLow32(incarnation), incarnation);
  return names;
}

/** The dots of decoded pairs (low half of the incarnation, counter), in order; those of incarnations that nobody knows are left out. */
export function dotsOfPairs(pairs: Uint32Array, names: Names): Dot[] {
  const dots: Dot[] = [];
  for (let i = 0; i < pairs.length; i += 2) {
    const incarnation = names.get(pairs[i]!);
    if (incarnation !== undefined) dots.push({ incarnation, counter: pairs[i + 1]! });
  }
  return dots.sort((a, b) => a.counter - b.counter);
}
