/**
 * A dry run of a repair: compares this node with one peer for an operator, without changing any data.
 *
 * It requests the peer's sketch (sketch.ts), and retries with larger ones if decoding fails. One comparison runs at a time, independently
 * of any repair.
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

/** The size of the largest sketch. It takes 200 kB and can decode 14,000 differences. */
const CELLS_MAX = 16_384;

/** Growth factor for the next sketch when there is no better estimate. */
const GROWTH = 16;

export interface ComparerOptions {
  /** The comparison fails after this long without progress. */
  readonly answerTimeoutMs: number;
  /** Size of the first sketch. */
  readonly firstCells: number;
}

interface Run {
  readonly peer: string;
  readonly ticket: number;
  readonly startedMs: number;
  /** Time of the last progress. */
  lastProgressMs: number;
  cells: number;
  /** The exchange number of the pending request. */
  exchange: number | undefined;
  sentContext: RepairRequest["seen"];
  requests: number;
  bytesIn: number;
  bytesOut: number;
  /** The response that is being decoded. */
  received?: Received | undefined;
  /** The result so far, kept while the key names are requested from the peer. */
  found?: { readonly names: DifferenceNames; readonly comparison: Found } | undefined;
}

type Found = Pick<Comparison, "atLeast" | "atMost" | "sides" | "keys">;

interface Received {
  readonly decoding: Decoding;
  /** This node's digest and count when the response arrived. */
  readonly dotRoot: Digest;
  readonly count: number;
  readonly summary: Summary;
  /** Upper bound on the differences, derived from the two contexts. */
  readonly atMost: number;
}

const NOT_READY = "this node is still building its sketch; try again in a few seconds";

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

  get isRunning(): boolean {
    return this.#run !== undefined;
  }

  start(peer: string, ticket: number, now: Now): Output[] {
    const request = { peer, ticket };
    if (this.#run !== undefined) return [failed(request, `a comparison with ${this.#run.peer} is under way; try again in a moment`)];
    if (!this.#sketches.isReady) return [failed(request, NOT_READY)];
    const { context } = this.#store;
    const sentContext = contextBytes(context) <= this.#options.firstCells * CELL_BYTES ? context.clone() : context.lowerBound(0).clone();
    const counts = { requests: 0, bytesIn: 0, bytesOut: 0 };
    this.#run = {
      ...request,
      startedMs: now.monotonicMs,
      lastProgressMs: now.monotonicMs,
      cells: this.#options.firstCells,
      exchange: undefined,
      sentContext,
      ...counts,
    };
    return [this.#sendRequest(this.#run)];
  }

  /** The response to this exchange is still arriving, so the timeout restarts. */
  onProgress(exchange: number, now: Now): void {
    if (this.#run?.exchange === exchange) this.#run.lastProgressMs = now.monotonicMs;
  }

  onTick(now: Now): Output[] {
    if (this.#run === undefined || now.monotonicMs - this.#run.lastProgressMs < this.#options.answerTimeoutMs) return [];
    return this.#end(this.#withoutNames(this.#run, now) ?? failed(this.#run, "it did not answer in time"));
  }

  onPeerDown(peer: string, now: Now): Output[] {
    return this.#run?.peer === peer ? this.#end(this.#withoutNames(this.#run, now) ?? failed(this.#run, "it went down")) : [];
  }

  /** Returns undefined if the response does not belong to this comparison. */
  onAnswer(answer: RepairAnswer, now: Now): Output[] | undefined {
    const run = this.#run;
    if (run?.exchange !== answer.exchange) return undefined;
    // Ensures that a duplicate response is not handled again.
    run.exchange = undefined;
    run.bytesIn += encodeFrame(answer).length;
    if (run.found !== undefined) return this.#onNames(run, run.found, answer, now);
    const { summary } = answer;
    if (!this.#sketches.isReady) return this.#end(failed(run, NOT_READY));
    if (answer.sketch === undefined || summary === undefined)
      return this.#end(failed(run, "it is still building its sketch; try again in a few seconds"));
    const theirs = absoluteOf(answer.context, run.sentContext);
    const atMost = differencesAtMost(this.#store, { context: theirs, count: summary.count });
    try {
      const decoding = new Decoding(this.#store, this.#sketches, answer.sketch, theirs, { cellsMax: run.cells, asOfStart: true });
      run.received = { decoding, summary, atMost, dotRoot: this.#store.dotRoot.clone(), count: this.#store.count };
      return [{ type: "continue" }];
    } catch (error) {
      if (!(error instanceof ConcordError)) throw error;
      return [refusedOf(run.peer, error), ...this.#end(failed(run, error.message))];
    }
  }

  /** Decodes one slice, then yields to other work. Returns undefined if there is nothing to decode. */
  step(now: Now): Output[] | undefined {
    const run = this.#run;
    if (run?.received === undefined) return undefined;
    const { received } = run;
    const { decoding, summary, atMost } = received;
    const decoded = decoding.step();
    if (decoded === undefined) return [{ type: "continue" }];
    run.received = undefined;
    const outputs = decoded === "undecodable" ? this.#retryLarger(run, summary, atMost, now) : this.#onDecoded(run, decoded, received, now);
    return [...outputs, { type: "continue" }];
  }

  #retryLarger(run: Run, { count }: Summary, atMost: number, now: Now): Output[] {
    const next = cellsFor(atMost) > run.cells ? Math.min(cellsFor(atMost), GROWTH * run.cells) : GROWTH * run.cells;
    if (run.cells < CELLS_MAX) {
      run.cells = Math.min(CELLS_MAX, next);
      return [this.#sendRequest(run)];
    }
    const atLeast = Math.abs(this.#store.count - count);
    return this.#end(this.#compared(run, { atLeast, atMost: atMost > CELLS_MAX ? atMost : undefined, sides: undefined }, now));
  }

  #sendRequest(run: Run, what: Pick<RepairRequest, "bytesMax" | "cells" | "wanted"> = { bytesMax: 0, cells: run.cells }): Output {
    const exchange = this.#nextExchange();
    run.exchange = exchange;
    const request: RepairRequest = { kind: "repair-request", exchange, seen: run.sentContext, count: this.#store.count, ...what };
    run.requests++;
    run.bytesOut += encodeFrame(request).length;
    return { type: "send", to: run.peer, message: request };
  }

  #onDecoded(run: Run, decoded: Decoded, received: Received, now: Now): Output[] {
    const { drops, news, onlyTheirs: superseded, missing } = decoded;
    const onlyOurs = [...drops.dots(), ...news.dots()];
    const onlyTheirs = [...superseded.dots(), ...missing.dots()];
    if (!this.#matchesSummary(onlyOurs, onlyTheirs, received)) return this.#end(failed(run, "its sketch does not match its summary"));
    const here = { receives: missing.dotCount(), removes: drops.dotCount() };
    const peer = { receives: news.dotCount(), removes: superseded.dotCount() };
    const differences = onlyOurs.length + onlyTheirs.length;
    const comparison = { atLeast: differences, atMost: differences, sides: { here, peer } };
    const names = new DifferenceNames(this.#store, decoded);
    if (names.wanted === undefined) return this.#end(this.#compared(run, { ...comparison, keys: names.with([]) }, now));
    run.found = { names, comparison };
    run.lastProgressMs = now.monotonicMs;
    return [this.#sendRequest(run, { bytesMax: NAMES_BYTES_MAX, cells: 0, wanted: names.wanted })];
  }

  #onNames(run: Run, { names, comparison }: NonNullable<Run["found"]>, { entries }: RepairAnswer, now: Now): Output[] {
    try {
      return this.#end(this.#compared(run, { ...comparison, keys: names.with(entries) }, now));
    } catch (error) {
      if (!(error instanceof ConcordError)) throw error;
      return [refusedOf(run.peer, error), ...this.#end(this.#compared(run, comparison, now))];
    }
  }

  /** The result to report if the key names never arrive. The counts are valid without them. */
  #withoutNames(run: Run, now: Now): Output | undefined {
    return run.found && this.#compared(run, run.found.comparison, now);
  }

  /** The same check as in verification.ts: our digest, minus the dots only we hold, plus the dots only they hold, must equal theirs. */
  #matchesSummary(onlyOurs: readonly Dot[], onlyTheirs: readonly Dot[], { dotRoot, count, summary }: Received): boolean {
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
    this.#run?.received?.decoding.stop();
    this.#run = undefined;
    return [output];
  }
}

function failed({ peer, ticket }: Pick<Run, "peer" | "ticket">, problem: string): Output {
  return { type: "event", event: { kind: "compared", peer, ticket, comparison: problem } };
}
