/**
 * Decides when to repair from which peer. The node that lacks something asks for it; nobody sends a repair unasked.
 *
 * A node repairs from one peer at a time. Otherwise a node that comes back after an hour would get the same entries from every peer at
 * once. The start is delayed by a random moment, so that several nodes do not all ask the same peer together. After a failure the next
 * attempt waits longer.
 */
import type { MergeOutcome } from "../../core/store/change.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { ConcordError } from "../../core/errors.ts";
import { faultOf } from "../../core/wire/fault.ts";
import { sameSummary, type RepairAnswer, type Summary, type RepairRequest } from "../../core/wire/message.ts";
import type { Output, RepairProgress, RepairReceipt } from "../../core/interface/output.ts";
import type { Now, Random } from "../../core/ports.ts";
import type { Store } from "../../core/store/store.ts";
import { Receipts } from "./handoff.ts";
import { hintOf } from "./strategy.ts";
import { Pull, type PullOptions, type PullResult } from "./pull.ts";
import { NO_FIGURES } from "./pull-counts.ts";
import type { Sketches } from "./sketches.ts";
import { Stalls } from "./stalls.ts";

export interface PullerOptions extends PullOptions {
  /** If nothing of an answer comes for so long, the page is asked for again. */
  readonly answerTimeoutMs: number;
  /** The longest random delay before a repair. */
  readonly jitterMs: number;
}

/** After so many attempts for one page the repair is given up. */
const ATTEMPTS_MAX = 3;

/**
 * How often in a row a peer that lacks writes of this node is given time to repair itself first. Not for ever: both nodes may have forgotten
 * deletions that the other lacks, and would wait for each other.
 */
const BEHIND_MAX = 2;

/** Longer than a peer takes to merge the last page. */
const POSTPONED_MS = 5_000;

/** The longest pause after failures in a row. */
const BACKOFF_MAX_MS = 60_000;

export interface PullerStep {
  readonly outputs: Output[];
  readonly merged: readonly MergeOutcome[];
}

interface Scheduled {
  readonly notBeforeMs: number;
  /** The summary of the peer when it was last heard. */
  readonly summary: Summary | undefined;
  /** A person has asked for it and waits for the result, so it is done whatever becomes known meanwhile. */
  readonly isAsked: boolean;
  readonly acceptsRemovals?: boolean;
}

interface Session {
  readonly peer: string;
  readonly pull: Pull;
  readonly startedMs: number;
  /** By how many values the peer had more when it began. */
  readonly expected: number;
  /** The mark for which the peer awaited a receipt when the repair began. */
  readonly mark: string | undefined;
  exchange: number;
  /** The answer to the last question has not come yet. */
  isAwaited: boolean;
  /** When the question was sent, or part of the answer came. */
  movedMs: number;
  attempts: number;
}

export class Puller {
  readonly #store: Store;
  readonly #sketches: Sketches | undefined;
  readonly #options: PullerOptions;
  readonly #random: Random;
  readonly #nextExchange: () => number;
  /** Peers to repair from. */
  readonly #scheduled = new Map<string, Scheduled>();
  readonly #failures = new Map<string, number>();
  /** For each peer how many repairs in a row have ended as `behind`. */
  readonly #behind = new Map<string, number>();
  /**
   * Peers that have just repaired themselves from this node, and probably hold the same now. They are not asked for a while. With the time since
   * when.
   */
  readonly #postponed = new Map<string, number>();
  /** Peers that are repairing themselves from this node, and until when they are expected to ask for the next page. */
  readonly #served = new Map<string, number>();
  #session: Session | undefined;
  readonly stalls = new Stalls();
  readonly receipts = new Receipts();
  #isPaused = false;
  readonly #pageSize = new PageSize();
  #endedCount = 0;
  /** The output `continue` has been given, and has not come back yet. */
  #continues = false;

  constructor(store: Store, options: PullerOptions, random: Random, nextExchange: () => number, sketches?: Sketches) {
    this.#store = store;
    this.#sketches = sketches;
    this.#options = options;
    this.#random = random;
    this.#nextExchange = nextExchange;
  }

  get activePeer(): string | undefined {
    return this.#session?.peer;
  }

  progress({ monotonicMs, wallMs }: Now): RepairProgress | undefined {
    if (this.#session === undefined) return undefined;
    const { peer, pull, startedMs, expected } = this.#session;
    const { kind, why, entriesIn, bytesIn } = pull.counts;
    const entriesExpected = expected > entriesIn ? expected : undefined;
    return { peer, kind, why, entriesIn, bytesIn, sinceMs: Math.round(wallMs - monotonicMs + startedMs), entriesExpected };
  }

  /** How many repairs have ended. */
  get endedCount(): number {
    return this.#endedCount;
  }

  /** How many peers wait to be repaired from. */
  get scheduledCount(): number {
    return this.#scheduled.size;
  }

  /** Whether this node is about to repair from the peer, as far as it can tell. */
  willRepairFrom(peer: string): boolean {
    if (this.#isPaused) return false;
    return this.activePeer === peer || !this.#failures.has(peer);
  }

  /** The peer may hold something that is missing here. `atOnce`: without a random delay, for a first meeting. */
  schedule(peer: string, atOnce: boolean, now: Now, summary?: Summary): void {
    this.stalls.onDiffers(peer, now);
    if (this.#session?.peer === peer) return;
    const wanted = this.#scheduled.get(peer);
    if (wanted !== undefined) return void this.#scheduled.set(peer, { ...wanted, summary });
    const failures = this.#failures.get(peer) ?? 0;
    const backoffMs = failures === 0 ? 0 : Math.min(1000 * 2 ** failures, BACKOFF_MAX_MS);
    const jitterMs = atOnce ? 0 : this.#random.uint32() % (this.#options.jitterMs + 1);
    this.#scheduled.set(peer, { notBeforeMs: now.monotonicMs + backoffMs + jitterMs, summary, isAsked: false });
  }

  /** A person wants a repair from this peer, whatever is known. Its result will be told in any case. */
  scheduleNow(peer: string, now: Now, acceptsRemovals = false): void {
    if (this.#session?.peer === peer) this.#session.pull.acceptsRemovals ||= acceptsRemovals;
    else this.#scheduled.set(peer, { notBeforeMs: now.monotonicMs, summary: undefined, isAsked: true, acceptsRemovals });
  }

  /** A peer that has frozen its data needs a repair for its receipt, even if the summaries are equal. */
  onMark(peer: string, mark: string | undefined, now: Now): Output[] {
    this.receipts.onMark(peer, mark);
    if (this.receipts.awaitedBy(peer) === undefined) return [];
    this.schedule(peer, true, now);
    return this.onTick(now);
  }

  /** This node's own data is frozen: the running repair ends, and none starts until `resume`. */
  pause(now: Now): Output[] {
    this.#isPaused = true;
    return this.abandon(now);
  }

  resume(): void {
    this.#isPaused = false;
  }

  /** The peer holds the same now. Earlier failures with it are forgotten. */
  onEqual(peer: string): void {
    for (const known of [this.#postponed, this.#failures, this.#behind]) known.delete(peer);
    this.stalls.forget(peer);
    if (this.#scheduled.get(peer)?.isAsked !== true) this.#scheduled.delete(peer);
  }

  /**
   * The peer has just got everything that it had not seen, and probably holds the same in a moment. So it is not asked for a while. If it still
   * differs after that, something is missing here.
   */
  postpone(peer: string, { monotonicMs }: Now): void {
    const wanted = this.#scheduled.get(peer);
    if (wanted === undefined || wanted.isAsked) return;
    const sinceMs = this.#postponed.get(peer) ?? monotonicMs;
    this.#postponed.set(peer, sinceMs);
    if (monotonicMs - sinceMs < POSTPONED_MS) this.#scheduled.delete(peer);
  }

  /**
   * This node has answered a question of the peer. While a peer repairs itself it lacks a lot, and would look different with every ping. To repair
   * from it at the same time would be wasted work.
   */
  onAnswered(peer: string, more: boolean, now: Now): void {
    if (more) this.#served.set(peer, now.monotonicMs + this.#options.answerTimeoutMs);
    else this.#served.delete(peer);
  }

  /** The answer is slow, and still making progress. */
  onMoving(exchange: number, now: Now): void {
    if (this.#session?.exchange !== exchange) return;
    this.#session.movedMs = now.monotonicMs;
    this.stalls.onProgress(this.#session.peer, now);
  }

  /** Begins the next repair if one is due, or asks again for a page that does not come. */
  onTick(now: Now): Output[] {
    const session = this.#session;
    if (this.#isPaused) return this.#refuseScheduled(now);
    if (session === undefined) return this.#startDue(now);
    if (!session.isAwaited || session.pull.isBusy || now.monotonicMs - session.movedMs < this.#options.answerTimeoutMs) return [];
    if (session.attempts >= ATTEMPTS_MAX) return this.#end("interrupted", now);
    this.#pageSize.onLate();
    return [this.#ask(session, now)];
  }

  onPeerDown(peer: string, now: Now): Output[] {
    const isAsked = this.#scheduled.get(peer)?.isAsked === true;
    this.#scheduled.delete(peer);
    this.#postponed.delete(peer);
    this.#served.delete(peer);
    this.stalls.forget(peer);
    this.receipts.onMark(peer, undefined);
    if (isAsked) return [this.#ended({ peer, ...NEVER_BEGUN, result: "interrupted", tookMs: 0, endedMs: now.wallMs })];
    return this.#session?.peer === peer && !this.#session.pull.hasAll ? this.#end("interrupted", now) : [];
  }

  /**
   * This node has lost writes to a damaged disk, so what the repair has told the peer is not true any more. It is broken off, which is not the peer's
   * fault.
   */
  abandon(now: Now): Output[] {
    this.receipts.revokeAll();
    const peer = this.#session?.peer;
    if (peer === undefined) return [];
    const outputs = this.#end("interrupted", now);
    this.#failures.delete(peer);
    return outputs;
  }

  onAnswer(answer: RepairAnswer, now: Now): PullerStep {
    const session = this.#session;
    if (session?.exchange !== answer.exchange || !session.isAwaited) return NOTHING;
    session.isAwaited = false;
    session.attempts = 0;
    this.#pageSize.onPage();
    if (answer.entries.length > 0) this.stalls.onProgress(session.peer, now);
    return this.#run(session, (merged) => session.pull.onAnswer(answer, now.wallMs, merged), now);
  }

  /** Does the next slice of the work that needs no message. */
  onContinue(now: Now): PullerStep {
    this.#continues = false;
    const session = this.#session;
    if (session === undefined) return NOTHING;
    // Whatever it waited for may have been done by somebody else.
    if (!session.pull.isBusy) return { outputs: this.#goOn(session, now), merged: [] };
    return this.#run(session, (merged) => session.pull.advance(merged), now);
  }

  #run(session: Session, work: (merged: MergeOutcome[]) => PullResult | undefined, now: Now): PullerStep {
    const merged: MergeOutcome[] = [];
    let result: PullResult | undefined;
    try {
      result = work(merged);
    } catch (error) {
      if (!(error instanceof ConcordError)) throw error;
      return { outputs: [refusedOf(session.peer, error), ...this.#end("interrupted", now, error.message)], merged };
    }
    if (result !== undefined) return { outputs: this.#end(result, now), merged };
    return { outputs: this.#goOn(session, now), merged };
  }

  /** An operator who asked for a repair gets a result. The next pings schedule the others again. */
  #refuseScheduled({ wallMs }: Now): Output[] {
    const asked = [...this.#scheduled].filter(([, { isAsked }]) => isAsked);
    this.#scheduled.clear();
    const why = "this node is leaving the cluster";
    return asked.map(([peer]) => this.#ended({ peer, ...NEVER_BEGUN, why, result: "interrupted", tookMs: 0, endedMs: wallMs }));
  }

  #startDue(now: Now): Output[] {
    for (const [peer, { notBeforeMs, summary, isAsked, acceptsRemovals = false }] of this.#scheduled) {
      if (notBeforeMs > now.monotonicMs || (this.#served.get(peer) ?? 0) > now.monotonicMs) continue;
      this.#scheduled.delete(peer);
      this.#postponed.delete(peer);
      // Another peer held the same, and this node has repaired from that one.
      if (!isAsked && summary !== undefined && sameSummary(summary, this.#store.summary())) continue;
      const doubted = this.#behind.has(peer) || this.#failures.has(peer);
      const patient = (this.#behind.get(peer) ?? 0) < BEHIND_MAX;
      const pull = new Pull(this.#store, "delta", this.#options, patient, this.#sketches, hintOf(summary, this.#store.summary(), doubted));
      pull.acceptsRemovals = acceptsRemovals;
      const expected = (summary?.count ?? 0) - this.#store.count;
      const mark = this.receipts.awaitedBy(peer);
      this.#session = { peer, pull, startedMs: now.monotonicMs, expected, mark, exchange: 0, isAwaited: false, movedMs: 0, attempts: 0 };
      return [{ type: "event", event: { kind: "repair-started", peer } }, ...this.#goOn(this.#session, now)];
    }
    return [];
  }

  #goOn(session: Session, now: Now): Output[] {
    const outputs: Output[] = [];
    if (!session.isAwaited && session.pull.isAsking) outputs.push(this.#ask(session, now));
    if (session.pull.isBusy && !this.#continues) {
      this.#continues = true;
      outputs.push({ type: "continue" });
    }
    return outputs;
  }

  #ask(session: Session, now: Now): Output {
    session.exchange = this.#nextExchange();
    session.isAwaited = true;
    session.movedMs = now.monotonicMs;
    session.attempts++;
    const message = this.#pageSize.of(session.pull.request(session.exchange));
    return { type: "send", to: session.peer, message };
  }

  #end(result: RepairReceipt["result"], now: Now, why?: string): Output[] {
    const { peer, pull, startedMs, mark } = this.#session!;
    pull.stop();
    if (result === "joined") this.receipts.onJoined(peer, mark, pull.mark);
    const refused: Output[] = pull.refused === undefined ? [] : [refusedOf(peer, pull.refused)];
    this.#session = undefined;
    if (result === "behind") this.#behind.set(peer, (this.#behind.get(peer) ?? 0) + 1);
    else this.#behind.delete(peer);
    if (result === "joined" || result === "behind") this.#failures.delete(peer);
    else this.#failures.set(peer, (this.#failures.get(peer) ?? 0) + 1);
    this.stalls.onEnded(peer, result, why ?? pull.refused?.message);
    return [...refused, this.#ended({ peer, ...pull.counts, result, tookMs: now.monotonicMs - startedMs, endedMs: now.wallMs })];
  }

  #ended(receipt: Omit<RepairReceipt, "number">): Output {
    return { type: "event", event: { kind: "repair-ended", receipt: { number: ++this.#endedCount, ...receipt } } };
  }
}

/** Something that a peer has sent was refused: this node's own record is damaged, or the peer's data is wrong. */
export function refusedOf(peer: string, error: ConcordError): Output {
  if (error instanceof DamagedRecordError) return damageFound(error);
  return { type: "event", event: { kind: "refused", peer, reason: faultOf(error), why: error.message } };
}

export function damageFound({ key }: DamagedRecordError): Output {
  return { type: "event", event: { kind: "damage-found", key } };
}

const NEVER_BEGUN = { kind: "delta", why: "the peer went down before anything was asked", ...NO_FIGURES } as const;

const NOTHING: PullerStep = { outputs: [], merged: [] };

const LESS = 0.5;
const MORE = 1.25;
const SHARE_MIN = 1 / 64;

/**
 * How much is asked for with one page. If a page does not come in time, the next question asks for half as much, because the peer may be
 * too busy to prepare so much at once. With each page that comes it is a quarter more again.
 */
class PageSize {
  /** The share of a full page that is asked for. */
  #share = 1;

  onLate(): void {
    this.#share = Math.max(SHARE_MIN, LESS * this.#share);
  }

  onPage(): void {
    this.#share = Math.min(1, MORE * this.#share);
  }

  of(request: RepairRequest): RepairRequest {
    return { ...request, bytesMax: Math.ceil(this.#share * request.bytesMax), onePage: this.#share < 1 };
  }
}
