/**
 * Decides what a repair asks the peer for next, depending on what has come so far.
 *
 * There are three ways to repair (ladder.ts), but only one kind of question: "what do you hold that I have not seen?" For an ordinary
 * repair the node says what it has really seen. To get everything it says that it has seen nothing. After a sketch it says that it has
 * seen all but the writes that the sketch showed to be missing.
 */
import { Context } from "../../core/data/context.ts";
import { PeerFault } from "../../core/wire/fault.ts";
import type { RepairAnswer, RepairRequest } from "../../core/wire/message.ts";
import { absoluteOf } from "../../core/data/relative-context.ts";
import { checkJoinRoom } from "../../core/store/capacity.ts";
import type { Store } from "../../core/store/store.ts";
import {
  ASKED_CELLS_MAX,
  differencesAtMost,
  firstRung,
  nextCells,
  SKETCHES_MAX,
  type LadderOptions,
  type PeerHint,
  type RepairKind,
} from "./strategy.ts";
import { cellsFor } from "./sketch.ts";
import type { Sketches } from "./sketches.ts";

/** How many writes one question can name. */
const WANTED_MAX = 1024;

/** So many pages in a row may bring nothing new. One may simply arrive twice. */
const IDLE_PAGES_MAX = 3;

const NOTHING = new Context();

export interface RequestOptions extends LadderOptions {
  /** About how many bytes of entries one page is to have. */
  readonly answerBytesMax: number;
}

export class RequestPlanner {
  kind: RepairKind;
  /** Why this way to repair was chosen. */
  why: string;
  readonly #store: Store;
  readonly #options: RequestOptions;
  readonly #sketches: Sketches | undefined;
  /** What the peer is told that this node has seen: its own context, and everything that earlier pages have dealt with. */
  #seen: Context;
  /** The same in the question that waits for its answer. */
  #asked = new Context();
  /** Writes whose entries are to be asked for. */
  #wanted = new Context();
  /** How large a sketch goes with the next question, and how large a sketch the peer is to send with its last page. 0 for none. */
  #ownCells: number;
  #theirCells: number;
  /** How many sketches were of no use so far. */
  #failed = 0;
  #namesDeletions = true;
  /** The question that waits for its answer has a sketch. */
  #sketchAsked = false;
  #idlePages = 0;
  /** The number of the last exchange, if the next question follows from its answer. Then the next page may be on its way already. */
  #goesOnFrom: number | undefined;

  constructor(store: Store, options: RequestOptions, sketches: Sketches | undefined, hint: PeerHint) {
    this.#store = store;
    this.#options = options;
    this.#sketches = sketches;
    const first = firstRung(store, hint, sketches === undefined ? undefined : options);
    this.kind = first.kind;
    this.why = first.why;
    this.#ownCells = first.ownCells;
    this.#theirCells = first.theirCells;
    // A sketch tells the peer what this node holds, so the context can be short.
    this.#seen = first.ownCells > 0 ? store.context.lowerBound(0).clone() : store.context.clone();
  }

  /** The next question needs a sketch of this node, whose table is not built yet. */
  get waitsForTable(): boolean {
    return this.#ownCells > 0 && this.#sketches?.isReady === false;
  }

  /** The peer has named all deletions that were new here. */
  get namesDeletions(): boolean {
    return this.kind === "delta" && this.#namesDeletions;
  }

  request(exchange: number): RepairRequest {
    const request = this.#next(exchange);
    const goesOnFrom = this.#goesOnFrom;
    // Asked for once more, the page did not come: it is not on its way.
    this.#goesOnFrom = undefined;
    this.#asked = request.seen;
    this.#sketchAsked = request.sketch !== undefined;
    return { ...request, goesOnFrom };
  }

  #next(exchange: number): RepairRequest {
    const plain = { kind: "repair-request" as const, exchange, bytesMax: this.#options.answerBytesMax, count: this.#store.count, cells: 0 };
    if (this.#ownCells > 0) return { ...plain, seen: this.#seen.clone(), sketch: this.#sketches!.take(this.#ownCells).encode() };
    if (this.#wanted.dotCount() > WANTED_MAX) {
      return { ...plain, seen: this.#seen.clone(), wanted: this.#wanted.firstDots(WANTED_MAX) };
    }
    return { ...plain, cells: this.#theirCells, seen: this.#seen.minus(this.#wanted) };
  }

  /** All writes that the peer has seen. Throws PeerFault if they are too many to remember, or if the answer does not fit the question. */
  contextOf({ context, found }: RepairAnswer): Context {
    if (found !== undefined && !this.#sketchAsked) throw new PeerFault("malformed", "an answer to a sketch that it was not sent");
    const theirs = absoluteOf(context, this.#asked);
    checkJoinRoom(NOTHING, theirs);
    return theirs;
  }

  /** A page has come, and there are more. Throws PeerFault if page after page brings nothing new, since that might go on for ever. */
  cover({ exchange, covered, namesDeletions }: RepairAnswer): void {
    const isIdle = this.#seen.covers(covered) && !this.#wanted.overlaps(covered);
    this.#idlePages = isIdle ? this.#idlePages + 1 : 0;
    if (this.#idlePages > IDLE_PAGES_MAX) {
      throw new PeerFault("no-progress", "a page of its repair brings nothing and says that there is more");
    }
    checkJoinRoom(this.#seen, covered.minus(this.#seen));
    this.#seen.join(covered);
    this.#wanted = this.#wanted.minus(covered);
    this.#note(namesDeletions);
    const cells = this.#theirCells;
    // The peer has forgotten deletions. A sketch shows them, and is asked for with the last page, which saves a question.
    if (!this.#namesDeletions && this.kind === "delta" && cells === 0) this.#theirCells = this.#cellsFor(0, 0, 0);
    this.#goesOnFrom = this.#theirCells === cells ? exchange : undefined;
  }

  /** The last page has come. */
  end({ namesDeletions }: RepairAnswer): void {
    this.#note(namesDeletions);
  }

  #note(namesDeletions: boolean): void {
    if (!namesDeletions) this.#namesDeletions = false;
  }

  /** The peer could read the sketch. These writes are to be asked for, if there are any. */
  fetch(missing: Context, theirs: Context): void {
    this.#ownCells = 0;
    this.#seen = theirs.clone();
    this.#wanted = missing;
  }

  /** The sketch was too small. Now it is known what the peer has seen, and so about how large it must be. */
  onUndecoded(theirs: Context, theirCount: number): void {
    const differences = differencesAtMost(this.#store, { context: theirs, count: theirCount });
    // The estimate may be far too high, since old deletions count too. If it is beyond any sketch, larger ones are tried one after the other.
    const isTold = cellsFor(differences) <= ASKED_CELLS_MAX;
    const cells = Math.min(ASKED_CELLS_MAX, this.#cellsFor(isTold ? differences : 0, this.#ownCells, theirCount));
    if (isTold) this.#failed++;
    if (this.#failed >= SKETCHES_MAX) return this.toFull(NO_SKETCH_DID);
    if (cells <= this.#ownCells) return this.toFull(tooMany(differences));
    this.#ownCells = cells;
  }

  /**
   * Everything that the peer sent is merged, and still some values differ. A sketch of the peer is asked for, or everything. `missing`: writes that a
   * sketch has shown to be missing here.
   */
  onDiffers(differences: number, theirs: Context, theirCount: number, missing = new Context()): void {
    const before = this.kind === "delta" ? 0 : this.#theirCells;
    if (before > 0) this.#failed++;
    const cells = missing.isEmpty ? this.#cellsFor(differences, before, theirCount) : before;
    if (this.#sketches === undefined) return this.toFull("the digests still differ, and there is no sketch");
    if (this.#failed >= SKETCHES_MAX) return this.toFull(NO_SKETCH_DID);
    if (cells === 0) return this.toFull(tooMany(differences));
    if (this.kind === "delta") this.why = `what the contexts tell is merged, and some ${differences} values still differ`;
    this.kind = "sketch";
    this.#ownCells = 0;
    this.#theirCells = cells;
    this.#seen.join(theirs);
    this.#wanted = missing;
  }

  /** A sketch has come with the last page, and is to be used. */
  toSketch(): void {
    if (this.#theirCells === 0) this.why = "the peer has forgotten deletions that this node has not heard of";
    this.kind = "sketch";
    this.#theirCells = Math.max(this.#theirCells, this.#options.firstCells);
  }

  toFull(why: string): void {
    this.kind = "full";
    this.why = why;
    this.#seen = new Context();
    this.#wanted = new Context();
    this.#ownCells = 0;
    this.#theirCells = 0;
  }

  #cellsFor(differences: number, cellsBefore: number, theirCount: number): number {
    if (this.#sketches === undefined) return 0;
    return nextCells(differences, cellsBefore, Math.max(this.#store.count, theirCount), this.#options);
  }
}

const NO_SKETCH_DID = "two sketches in a row did not show what differs";

function tooMany(differences: number): string {
  return `up to ${differences} values differ: no sketch tells them for less than everything costs`;
}
