/**
 * Decodes a peer's sketch into the dots that only one of the two nodes holds, and classifies each of them.
 *
 * A context includes the dots of replaced and deleted writes, so the contexts decide what a difference means:
 *
 *                       the other side has seen the dot        the other side has not
 *     only we hold it   it was replaced there: we drop it      it is new: they will request it
 *     only they do      it was replaced here: they drop it     it is new: we request it
 *
 * Decoding runs in steps while clients keep writing. The result is correct for the state of the store at the end.
 */
import { Context } from "../../core/data/context.ts";
import { dotKey, incarnationLow32, type Dot, type DotKey, type Incarnation } from "../../core/data/dot.ts";
import type { Steps } from "../../core/steps.ts";
import type { Store } from "../../core/store/store.ts";
import { readSketch, SKETCH_CELLS_MAX, type Sketch } from "./sketch.ts";
import type { Sketches } from "./sketches.ts";

/** Cells examined per step: 1 ms, or about 10 ms before JIT warm-up. The dots of a larger sketch are sorted in separate steps. */
const STEP_CELLS = 4_096;

/** The dots that only one node holds, apart from those that we must still request. */
export interface Differences {
  /** Only we hold these, and they have not seen them. */
  readonly news: Context;
  /** Only we hold these, and they have seen them. */
  readonly drops: Context;
  /** Only they hold these, and we have seen them. */
  readonly onlyTheirs: Context;
}

export interface Decoded extends Differences {
  /** Only they hold these, and we have not seen them. */
  readonly missing: Context;
}

export interface DecodingOptions {
  readonly cellsMax?: number;
  /** Computes the result for the current state of the store instead of its state at the end. */
  readonly asOfStart?: boolean;
  /** Differences that were found earlier. They take no room in the sketch, unless they no longer hold. */
  readonly known?: Differences | undefined;
}

export class Decoding {
  readonly #known: { readonly onlyOurs: Context; readonly onlyTheirs: Context };
  readonly #theirs: Context;
  readonly #ours: Context;
  readonly #steps: Steps<Decoded | "undecodable">;
  /** Dots in the peer's context that were added or removed here since decoding began, and whether each is live now. */
  readonly #changed = new Map<DotKey, { readonly dot: Dot; readonly live: boolean }>();
  readonly #stopListening: () => void;

  /** Throws `malformed` if the frame is invalid or has more than `cellsMax` cells. */
  constructor(store: Store, sketches: Sketches, frame: Uint8Array, theirs: Context, options: DecodingOptions = {}) {
    const { cellsMax = SKETCH_CELLS_MAX, asOfStart = false, known } = options;
    this.#known = { onlyOurs: known?.drops.clone() ?? new Context(), onlyTheirs: known?.onlyTheirs ?? new Context() };
    if (known !== undefined) this.#known.onlyOurs.join(known.news);
    const sketch = readSketch(frame, { key: sketches.key, cellsMax });
    this.#theirs = theirs;
    this.#ours = asOfStart ? store.context.clone() : store.context;
    this.#steps = this.#decode(sketches.take(sketch.cells), sketch);
    this.#stopListening = store.listen((dot, live) => {
      if (!asOfStart && theirs.has(dot)) this.#changed.set(dotKey(dot.incarnation, dot.counter), { dot, live });
    });
  }

  stop(): void {
    this.#stopListening();
  }

  /** Returns undefined while there is more to do, and "undecodable" if the sketch was too small. */
  step(): Decoded | "undecodable" | undefined {
    const step = this.#steps.next();
    return step.done === true ? step.value : undefined;
  }

  *#decode(ours: Sketch, theirs: Sketch): Steps<Decoded | "undecodable"> {
    const isLong = theirs.cells > STEP_CELLS;
    if (isLong) yield;
    yield* eachDot(this.#known.onlyOurs, (low, counter) => ours.remove(low, counter));
    yield* eachDot(this.#known.onlyTheirs, (low, counter) => ours.add(low, counter));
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

  /** A known difference that no longer holds shows up on the opposite side, and cancels. */
  #classify(decodedOurs: readonly Dot[], decodedTheirs: readonly Dot[]): Decoded {
    const onlyOurs = this.#known.onlyOurs.minus(Context.of(decodedTheirs));
    onlyOurs.join(Context.of(decodedOurs.filter((dot) => !this.#known.onlyTheirs.has(dot))));
    const news = onlyOurs.minus(this.#theirs);
    const drops = onlyOurs.minus(news);
    const hasArrived = ({ incarnation, counter }: Dot): boolean => this.#changed.get(dotKey(incarnation, counter))?.live === true;
    const stillOnlyTheirs = decodedTheirs.filter((dot) => !this.#known.onlyOurs.has(dot) && !hasArrived(dot));
    const onlyTheirs = this.#known.onlyTheirs.minus(Context.of(decodedOurs));
    onlyTheirs.join(Context.of(stillOnlyTheirs.filter((dot) => this.#ours.has(dot))));
    for (const { dot, live } of this.#changed.values()) if (!live && !drops.has(dot)) onlyTheirs.add(dot);
    return { drops, news, onlyTheirs, missing: Context.of(stillOnlyTheirs.filter((dot) => !this.#ours.has(dot))) };
  }
}

function* eachDot(dots: Context, put: (incarnationLow: number, counter: number) => void): Steps<void> {
  let count = 0;
  for (const { incarnation, counter } of dots.dots()) {
    put(incarnationLow32(incarnation), counter);
    if (++count % STEP_CELLS === 0) yield;
  }
}

export type Names = ReadonlyMap<number, Incarnation>;

/** A sketch identifies an incarnation by its low 32 bits. This builds the reverse mapping. */
export function namesOf(...contexts: readonly Context[]): Names {
  const names = new Map<number, Incarnation>();
  for (const context of contexts) for (const incarnation of context.incarnations()) names.set(incarnationLow32(incarnation), incarnation);
  return names;
}

/** Converts decoded pairs (low 32 bits of the incarnation, counter) to dots, sorted by counter. Skips unknown incarnations. */
export function dotsOfPairs(pairs: Uint32Array, names: Names): Dot[] {
  const dots: Dot[] = [];
  for (let i = 0; i < pairs.length; i += 2) {
    const incarnation = names.get(pairs[i]!);
    if (incarnation !== undefined) dots.push({ incarnation, counter: pairs[i + 1]! });
  }
  return dots.sort((a, b) => a.counter - b.counter);
}
