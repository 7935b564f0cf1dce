/**
 * Chooses among three anti-entropy strategies, by the bytes that each would transfer:
 *
 *     delta    The peer sends what this node has not seen. The cost depends on the changes, not on the size of the store. The usual case.
 *     sketch   Set reconciliation (sketch.ts) finds the differing dots, for about 15 bytes each. It also finds forgotten deletions and
 *              lost entries. If too many differ, the peer first lists its live dots (dot-pages.ts), for about 2 bytes each.
 *     full     The peer sends everything. Always works.
 *
 * A repair starts with the cheapest strategy that can work, and escalates if the nodes still differ afterwards. Each choice comes with a
 * reason for the log.
 */
import type { Context } from "../../core/data/context.ts";
import { sameEntries, type Summary } from "../../core/wire/message.ts";
import { CELL_BYTES, cellsFor, SKETCH_CELLS_MAX } from "./sketch.ts";

export type RepairKind = "delta" | "sketch" | "full";

export interface StrategyOptions {
  /** Estimated bytes per entry of a full repair. A sketch that would cost more than a full repair is not tried. */
  readonly entryBytes: number;
  /** The size of the first sketch when there is no estimate of the difference. */
  readonly firstCells: number;
}

/** How many differences a sketch of this size can decode: the inverse of cellsFor. */
export function dotsShownBy(cells: number): number {
  const root = (Math.sqrt(9 + 4.6 * Math.max(0, cells - 16)) - 3) / 2.3;
  return Math.max(1, Math.floor(root * root));
}

/**
 * Growth factors after a sketch was too small, when there is no better estimate. 14 times the first sketch decodes 1,000 differences, and
 * the two together take 18 kB.
 */
const GROWTH_FACTORS = [14, 4];

/** The size of the sketch that follows the pages of dots. It only has to find what has changed while they were read. */
export function cellsAfterDots({ firstCells }: StrategyOptions): number {
  return GROWTH_FACTORS[0]! * firstCells;
}

/** After this many failed sketches, the repair compares the dots in pages. */
export const SKETCHES_MAX = 2;

/** What is known about the peer before the first request. */
export interface PeerHint {
  /** The number of values that the peer holds. */
  readonly count?: number | undefined;
  /** The peer has the same context as this node, but different entries. */
  readonly sameContext?: boolean;
  /** The last repair from the peer could not be verified. */
  readonly doubted?: boolean;
}

/** `theirs`: the last summary of the peer. */
export function hintOf(theirs: Summary | undefined, mine: Summary, doubted: boolean): PeerHint {
  if (theirs === undefined) return { doubted };
  return { doubted, count: theirs.count, sameContext: theirs.context === mine.context && !sameEntries(theirs, mine) };
}

export interface InitialStrategy {
  readonly kind: RepairKind;
  readonly why: string;
  /** The size of the sketch to request from the peer. */
  readonly theirCells: number;
}

export interface StoreState {
  readonly context: Context;
  readonly count: number;
}

/** `options`: undefined if there are no sketches. */
export function initialStrategy(mine: StoreState, hint: PeerHint, options: StrategyOptions | undefined): InitialStrategy {
  if (mine.context.isEmpty) return { kind: "full", why: "this node holds nothing yet", theirCells: 0 };
  const delta: InitialStrategy = { kind: "delta", why: "the contexts show what is missing", theirCells: 0 };
  if (options === undefined) return delta;
  const countDifference = hint.count === undefined ? 0 : Math.abs(mine.count - hint.count);
  const cells =
    countDifference > dotsShownBy(options.firstCells) ? Math.max(options.firstCells, cellsFor(countDifference)) : options.firstCells;
  if (cells > SKETCH_CELLS_MAX || !isSketchWorthwhile(cells, Math.max(mine.count, hint.count ?? 0), options)) return delta;
  if (hint.sameContext === true)
    return { ...delta, why: "both nodes have seen the same writes but hold different values", theirCells: cells };
  if (hint.doubted === true) return { ...delta, why: "the last repair from it could not be verified", theirCells: cells };
  return delta;
}

/** Upper bound on the differing dots, derived from contexts and counts. It does not hold if one side has lost entries. */
export function differencesAtMost(mine: StoreState, theirs: StoreState): number {
  const countDifference = Math.abs(mine.count - theirs.count);
  return Math.max(countDifference, 2 * (newDots(mine.context, theirs.context) + newDots(theirs.context, mine.context)) - countDifference);
}

/** Counts the dots of `some` above the highest counter that `others` has for the same incarnation. */
function newDots(some: Context, others: Context): number {
  let dots = 0;
  for (const incarnation of some.incarnations()) dots += Math.max(0, some.highest(incarnation) - others.highest(incarnation));
  return dots;
}

/** The size of the next sketch, or 0 if no sketch is worth its cost. `cellsBefore`: the size of the sketch that failed, or 0. */
export function nextCells(differences: number, cellsBefore: number, count: number, options: StrategyOptions): number {
  const fitting = Math.max(options.firstCells, cellsFor(differences));
  const grown = cellsBefore === 0 ? [] : GROWTH_FACTORS.map((growth) => growth * cellsBefore);
  // If the estimate exceeds the capacity of the last sketch, it explains the failure and is tried first.
  const choices = fitting > cellsBefore ? [fitting, ...grown] : grown;
  return choices.find((cells) => cells <= SKETCH_CELLS_MAX && isSketchWorthwhile(cells, count, options)) ?? 0;
}

export function isSketchWorthwhile(cells: number, count: number, { entryBytes }: StrategyOptions): boolean {
  return cells * CELL_BYTES <= entryBytes * count;
}
