/** What the other nodes last said of the time, as distances from this machine's monotonic clock: so it goes on as time passes. */
import { AGREE_MS, type Vote } from "./time-votes.ts";
import type { ToldTime } from "./time-report.ts";

/** The most by which the time of all nodes is slower or faster than time itself while it comes nearer to their clocks. */
export const SLEW_SHARE = 0.01;

/** What a node said counts for so long after it was last heard. */
const HEARD_MS = 600_000;

/** What is told with less certainty than this is not worth hearing. */
const ERROR_MS_MAX = 15_000;

interface Heard {
  /** The life of the node that said it. */
  readonly instance: string;
  readonly told: ToldTime;
  readonly errorMs: number;
  /** Its time was ours at some moment of this life. */
  hasAgreed: boolean;
  /** When it was said, by the monotonic clock. Time that the clock did not count moves it back. */
  atMs: number;
}

export interface HeardVote extends Vote {
  /** What the node's machine shows, less our time. */
  readonly clockAheadMs: number;
}

export class HeardTimes {
  readonly #heard = new Map<string, Heard>();

  get size(): number {
    return this.#heard.size;
  }

  /** Returns false for what is not worth hearing. `sentMs`: when the ping left that this answers. */
  hear(peer: string, instance: string, told: ToldTime, sentMs: number, monotonicMs: number): boolean {
    const before = this.#heard.get(peer);
    const isSame = before?.instance === instance;
    const errorMs = told.errorMs + (monotonicMs - sentMs) / 2 + 1;
    if (errorMs > ERROR_MS_MAX) return false;
    const atMs = (sentMs + monotonicMs) / 2;
    this.#heard.set(peer, { instance, told, errorMs, atMs, hasAgreed: isSame && before.hasAgreed });
    return true;
  }

  forgetOld(monotonicMs: number): void {
    for (const [peer, { atMs }] of this.#heard) if (monotonicMs - atMs > HEARD_MS) this.#heard.delete(peer);
  }

  /** Time has passed that the monotonic clock did not count. */
  pass(ms: number): void {
    for (const heard of this.#heard.values()) heard.atMs -= ms;
  }

  /** `shiftMs`: our time, less the monotonic clock. */
  noteAgreement(shiftMs: number): void {
    for (const heard of this.#heard.values()) heard.hasAgreed ||= Math.abs(heard.told.ms - heard.atMs - shiftMs) <= AGREE_MS;
  }

  votes(shiftMs: number, monotonicMs: number): HeardVote[] {
    return [...this.#heard.values()].map((heard) => {
      const { told, atMs, hasAgreed } = heard;
      const ahead = (ms: number): number => ms - atMs - shiftMs;
      return {
        aheadMs: ahead(told.ms),
        guessAheadMs: ahead(told.guessMs),
        clockAheadMs: ahead(told.clockMs),
        errorMs: errorOf(heard, monotonicMs),
        ageMs: told.ageMs + monotonicMs - atMs,
        trust: told.trust,
        hasAgreed,
      };
    });
  }

  clockAheadMs(peer: string, shiftMs: number): number | undefined {
    const heard = this.#heard.get(peer);
    return heard && heard.told.clockMs - heard.atMs - shiftMs;
  }
}

/** What it was, and how far the two may have moved apart since. */
function errorOf({ errorMs, atMs }: Heard, monotonicMs: number): number {
  return errorMs + 2 * SLEW_SHARE * (monotonicMs - atMs);
}
