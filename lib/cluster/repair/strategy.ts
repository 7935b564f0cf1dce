/**
 * Chooses among three ways to repair, by the bytes that each would cost:
 *
 *   delta    The peer sends what this node has not seen. Costs as much as the news, however large the stores are. The usual way.
 *   sketch   A table of a fixed size shows which writes differ (sketch.ts). Costs about 15 bytes for each difference. Also finds old
 *            deletions that nobody remembers, and entries that were lost.
 *   full     The peer sends everything. Always works.
 *
 * A repair begins with the cheapest one that can work, and goes on to the next if the two nodes still differ afterwards. The reason for
 * the choice is put in words, for the log.
 */
import type { Context } from "../../core/data/context.ts";
import { sameEntries, type Summary } from "../../core/wire/message.ts";
import { contextBytes } from "../../core/data/relative-context.ts";
import { CELL_BYTES, cellsFor, SKETCH_CELLS_MAX } from "./sketch.ts";

export type RepairKind = "delta" | "sketch" | "full";

export interface LadderOptions {
  /** What a full push is reckoned to cost for each entry; a sketch that costs more is not tried. */
  readonly entryBytes: number;
  /** The size of the first sketch, if nothing tells how much differs. */
  readonly firstCells: number;
}

/** How many differences a sketch of this size can show: the reverse of cellsFor. */
export function dotsShownBy(cells: number): number {
  const root = (Math.sqrt(9 + 4.6 * Math.max(0, cells - 16)) - 3) / 2.3;
  return Math.max(1, Math.floor(root * root));
}

/**
 * If a sketch was too small and nothing better is known, the next one is larger by one of these factors. Fourteen times a first sketch shows a
 * thousand differences, and both take 18 kB together.
 */
const GROWTHS = [14, 4];

/** The largest sketch that goes with a question: ten thousand differences. The peer needs some ten milliseconds for it. */
export const ASKED_CELLS_MAX = 12_288;

/** After so many sketches without success, everything is sent. */
export const SKETCHES_MAX = 2;

/** What is known of the peer before the first question. */
export interface PeerHint {
  /** How many values it holds. */
  readonly count?: number | undefined;
  /** It has seen the same writes as this node, and still holds others. */
  readonly sameContext?: boolean;
  /** The last repair from it could not be verified. */
  readonly doubted?: boolean;
}

/** `theirs`: the last summary of the peer. */
export function hintOf(theirs: Summary | undefined, mine: Summary, doubted: boolean): PeerHint {
  if (theirs === undefined) return { doubted };
  return { doubted, count: theirs.count, sameContext: theirs.context === mine.context && !sameEntries(theirs, mine) };
}

export interface FirstRung {
  readonly kind: RepairKind;
  readonly why: string;
  /** The size of the sketch that goes with the first question. */
  readonly ownCells: number;
  /** The size of the sketch that the peer is to send. */
  readonly theirCells: number;
}

export interface Holding {
  readonly context: Context;
  readonly count: number;
}

/** `options`: undefined if there are no sketches. */
export function firstRung(mine: Holding, hint: PeerHint, options: LadderOptions | undefined): FirstRung {
  if (mine.context.isEmpty) return { kind: "full", why: "this node holds nothing yet", ...NO_CELLS };
  const plain: FirstRung = { kind: "delta", why: "the contexts tell what is missing", ...NO_CELLS };
  if (options === undefined) return plain;
  const apart = hint.count === undefined ? 0 : Math.abs(mine.count - hint.count);
  const cells = apart > dotsShownBy(options.firstCells) ? Math.max(options.firstCells, cellsFor(apart)) : options.firstCells;
  if (cells > SKETCH_CELLS_MAX || !sketchPays(cells, Math.max(mine.count, hint.count ?? 0), options)) return plain;
  if (contextBytes(mine.context) > cells * CELL_BYTES && cells <= ASKED_CELLS_MAX)
    return { kind: "sketch", why: "this node's context takes more bytes than a sketch", ownCells: cells, theirCells: 0 };
  if (hint.sameContext === true) return { ...plain, why: "both have seen the same writes and hold others", theirCells: cells };
  if (hint.doubted === true) return { ...plain, why: "the last repair from it could not be verified", theirCells: cells };
  return plain;
}

const NO_CELLS = { ownCells: 0, theirCells: 0 };

/** An upper limit for the number of writes that differ, from what both have seen. It does not hold if one side has lost entries. */
export function differencesAtMost(mine: Holding, theirs: Holding): number {
  const apart = Math.abs(mine.count - theirs.count);
  return Math.max(apart, 2 * (newDots(mine.context, theirs.context) + newDots(theirs.context, mine.context)) - apart);
}

/** How many writes `some` has seen that are newer than all that `others` has. */
function newDots(some: Context, others: Context): number {
  let dots = 0;
  for (const incarnation of some.incarnations()) dots += Math.max(0, some.highest(incarnation) - others.highest(incarnation));
  return dots;
}

/**
 * The size of the next sketch for so many differences. `cellsBefore`: the size of the last one, which did not suffice. 0 if no sketch is worth it.
 */
export function nextCells(differences: number, cellsBefore: number, count: number, options: LadderOptions): number {
  const fitting = Math.max(options.firstCells, cellsFor(differences));
  const grown = cellsBefore === 0 ? [] : GROWTHS.map((growth) => growth * cellsBefore);
  // If there are more differences than the last sketch could show, that is why it failed.
  const choices = fitting > cellsBefore ? [fitting, ...grown] : grown;
  return choices.find((cells) => cells <= SKETCH_CELLS_MAX && sketchPays(cells, count, options)) ?? 0;
}

export function sketchPays(cells: number, count: number, { entryBytes }: LadderOptions): boolean {
  return cells * CELL_BYTES <= entryBytes * count;
}
