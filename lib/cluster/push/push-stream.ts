/**
 * One peer's progress through the log of changes (push.ts).
 *
 * One push is in flight at a time, and each begins where the last confirmed one ended. So the peer applies them in order on any transport,
 * and a late duplicate holds nothing new. A push that gets no answer is repeated once, together with the changes made since.
 *
 * Changes that the peer will not get by a push leave a gap: it was down, lagged too far, or refused them. The stream continues after the
 * gap, but proves nothing about earlier changes until the peer has repaired from this node or has shown an equal summary.
 */
import type { PushAck } from "../../core/wire/message.ts";
import type { Batch } from "./push.ts";

/** This many changes are sent without delay. */
export const CHANGES_AT_ONCE = 512;

/** The minimum delay between pushes that no client is waiting for. Each costs the peer a sync. */
export const PAUSE_MS_MIN = 10;
const PAUSE_MS_PER_KEY = 1;

const SLOW_MS = 1_000;

/** When a change was made. The pusher reads the clock only at the end of a batch. */
export type ChangeTime = "never" | number | "in-open-batch";

export function isBefore(time: ChangeTime, ms: number): boolean {
  return time === "never" || (time !== "in-open-batch" && time < ms);
}

function laterOf(a: ChangeTime, b: ChangeTime): ChangeTime {
  return b === "in-open-batch" || (b !== "never" && isBefore(a, b)) ? b : a;
}

interface InFlight extends Pick<Batch, "end" | "hasDeltas"> {
  readonly exchange: number;
  /** When the push was sent, or last made progress. */
  lastProgressMs: number;
}

export class PushStream {
  /** The peer has acknowledged the log from `#start` to here. */
  acknowledged: number;
  /** Identifies the open gap. A receipt counts only if it repeats this number. */
  gap: number | undefined;
  /** The latest change that the gap holds. */
  lastLost: ChangeTime;
  /** The peer refused a push with deltas, so the next one has none. */
  needsFullValues = false;
  readonly #nextGap: () => number;
  #instance: string | undefined;
  #start: number;
  /** The end of the log when the peer last had an equal summary. */
  #equalAt = 0;
  #inFlight: InFlight | undefined;
  #isRepeating = false;
  /** The most peers that a client needs for the unsent changes. */
  #peersWanted = 0;
  /** How long the last push took. Undefined if the peer did not accept it. */
  #roundTripMs: number | undefined = 0;
  #sentMs = 0;
  /** The time between the last push and the next. */
  #pause: "none" | number | "longest" = "none";

  /** A stream begins with a gap, because nothing is known about the changes before `position`. */
  constructor(position: number, lastLost: ChangeTime, instance: string | undefined, nextGap: () => number) {
    this.acknowledged = this.#start = position;
    this.lastLost = lastLost;
    this.#instance = instance;
    this.#nextGap = nextGap;
    this.gap = nextGap();
  }

  /** The position up to which the changes have been sent. */
  get sent(): number {
    return Math.max(this.acknowledged, this.#inFlight?.end ?? 0);
  }

  get isBusy(): boolean {
    return this.#inFlight !== undefined;
  }

  get isUrgent(): boolean {
    return this.#peersWanted > 0;
  }

  /** The push in flight is slow but moves, and no gap needs a repair. */
  isSlow(monotonicMs: number): boolean {
    if (this.#inFlight === undefined || this.gap !== undefined) return false;
    return this.#inFlight.lastProgressMs > this.#sentMs && Math.max(monotonicMs - this.#sentMs, this.#roundTripMs ?? 0) > SLOW_MS;
  }

  /** The position up to which the peer holds all changes made from `sinceMs` on, or ever; -1 if the gap may hold one of them. */
  confirmedSince(sinceMs: number | undefined): number {
    const isComplete = this.gap === undefined || (sinceMs !== undefined && isBefore(this.lastLost, sinceMs));
    return isComplete ? Math.max(this.acknowledged, this.#equalAt) : -1;
  }

  /** Whether the peer has acknowledged this part of the log. */
  holds(from: number, to: number): boolean {
    return this.#start <= from && to <= this.acknowledged;
  }

  /** A client needs this many peers for the changes up to `position`. Returns whether that makes the next push more urgent. */
  hurry(position: number, peers: number): boolean {
    const isNews = position > this.sent && peers > this.#peersWanted;
    if (isNews) this.#peersWanted = peers;
    return isNews;
  }

  /** How long the peer is expected to take for a push. Undefined if it cannot be expected to accept one. */
  latencyMs(monotonicMs: number): number | undefined {
    if (this.#roundTripMs === undefined) return undefined;
    return Math.max(this.#roundTripMs, this.isBusy ? monotonicMs - this.#sentMs : 0);
  }

  /** When the next push is due: at once if it is large, or if a client needs more peers than `fasterPeers` counts. */
  dueMs(logEnd: number, everyMs: number, fasterPeers: () => number): number | "now" {
    const isAwaited = this.isUrgent && fasterPeers() < this.#peersWanted;
    if (isAwaited || logEnd - this.sent >= CHANGES_AT_ONCE || this.#pause === "none") return "now";
    return this.#sentMs + (this.#pause === "longest" ? everyMs : Math.min(everyMs, this.#pause));
  }

  /** The pause before the next push grows with the size of this one. */
  onSent(exchange: number, { end, entries, hasDeltas }: Batch, logEnd: number, monotonicMs: number): void {
    this.#inFlight = { exchange, end, hasDeltas, lastProgressMs: monotonicMs };
    this.#sentMs = monotonicMs;
    this.#pause = end < logEnd ? "none" : Math.max(PAUSE_MS_MIN, entries.length * PAUSE_MS_PER_KEY);
    if (end === logEnd) this.#peersWanted = 0;
  }

  onAck({ exchange, accepted, extras }: PushAck, monotonicMs: number): void {
    const push = this.#inFlight;
    if (push?.exchange !== exchange) return;
    this.#inFlight = undefined;
    this.#isRepeating = false;
    this.#roundTripMs = accepted ? monotonicMs - this.#sentMs : undefined;
    this.onInstance(extras?.instance, this.#sentMs);
    this.needsFullValues = !accepted && push.hasDeltas;
    if (this.needsFullValues) this.#pause = "none";
    else if (!accepted) this.#onRefused(push);
    else this.acknowledged = Math.max(this.acknowledged, push.end);
    if (extras?.gap === this.gap) this.gap = undefined;
  }

  /** A peer may refuse for hours, so it gets the longest pause. */
  #onRefused({ end }: InFlight): void {
    this.skipTo(end, this.#sentMs);
    this.#pause = "longest";
  }

  onProgress(exchange: number, monotonicMs: number): void {
    if (this.#inFlight?.exchange === exchange) this.#inFlight.lastProgressMs = monotonicMs;
  }

  /** Gives up on the push in flight if it has made no progress since `sinceMs`. */
  timeOut(sinceMs: number): void {
    const push = this.#inFlight;
    if (push === undefined || push.lastProgressMs > sinceMs) return;
    this.#inFlight = undefined;
    this.#roundTripMs = undefined;
    if (this.#isRepeating) this.skipTo(push.end, this.#sentMs);
    this.#isRepeating = !this.#isRepeating;
  }

  /** Leaves the changes before `position`, the last of which was made by `lastLost`, to a repair. */
  skipTo(position: number, lastLost: ChangeTime): void {
    this.acknowledged = this.#start = Math.max(this.acknowledged, position);
    this.lastLost = laterOf(this.lastLost, lastLost);
    this.gap = this.#nextGap();
  }

  /** The peer has named its process. A new one may have started on an empty or older folder. */
  onInstance(instance: string | undefined, lastLost: ChangeTime): void {
    if (instance === undefined || instance === this.#instance) return;
    this.#instance = instance;
    this.skipTo(this.acknowledged, lastLost);
  }

  /** The peer holds exactly what this node holds at `position`. */
  onEqual(position: number): void {
    this.#equalAt = position;
    this.gap = undefined;
  }
}
