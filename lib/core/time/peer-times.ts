/** The latest time report of each peer. Reports are stored relative to the monotonic clock, so they advance as time passes. */
import { AGREE_MS, type Vote } from "./time-votes.ts";
import type { TimeReport } from "./time-report.ts";

/** The maximum slew rate of cluster time, as a fraction of real time. */
export const SLEW_SHARE = 0.01;

/** How long a peer's report stays valid. */
const REPORT_VALID_MS = 600_000;

/** Reports with a greater uncertainty are ignored. */
const ERROR_MS_MAX = 15_000;

interface Sample {
  /** The peer's process. */
  readonly instance: string;
  readonly report: TimeReport;
  readonly errorMs: number;
  /** The peer's time has agreed with this node's at some point during that process's lifetime. */
  hasAgreed: boolean;
  /** When the report was made, by the monotonic clock. Moved back by time that this clock did not count. */
  atMs: number;
}

export interface PeerVote extends Vote {
  /** The peer's system clock minus this node's cluster time. */
  readonly clockAheadMs: number;
}

export class PeerTimes {
  readonly #samples = new Map<string, Sample>();

  get size(): number {
    return this.#samples.size;
  }

  /** Returns false if the report is too imprecise. `sentMs`: when the ping that it answers was sent. */
  record(peer: string, instance: string, report: TimeReport, sentMs: number, monotonicMs: number): boolean {
    const before = this.#samples.get(peer);
    const isSame = before?.instance === instance;
    const errorMs = report.errorMs + (monotonicMs - sentMs) / 2 + 1;
    if (errorMs > ERROR_MS_MAX) return false;
    const atMs = (sentMs + monotonicMs) / 2;
    this.#samples.set(peer, { instance, report, errorMs, atMs, hasAgreed: isSame && before.hasAgreed });
    return true;
  }

  forgetOld(monotonicMs: number): void {
    for (const [peer, { atMs }] of this.#samples) if (monotonicMs - atMs > REPORT_VALID_MS) this.#samples.delete(peer);
  }

  /** Accounts for time that the monotonic clock did not count. */
  pass(ms: number): void {
    for (const sample of this.#samples.values()) sample.atMs -= ms;
  }

  /** `shiftMs`: cluster time minus the monotonic clock. */
  noteAgreement(shiftMs: number): void {
    for (const sample of this.#samples.values()) sample.hasAgreed ||= Math.abs(sample.report.ms - sample.atMs - shiftMs) <= AGREE_MS;
  }

  votes(shiftMs: number, monotonicMs: number): PeerVote[] {
    return [...this.#samples.values()].map((sample) => {
      const { report, atMs, hasAgreed } = sample;
      const ahead = (ms: number): number => ms - atMs - shiftMs;
      return {
        aheadMs: ahead(report.ms),
        guessAheadMs: ahead(report.guessMs),
        clockAheadMs: ahead(report.clockMs),
        errorMs: errorOf(sample, monotonicMs),
        ageMs: report.ageMs + monotonicMs - atMs,
        trust: report.trust,
        hasAgreed,
      };
    });
  }

  clockAheadMs(peer: string, shiftMs: number): number | undefined {
    const sample = this.#samples.get(peer);
    return sample && sample.report.clockMs - sample.atMs - shiftMs;
  }
}

/** The report's original uncertainty, plus the possible drift since then. */
function errorOf({ errorMs, atMs }: Sample, monotonicMs: number): number {
  return errorMs + 2 * SLEW_SHARE * (monotonicMs - atMs);
}
