/**
 * Plans the next request of a repair from the responses so far.
 *
 * All three strategies (strategy.ts) use the same request: "send what you hold and I have not seen". A delta repair sends the node's real
 * context. A full repair sends an empty context. After a sketch, the node claims to have seen everything except the missing dots.
 */
import { Context } from "../../core/data/context.ts";
import { PeerFault } from "../../core/wire/fault.ts";
import type { RepairAnswer, RepairRequest } from "../../core/wire/message.ts";
import { absoluteOf } from "../../core/data/relative-context.ts";
import { checkJoinCapacity } from "../../core/store/capacity.ts";
import type { Store } from "../../core/store/store.ts";
import {
  REQUEST_CELLS_MAX,
  differencesAtMost,
  initialStrategy,
  nextCells,
  SKETCHES_MAX,
  type StrategyOptions,
  type PeerHint,
  type RepairKind,
} from "./strategy.ts";
import { cellsFor } from "./sketch.ts";
import type { Sketches } from "./sketches.ts";

/** Limit on the dots that one request lists explicitly. */
const WANTED_MAX = 1024;

/** Consecutive pages without progress that are tolerated. A page may simply be a duplicate. */
const IDLE_PAGES_MAX = 3;

const NOTHING = new Context();

export interface RequestOptions extends StrategyOptions {
  /** Approximate bytes of entries per page. */
  readonly answerBytesMax: number;
}

export class RequestPlanner {
  kind: RepairKind;
  /** The reason for choosing this strategy. */
  why: string;
  readonly #store: Store;
  readonly #options: RequestOptions;
  readonly #sketches: Sketches | undefined;
  /** The context to send: this node's own, plus all dots that earlier pages covered. */
  #seen: Context;
  /** The context sent with the pending request. */
  #sentContext = new Context();
  /** Dots whose entries must still be requested. */
  #wanted = new Context();
  /** Sizes of the sketch to send with the next request, and of the sketch to request with the last page. 0 means none. */
  #ownCells: number;
  #theirCells: number;
  #failedSketches = 0;
  #namesDeletions = true;
  /** The pending request carries a sketch. */
  #hasSentSketch = false;
  #idlePages = 0;
  /** The previous exchange, if the next request just continues it. In that case the peer may already be streaming the next page. */
  #previousExchange: number | undefined;

  constructor(store: Store, options: RequestOptions, sketches: Sketches | undefined, hint: PeerHint) {
    this.#store = store;
    this.#options = options;
    this.#sketches = sketches;
    const first = initialStrategy(store, hint, sketches === undefined ? undefined : options);
    this.kind = first.kind;
    this.why = first.why;
    this.#ownCells = first.ownCells;
    this.#theirCells = first.theirCells;
    // The sketch already describes what this node holds, so a compact lower bound of the context is enough.
    this.#seen = first.ownCells > 0 ? store.context.lowerBound(0).clone() : store.context.clone();
  }

  /** The next request needs this node's sketch, which is not built yet. */
  get waitsForTable(): boolean {
    return this.#ownCells > 0 && this.#sketches?.isReady === false;
  }

  /** The last page should carry the peer's sketch. */
  get asksForSketch(): boolean {
    return this.#theirCells > 0;
  }

  /** The peer has explicitly listed all deletions that were new to this node. */
  get namesDeletions(): boolean {
    return this.kind === "delta" && this.#namesDeletions;
  }

  request(exchange: number): RepairRequest {
    const request = this.#next(exchange);
    const continuesFrom = this.#previousExchange;
    // If this request has to be retried, the stream has failed, so the retry must not continue it.
    this.#previousExchange = undefined;
    this.#sentContext = request.seen;
    this.#hasSentSketch = request.sketch !== undefined;
    return { ...request, continuesFrom };
  }

  #next(exchange: number): RepairRequest {
    const base = { kind: "repair-request" as const, exchange, bytesMax: this.#options.answerBytesMax, count: this.#store.count, cells: 0 };
    if (this.#ownCells > 0) return { ...base, seen: this.#seen.clone(), sketch: this.#sketches!.take(this.#ownCells).encode() };
    if (this.#wanted.dotCount() > WANTED_MAX) {
      return { ...base, seen: this.#seen.clone(), wanted: this.#wanted.firstDots(WANTED_MAX) };
    }
    return { ...base, cells: this.#theirCells, seen: this.#seen.minus(this.#wanted) };
  }

  /** Returns the peer's complete context. Throws PeerFault if it is too large or the response does not match the request. */
  contextOf({ context, found }: RepairAnswer): Context {
    if (found !== undefined && !this.#hasSentSketch) throw new PeerFault("malformed", "a response to a sketch that this node did not send");
    const theirs = absoluteOf(context, this.#sentContext);
    checkJoinCapacity(NOTHING, theirs);
    return theirs;
  }

  /** Records a page that is not the last. Throws PeerFault after repeated pages without progress, which could otherwise loop forever. */
  cover({ exchange, covered, namesDeletions }: RepairAnswer): void {
    const isIdle = this.#seen.covers(covered) && !this.#wanted.overlaps(covered);
    this.#idlePages = isIdle ? this.#idlePages + 1 : 0;
    if (this.#idlePages > IDLE_PAGES_MAX) {
      throw new PeerFault("no-progress", "its repair pages announce more data but make no progress");
    }
    checkJoinCapacity(this.#seen, covered.minus(this.#seen));
    this.#seen.join(covered);
    this.#wanted = this.#wanted.minus(covered);
    this.#note(namesDeletions);
    const cells = this.#theirCells;
    // The peer has forgotten some deletions, which only a sketch reveals. Requesting it with the last page saves a round trip.
    if (!this.#namesDeletions && this.kind === "delta" && cells === 0) this.#theirCells = this.#cellsFor(0, 0, 0);
    this.#previousExchange = this.#theirCells === cells ? exchange : undefined;
  }

  dotsLeftIn(theirs: Context): number {
    return theirs.minus(this.#seen).dotCount() + this.#wanted.dotCount();
  }

  /** Records the last page. */
  end({ namesDeletions }: RepairAnswer): void {
    this.#note(namesDeletions);
  }

  #note(namesDeletions: boolean): void {
    if (!namesDeletions) this.#namesDeletions = false;
  }

  /** The peer decoded our sketch. Plans to request the `missing` dots, if any. */
  fetch(missing: Context, theirs: Context): void {
    this.#ownCells = 0;
    this.#seen = theirs.clone();
    this.#wanted = missing;
  }

  /** Our sketch was too small. The peer's context is now known, which gives an estimate of the size needed. */
  onUndecoded(theirs: Context, theirCount: number): void {
    const differences = differencesAtMost(this.#store, { context: theirs, count: theirCount });
    // The estimate includes old deletions and may be far too high. If it exceeds the largest sketch, grow step by step instead.
    const isEstimateUsable = cellsFor(differences) <= REQUEST_CELLS_MAX;
    const cells = Math.min(REQUEST_CELLS_MAX, this.#cellsFor(isEstimateUsable ? differences : 0, this.#ownCells, theirCount));
    if (isEstimateUsable) this.#failedSketches++;
    if (this.#failedSketches >= SKETCHES_MAX) return this.toFull(SKETCHES_FAILED);
    if (cells <= this.#ownCells) return this.toFull(tooMany(differences));
    this.#ownCells = cells;
  }

  /**
   * Values still differ after everything was merged. Plans to request the peer's sketch, or falls back to a full repair. `missing`: dots
   * that a sketch has shown to be missing here.
   */
  onDiffers(differences: number, theirs: Context, theirCount: number, missing = new Context()): void {
    const before = this.kind === "delta" ? 0 : this.#theirCells;
    if (before > 0) this.#failedSketches++;
    const cells = missing.isEmpty ? this.#cellsFor(differences, before, theirCount) : before;
    if (this.#sketches === undefined) return this.toFull("the digests still differ, and there is no sketch");
    if (this.#failedSketches >= SKETCHES_MAX) return this.toFull(SKETCHES_FAILED);
    if (cells === 0) return this.toFull(tooMany(differences));
    if (this.kind === "delta") this.why = `about ${differences} values still differ after the delta`;
    this.kind = "sketch";
    this.#ownCells = 0;
    this.#theirCells = cells;
    this.#seen.join(theirs);
    this.#wanted = missing;
  }

  /** Switches to the sketch that arrived with the last page. */
  toSketch(): void {
    if (this.#theirCells === 0) this.why = "the peer has forgotten deletions that this node has not received";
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

const SKETCHES_FAILED = "two sketches in a row failed to find the differences";

function tooMany(differences: number): string {
  return `up to ${differences} values differ, too many for a sketch`;
}
