/**
 * Compares this node with one peer for a person who wants to know what a repair would do. It changes nothing.
 *
 * It asks the peer for a sketch of its data (sketch.ts), larger ones if the first does not suffice. One comparison runs at a time, beside
 * a repair if there is one.
 */
import type { Comparison } from "../../core/interface/status.ts";
import { dotHash, type Digest } from "../../core/data/digest.ts";
import type { Dot } from "../../core/data/dot.ts";
import { ConcordError } from "../../core/errors.ts";
import { encodeFrame } from "../../core/wire/frame.ts";
import type { RepairAnswer, RepairRequest, Summary } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import { absoluteOf, contextBytes } from "../../core/data/relative-context.ts";
import type { Store } from "../../core/store/store.ts";
import { Decoding, type Decoded } from "./decoding.ts";
import { differencesAtMost } from "./strategy.ts";
import { refusedOf } from "./puller.ts";
import { CELL_BYTES, cellsFor } from "./sketch.ts";
import { DifferenceNames, NAMES_BYTES_MAX } from "./difference-names.ts";
import type { Sketches } from "./sketches.ts";

/** Fourteen thousand differences, in 200 kB. */
const CELLS_MAX = 16_384;

/** How much larger the next sketch is when nothing better is known. */
const GROWTH = 16;

export interface ComparerOptions {
  /** How long nothing may come of the answers. */
  readonly answerTimeoutMs: number;
  /** Cells of the first sketch. */
  readonly firstCells: number;
}

interface Run {
  readonly peer: string;
  readonly ticket: number;
  readonly startedMs: number;
  /** When something last came. */
  movedMs: number;
  cells: number;
  /** Of the request that waits for its answer. */
  exchange: number | undefined;
  asked: RepairRequest["seen"];
  requests: number;
  bytesIn: number;
  bytesOut: number;
  /** What came, while it is decoded. */
  answered?: Answered | undefined;
  /** What was found, while the peer is asked for the names of its keys. */
  found?: { readonly names: DifferenceNames; readonly comparison: Found } | undefined;
}

type Found = Pick<Comparison, "atLeast" | "atMost" | "sides" | "keys">;

interface Answered {
  readonly decoding: Decoding;
  /** What we held when it came. */
  readonly dotRoot: Digest;
  readonly count: number;
  readonly summary: Summary;
  /** The most that the two can differ in, by what they have seen. */
  readonly atMost: number;
}

const NOT_READY = "this node is still building its sketch; try again in some seconds";

export class Comparer {
  readonly #store: Store;
  readonly #sketches: Sketches;
  readonly #options: ComparerOptions;
  readonly #nextExchange: () => number;
  #run: Run | undefined;

  constructor(store: Store, sketches: Sketches, options: ComparerOptions, nextExchange: () => number) {
    this.#store = store;
    this.#sketches = sketches;
    this.#options = options;
    this.#nextExchange = nextExchange;
  }

  start(peer: string, ticket: number, now: Now): Output[] {
    const asker = { peer, ticket };
    if (this.#run !== undefined) return [failed(asker, `a comparison with ${this.#run.peer} is under way; try again in a moment`)];
    if (!this.#sketches.isReady) return [failed(asker, NOT_READY)];
    const { context } = this.#store;
    const asked = contextBytes(context) <= this.#options.firstCells * CELL_BYTES ? context.clone() : context.lowerBound(0).clone();
    const counts = { requests: 0, bytesIn: 0, bytesOut: 0 };
    this.#run = {
      ...asker,
      startedMs: now.monotonicMs,
      movedMs: now.monotonicMs,
      cells: this.#options.firstCells,
      exchange: undefined,
      asked,
      ...counts,
    };
    return [this.#ask(this.#run)];
  }

  /** What this exchange asks for is on its way. */
  onMoving(exchange: number, now: Now): void {
    if (this.#run?.exchange === exchange) this.#run.movedMs = now.monotonicMs;
  }

  onTick(now: Now): Output[] {
    if (this.#run === undefined || now.monotonicMs - this.#run.movedMs < this.#options.answerTimeoutMs) return [];
    return this.#end(this.#withoutNames(this.#run, now) ?? failed(this.#run, "it did not answer in time"));
  }

  onPeerDown(peer: string, now: Now): Output[] {
    return this.#run?.peer === peer ? this.#end(this.#withoutNames(this.#run, now) ?? failed(this.#run, "it went down")) : [];
  }

  /** Undefined for an answer that belongs to somebody else. */
  onAnswer(answer: RepairAnswer, now: Now): Output[] | undefined {
    const run = this.#run;
    if (run?.exchange !== answer.exchange) return undefined;
    // Were it to come twice, the second is nobody's.
    run.exchange = undefined;
    run.bytesIn += encodeFrame(answer).length;
    if (run.found !== undefined) return this.#named(run, run.found, answer, now);
    const { summary } = answer;
    if (!this.#sketches.isReady) return this.#end(failed(run, NOT_READY));
    if (answer.sketch === undefined || summary === undefined)
      return this.#end(failed(run, "it is still building its sketch; try again in some seconds"));
    const theirs = absoluteOf(answer.context, run.asked);
    const atMost = differencesAtMost(this.#store, { context: theirs, count: summary.count });
    try {
      const decoding = new Decoding(this.#store, this.#sketches, answer.sketch, theirs, run.cells, true);
      run.answered = { decoding, summary, atMost, dotRoot: this.#store.dotRoot.clone(), count: this.#store.count };
      return [{ type: "continue" }];
    } catch (error) {
      if (!(error instanceof ConcordError)) throw error;
      return [refusedOf(run.peer, error), ...this.#end(failed(run, error.message))];
    }
  }

  /** One slice of decoding, after which others have theirs. Undefined when there is nothing to decode. */
  step(now: Now): Output[] | undefined {
    const run = this.#run;
    if (run?.answered === undefined) return undefined;
    const { answered } = run;
    const { decoding, summary, atMost } = answered;
    const decoded = decoding.step();
    if (decoded === undefined) return [{ type: "continue" }];
    run.answered = undefined;
    const outputs = decoded === "undecodable" ? this.#askOn(run, summary, atMost, now) : this.#found(run, decoded, answered, now);
    return [...outputs, { type: "continue" }];
  }

  #askOn(run: Run, { count }: Summary, atMost: number, now: Now): Output[] {
    const next = cellsFor(atMost) > run.cells ? Math.min(cellsFor(atMost), GROWTH * run.cells) : GROWTH * run.cells;
    if (run.cells < CELLS_MAX) {
      run.cells = Math.min(CELLS_MAX, next);
      return [this.#ask(run)];
    }
    const atLeast = Math.abs(this.#store.count - count);
    return this.#end(this.#compared(run, { atLeast, atMost: atMost > CELLS_MAX ? atMost : undefined, sides: undefined }, now));
  }

  #ask(run: Run, what: Pick<RepairRequest, "bytesMax" | "cells" | "wanted"> = { bytesMax: 0, cells: run.cells }): Output {
    const exchange = this.#nextExchange();
    run.exchange = exchange;
    const request: RepairRequest = { kind: "repair-request", exchange, seen: run.asked, count: this.#store.count, ...what };
    run.requests++;
    run.bytesOut += encodeFrame(request).length;
    return { type: "send", to: run.peer, message: request };
  }

  #found(run: Run, decoded: Decoded, answered: Answered, now: Now): Output[] {
    const { drops, news, superseded, missing } = decoded;
    const [onlyOurs, onlyTheirs] = [
      [...drops.dots(), ...news.dots()],
      [...superseded, ...missing.dots()],
    ];
    if (!this.#explains(onlyOurs, onlyTheirs, answered))
      return this.#end(failed(run, "its sketch does not fit what it says that it holds"));
    const here = { receives: missing.dotCount(), removes: drops.dotCount() };
    const peer = { receives: news.dotCount(), removes: superseded.length };
    const differences = onlyOurs.length + onlyTheirs.length;
    const comparison = { atLeast: differences, atMost: differences, sides: { here, peer } };
    const names = new DifferenceNames(this.#store, decoded);
    if (names.wanted === undefined) return this.#end(this.#compared(run, { ...comparison, keys: names.with([]) }, now));
    run.found = { names, comparison };
    run.movedMs = now.monotonicMs;
    return [this.#ask(run, { bytesMax: NAMES_BYTES_MAX, cells: 0, wanted: names.wanted })];
  }

  #named(run: Run, { names, comparison }: NonNullable<Run["found"]>, { entries }: RepairAnswer, now: Now): Output[] {
    try {
      return this.#end(this.#compared(run, { ...comparison, keys: names.with(entries) }, now));
    } catch (error) {
      if (!(error instanceof ConcordError)) throw error;
      return [refusedOf(run.peer, error), ...this.#end(this.#compared(run, comparison, now))];
    }
  }

  /** The names did not come. What was found is true without them. */
  #withoutNames(run: Run, now: Now): Output | undefined {
    return run.found && this.#compared(run, run.found.comparison, now);
  }

  /** As after a repair: our digest, less what only we hold, with what only they hold, is theirs. */
  #explains(onlyOurs: readonly Dot[], onlyTheirs: readonly Dot[], { dotRoot, count, summary }: Answered): boolean {
    const rest = dotRoot.clone();
    const { digestKey } = this.#store.options;
    for (const { incarnation, counter } of onlyOurs) rest.subtract(dotHash(digestKey, incarnation, counter));
    for (const { incarnation, counter } of onlyTheirs) rest.add(dotHash(digestKey, incarnation, counter));
    return rest.toHash() === summary.dotRoot && count - onlyOurs.length + onlyTheirs.length === summary.count;
  }

  #compared({ peer, ticket, startedMs, requests, bytesIn, bytesOut }: Run, found: Found, now: Now): Output {
    const comparison: Comparison = { peer, ...found, requests, bytesIn, bytesOut, tookMs: now.monotonicMs - startedMs };
    return { type: "event", event: { kind: "compared", peer, ticket, comparison } };
  }

  #end(output: Output): Output[] {
    this.#run?.answered?.decoding.stop();
    this.#run = undefined;
    return [output];
  }
}

function failed({ peer, ticket }: Pick<Run, "peer" | "ticket">, problem: string): Output {
  return { type: "event", event: { kind: "compared", peer, ticket, comparison: problem } };
}
